"""The site of the manual loses no link, garbles no summary, and cuts off no example."""

# pytest: slow

from __future__ import annotations

import inspect
import re
from pathlib import Path

import pytest
from sphinx.ext.napoleon import GoogleDocstring
from tools.manual import api, links, pointers

from tests.interpreters import run_python
from tests.repository import ROOT
from tests.web.conftest import browser  # noqa: F401  # a fixture

INDEX = ROOT / "docs/index.md"
DESCRIBED = {
    "flocktime.stream.Fold",
    "flocktime.stream.kafka.results",
    "flocktime.stream.redis.results",
    "flocktime.web",
}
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


@pytest.mark.parametrize(
    ("pointer", "target"),
    [
        ("help(fs.Fold)", "flocktime.stream.Fold"),
        ("help(results)", "flocktime.stream.kafka.results"),
        ('help("flocktime.web")', "flocktime.web"),
    ],
)
def test_a_pointer_to_help_becomes_a_link(pointer: str, target: str) -> None:
    """The link keeps the pointer's text. An example and the general advice to call ``help`` stay as they are."""
    unchanged = f"`help(name)` or `help()`\n```text\n`{pointer}`\n```"
    shown = pointers.linked(Path("kafka.md"), f"`{pointer}` {unchanged}", DESCRIBED)
    assert shown == f"{{py:obj}}`{pointer} <{target}>` {unchanged}"


def test_an_ambiguous_pointer_links_to_each_meaning() -> None:
    """The site does not guess which module the page means."""
    shown = pointers.linked(Path("tables.md"), "`help(results)`", DESCRIBED)
    assert (
        shown
        == "`help(results)` ({py:obj}`flocktime.stream.kafka.results` or {py:obj}`flocktime.stream.redis.results`)"
    )


def test_a_pointer_without_a_target_stops_the_build() -> None:
    """The error names the page and the pointer."""
    with pytest.raises(LookupError, match=r"tables\.md points to help\(old\)"):
        pointers.linked(Path("tables.md"), "`help(old)`", DESCRIBED)


def test_a_path_in_a_docstring_becomes_a_link(tmp_path: Path) -> None:
    """The docstring of ``flocktime.simulation`` names its reference page."""
    (tmp_path / "reference").mkdir()
    (tmp_path / "reference/simulation.md").write_text("# Simulation", encoding="utf-8")
    (tmp_path / "index.rst").write_text(".. automodule:: flocktime.simulation", encoding="utf-8")
    build(tmp_path)
    html = (tmp_path / "html/index.html").read_text(encoding="utf-8")
    assert re.search(r'href="reference/simulation\.html"><span[^>]*>docs/reference/simulation\.md<', html)


def test_no_summary_of_a_property_becomes_a_type() -> None:
    """Napoleon reads the text before a colon in a property's first line as the property's type."""
    classes = [each.value for names in api.entries().values() for each in names if inspect.isclass(each.value)]
    summaries = {
        f"{kind.__name__}.{name}": str(GoogleDocstring(inspect.getdoc(member) or "", what="property", name=name))
        for kind in classes
        for name, member in inspect.getmembers_static(kind)
        if isinstance(member, property) and not name.startswith("_")
    }
    assert "CausalBuffer.applied" in summaries
    assert [name for name, text in summaries.items() if ":type:" in text] == []


def build(folder: Path) -> None:
    """Build the pages of a folder with the settings of the site."""
    run_python("-m", "sphinx", "--quiet", "--conf-dir", str(ROOT / "tools/manual"), str(folder), str(folder / "html"))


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
    build(folder)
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
