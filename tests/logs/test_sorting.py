"""The external sort equals a stable sort in memory."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from flocktime._logs.sorting import Sorter

BLOCKS = st.lists(st.lists(st.tuples(st.integers(0, 12), st.integers(0, 150)), min_size=1, max_size=8), max_size=30)


@pytest.mark.slow
@settings(max_examples=200)
@given(BLOCKS, st.integers(1, 900), st.integers(2, 5), st.integers(1, 400))
def test_any_lines_with_any_limits(blocks: list[list[tuple[int, int]]], batch: int, runs: int, window: int) -> None:
    """Lines with equal keys keep their order, also across runs and passes, and if a line is longer than a window."""
    lines: list[bytes] = []
    with Sorter(batch, runs, window) as sorter:
        for block in blocks:
            added = [
                b"%032x%d%s\n" % (key, -len(lines) - index, b"x" * size) for index, (key, size) in enumerate(block)
            ]
            sorter.add(b"".join(added))
            lines += added
        assert b"".join(sorter.sorted()) == b"".join(sorted(lines, key=lambda line: line[:32]))
