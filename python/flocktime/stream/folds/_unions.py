"""Counts the distinct values in a sliding window. After the first pane of a large window, usually only new values are read.

A slice is an interval of ``every`` seconds. Overlapping windows share their slices.

Each window caches its count and the lengths of its slices. It does not cache the union of the slices, because each value would
then be stored once per window.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Sequence
from itertools import islice
from typing import Any, Final

#: Up to this many values per slice, computing the whole union is cheap, so the count is not cached.
_FEW: Final = 8


class Values(dict[Any, None]):
    """The different values of a slice, in order of arrival.

    ``edge`` caches the counts of windows that begin or end with this slice, so the cache is freed together with the slice.

    Each count is cached at both ends of its window, because another window can overwrite the count at one end. Suppose that a
    key has values only in slices 1 to 3. One window contains slices 1 and 2, and the next window contains all three. Both
    windows cache their count in slice 1, so one count overwrites the other there.
    """

    __slots__ = ("edge",)
    edge: _Edge


class _Count:
    """Caches the number of distinct values in a window, and how many values each slice had when that number was computed."""

    def __init__(self, window: tuple[object, object, int]) -> None:
        self.window = window
        #: The size and the lengths are one attribute, so that an interrupt cannot separate them.
        self.latest: tuple[int, Sequence[int]] = (0, [0] * window[2])

    def update(self, slices: list[Values], lengths: list[int]) -> int:
        size, earlier = self.latest
        if (sum(lengths) - sum(earlier)) * len(slices) >= sum(lengths):
            size = len(set().union(*slices))
        else:
            added = Counter[Any]()
            for values, now, before in zip(slices, lengths, earlier, strict=True):
                if now > before:
                    added.update(islice(reversed(values), now - before))
            for value, times in added.items():
                if times == len([values for values in slices if value in values]):  # The value is new to the window.
                    size += 1
        self.latest = size, array("I", lengths)
        return size


class _Edge:
    """A slice's cache of window counts.

    ``union_size`` receives a window as a list of slices. ``as_first`` caches the number of distinct values in a window whose
    list begins with this slice. ``as_last`` does the same for a window whose list ends with this slice.
    """

    def __init__(self) -> None:
        #: This token identifies the slice without keeping it in memory. An ``id`` could be reused.
        self.token = object()
        self.as_first: _Count | None = None
        self.as_last: _Count | None = None


def union_size(slices: list[Values]) -> int:
    """The number of different values in consecutive slices of one key."""
    lengths = list(map(len, slices))
    # Do not cache the count of a window with few values. With n slices per window, n overlapping windows can each cache n
    # lengths, which could take more memory than the values. So for a large n, the threshold grows with n squared.
    if sum(lengths) <= len(slices) * max(_FEW, len(slices) // _FEW):
        return len(set().union(*slices))
    first, last = _edge(slices[0]), _edge(slices[-1])
    # The cache key is the first slice, the last slice and the number of slices. That is enough, because inner slices are never
    # removed. If a late record inserts an inner slice, the number changes.
    window = first.token, last.token, len(slices)
    for count in (first.as_first, last.as_last):
        if count is not None and count.window == window:
            return count.update(slices, lengths)
    count = first.as_first = last.as_last = _Count(window)
    return count.update(slices, lengths)


def _edge(values: Values) -> _Edge:
    if not hasattr(values, "edge"):  # Create the cache lazily, because most slices never need it.
        values.edge = _Edge()
    return values.edge
