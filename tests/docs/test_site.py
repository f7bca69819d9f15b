"""The site of the manual loses no link, and cuts off no example."""

# pytest: slow

from __future__ import annotations

from pathlib import Path

import pytest
from tools.manual import links

from tests.interpreters import run_python
from tests.repository import ROOT
from tests.web.conftest import browser  # noqa: F401  # a fixture

INDEX = ROOT / "docs/index.md"
#: The blocks that a reader would have to scroll, or that extend beyond the window.
CUT_OFF = """
blocks => blocks
  .filter(block => block.scrollWidth > block.clientWidth || block.getBoundingClientRect().right > innerWidth)
  .map(block => block.textContent)
"""


def test_each_link_leads_to_a_page_of_the_site() -> None:
    """A link stays a link, also if its target is an example, a source file or a folder."""
    pages = links.with_linked_pages({INDEX: INDEX.read_text(encoding="utf-8")})
    places = {ROOT / "site" / links.place(page) for page in pages}
    assert len(places) == len(pages)
    assert {ROOT / "examples/shop/README.md", ROOT / "examples/deployment/orders.yaml"} <= pages.keys()
    for page, text in pages.items():
        shown = links.for_the_site(page, text, names={})
        targets = list(links.targets(ROOT / "site" / links.place(page), shown))
        assert shown.count("](") == text.count("]("), page
        assert [each for each in targets if each not in places and each.suffix not in links.PICTURES] == [], page


def test_a_link_without_a_target_stops_the_build() -> None:
    """The error names the page and the target."""
    with pytest.raises(FileNotFoundError, match=r"index\.md links to .*gone\.py"):
        links.with_linked_pages({INDEX: "[An example](../examples/gone.py)"})


@pytest.fixture(scope="module")
def long_examples(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A page with long lines, built with the settings of the site."""
    folder = tmp_path_factory.mktemp("site")
    blocks = [
        f"```python\nx = [{'1000, ' * 40}]\n```",
        f"```sql\nSELECT {'a, ' * 80}b\n```",
        f"```text\n{'0' * 240}\n```",
    ]
    (folder / "index.md").write_text("\n\n".join(["# Examples", *blocks]), encoding="utf-8")
    run_python("-m", "sphinx", "--quiet", "--conf-dir", str(ROOT / "tools/manual"), str(folder), str(folder / "html"))
    return folder / "html/index.html"


@pytest.mark.parametrize("width", [390, 1280, 1440, 1920])
def test_no_example_is_cut_off(browser, long_examples: Path, width: int) -> None:  # noqa: F811
    """Long lines are visible without scrolling, on a phone and on a desktop."""
    with browser.new_page(viewport={"width": width, "height": 900}) as page:
        page.goto(long_examples.as_uri())
        blocks = page.locator("article pre")
        assert blocks.count() == 3
        assert blocks.evaluate_all(CUT_OFF) == []
        assert page.evaluate("document.documentElement.scrollWidth") <= width
