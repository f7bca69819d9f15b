"""``examples/notes``: two instances with wrong clocks agree after a partition."""

# pytest: slow

from __future__ import annotations

import pytest

from tests.docs.pages import blocks
from tests.interpreters import run_python
from tests.repository import ROOT

pytestmark = pytest.mark.processes


def test_it_prints_what_its_page_shows() -> None:
    """The only other output is the warning that the page mentions."""
    page = ROOT / "examples" / "notes" / "README.md"
    (shown,) = [block.code for block in blocks(page, page.read_text(encoding="utf-8")) if block.language == "text"]
    done = run_python("demo.py", cwd=page.parent)
    assert done.stdout == shown
    (warning,) = done.stderr.splitlines()
    assert "beyond this clock's drift limit" in warning
