"""Finds values by rank in growing lists, without sorting all values again for each pane.

In this module, a *run* is a sorted range of a list, as in merge sort.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from itertools import chain, pairwise
from typing import Any, Final

#: The size limit for the simpler algorithms. ``Sample`` may insert up to this many new values one by one. A search by rank
#: stops bisecting and sorts the rest once the runs have at most this many candidates on average.
_FEW: Final = 32
#: New values are inserted one by one only if that shifts at most this many list items. The limit bounds the insertion time.
_MAX_MOVES: Final = 200_000
#: If a run is shorter than this, it can be sorted together with the new values. That is faster than searching two runs.
_MIN_RUN: Final = 1_024
#: Each run is at least this many times as long as the next run, so the number of runs is logarithmic.
_RATIO: Final = 4

#: A list, and the start and the end of a sorted range in it.
SortedRun = tuple[list[Any], int, int]


class Sample(list[Any]):
    """A list of floats or durations.

    The list consists of sorted ranges (runs), followed by new values that are not sorted yet. ``bounds`` contains the boundaries
    of the runs. For example, ``(0, 5000, 5100)`` means that ``self[0:5000]`` and ``self[5000:5100]`` are each sorted.
    """

    __slots__ = ("bounds",)
    bounds: tuple[int, ...]

    def runs(self) -> list[SortedRun]:
        """Sort the new values, and return all runs."""
        if self.bounds[-1] < len(self):
            self._sort_new()
        if len(self.bounds) == 2:  # Most samples consist of a single run.
            return [(self, 0, len(self))]
        return [(self, start, end) for start, end in pairwise(self.bounds)]

    def _sort_new(self) -> None:
        bounds, end = self.bounds, len(self)
        new = end - bounds[-1]
        if len(bounds) == 2 and new <= _FEW and new * end <= _MAX_MOVES:
            for index in range(bounds[-1], end):
                value = self[index]
                place = bisect_right(self, value, 0, index)
                # These two lines contain no call, so a signal handler cannot raise between them and lose the value.
                del self[index]
                self[place:place] = (value,)
            self.bounds = (0, end)
            return
        while len(bounds) > 1 and bounds[-1] - bounds[-2] < max(_MIN_RUN, _RATIO * (end - bounds[-1])):
            bounds = bounds[:-1]
        self.bounds = bounds  # Mark the values as unsorted first, because the sort may be interrupted.
        if start := bounds[-1]:
            self[start:] = sorted(self[start:])
        else:
            self.sort()
        self.bounds = (*bounds, end)


def sorted_runs(samples: list[Sample], size: int) -> list[SortedRun]:
    """Return the values of all samples as sorted runs. ``size`` is the total number of values."""
    if size <= _FEW:
        return [(sorted(chain(*samples)), 0, size)]
    runs = []
    for sample in samples:
        runs += sample.runs()
    return runs


def ranked(runs: list[SortedRun], rank: int, count: int) -> list[Any]:
    """Return ``count`` values, starting at index ``rank`` in the sorted union of the runs.

    If there are several runs with many values, bisection narrows the search, so that fewer values must be sorted.
    """
    if len(runs) == 1:
        values, start, _ = runs[0]
        return values[start + rank : start + rank + count]
    lists, starts, ends = map(list, zip(*runs, strict=True))
    wanted = rank + sum(starts)
    while sum(ends) - sum(starts) > _FEW * len(runs):
        ranges = zip(lists, starts, ends, strict=True)
        middles = sorted([values[(start + end) // 2] for values, start, end in ranges if start < end])
        pivot = middles[len(middles) // 2]
        pivots = [pivot] * len(runs)
        if sum(below := list(map(bisect_left, lists, pivots, starts, ends))) >= wanted + count:
            ends = below
        elif sum(up_to := list(map(bisect_right, lists, pivots, below, ends))) <= wanted:
            starts = up_to
        elif count == 1:
            return [pivot]
        else:  # The pivot is one of the wanted values.
            return ranked(runs, rank, 1) + ranked(runs, rank + 1, count - 1)
    rest = []
    for values, start, end in zip(lists, starts, ends, strict=True):
        rest += values[start:end]
    wanted -= sum(starts)
    return sorted(rest)[wanted : wanted + count]
