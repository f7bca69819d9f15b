"""The six main guides teach by example, and their pictures show what the code does today."""

# pytest: slow

from __future__ import annotations

from itertools import pairwise

import pytest
from tools.pictures.__main__ import IMAGES, PICTURES

from tests.docs.pages import Block, blocks, shown_output
from tests.repository import ROOT

GUIDES = ["clock", "flock", "events", "order", "streams", "pipeline"]
#: The pages that continue a guide.
SEQUELS = {"streams": ["guide/state.md"], "pipeline": ["guide/pipeline-queries.md", "operations/pipeline.md"]}
#: The site cuts off or wraps longer lines.
MOST_COLUMNS = 85


def blocks_of(guide: str) -> list[Block]:
    paths = [ROOT / "docs" / page for page in [f"guide/{guide}.md", *SEQUELS.get(guide, [])]]
    return [block for path in paths for block in blocks(path, path.read_text(encoding="utf-8"))]


@pytest.mark.parametrize("guide", GUIDES)
def test_each_example_that_prints_shows_its_output(guide: str) -> None:
    """The output is where ``test_docs.py`` looks for it, so it cannot be wrong unnoticed."""
    printing = [pair for pair in pairwise([*blocks_of(guide), None]) if "print(" in pair[0].code]
    assert printing
    assert [block.line for block, following in printing if shown_output(block, following) is None] == []


@pytest.mark.parametrize("guide", GUIDES)
def test_the_examples_fit_the_page(guide: str) -> None:
    """That includes commands, SQL and output."""
    lines = [line for block in blocks_of(guide) for line in block.code.splitlines()]
    assert [line for line in lines if len(line) > MOST_COLUMNS] == []


@pytest.mark.parametrize("name", PICTURES)
def test_the_pictures_are_up_to_date(name: str) -> None:
    """A new run draws the same picture."""
    assert PICTURES[name]() == (IMAGES / name).read_text(encoding="utf-8"), "run: python -m tools.pictures"
