"""The code of ``docs/guide/offline.md``. ``tests/web/offline`` runs the example."""

from __future__ import annotations

import pytest

from tests.docs.pages import blocks
from tests.repository import ROOT


@pytest.mark.parametrize(
    ("file", "beginning"), [("tables.py", "class User"), ("server.py", "clock = flocktime"), ("store.js", "import ")]
)
def test_the_guide_shows_the_example(file: str, beginning: str) -> None:
    """A reader copies the same code that the tests run."""
    guide = ROOT / "docs/guide/offline.md"
    (code,) = [
        each.code for each in blocks(guide, guide.read_text(encoding="utf-8")) if each.code.startswith(beginning)
    ]
    assert code in (ROOT / "examples/offline" / file).read_text(encoding="utf-8")
