"""``EarlyPanes``: stores the early panes of an idle partition, because later panes must list them in ``replaces``."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from dataclasses import dataclass, replace
from itertools import count
from operator import attrgetter
from typing import Any, Final

from flocktime.stream.outcomes import Pane

_first: Final = attrgetter("first")


@dataclass(slots=True)
class _Span:
    """The panes of one key in the consecutive windows numbered ``first`` to ``last``. They share a value and an index."""

    first: int
    last: int
    value: dict[str, Any]
    index: int


class EarlyPanes:
    """The early panes that nothing has replaced yet.

    Consecutive panes with the same value are stored once, as a *span*. That saves memory with sliding windows: if a one-day
    window slides every minute, a single record produces 1,440 equal panes.

    Attributes:
        spans: The spans of each key, in the order of their windows' numbers.
    """

    def __init__(self) -> None:
        self.spans: dict[Any, list[_Span]] = {}
        #: Maps each window's start to its sequence number. Windows are numbered in the order in which they get their first
        #: pane.
        self._numbers: dict[Any, int] = {}
        #: Maps each window's start to the number of its stored panes.
        self._sizes = Counter[Any]()
        self._unused = count()

    def add(self, pane: Pane) -> None:
        """Store a pane. If a pane with the same key and window is already stored, call ``pop`` first to remove it."""
        if pane.start not in self._numbers:
            self._numbers[pane.start] = next(self._unused)
        self._sizes[pane.start] += 1
        number = self._numbers[pane.start]
        spans = self.spans.setdefault(pane.key, [])
        place = bisect_right(spans, number, key=_first)
        span = spans[place - 1] if place else None
        if span and span.last == number - 1 and span.index == pane.index and _is_same(span.value, pane.value):
            span.last = number
        else:
            spans.insert(place, _Span(number, number, dict(pane.value), pane.index))

    def pop(self, later: Pane) -> Pane | None:
        """Remove and return the stored pane that has the same key and window as ``later``, if there is one."""
        number = self._numbers.get(later.start, -1)
        spans = self.spans.get(later.key, [])
        place = bisect_right(spans, number, key=_first) - 1
        if place < 0 or spans[place].last < number:
            return None
        span = spans[place]
        before = replace(span, last=number - 1) if span.first < number else None
        span.first = number + 1
        if span.first > span.last:
            del spans[place]
        if before:
            spans.insert(place, before)
        if not spans:
            del self.spans[later.key]
        self._sizes[later.start] -= 1
        if not self._sizes[later.start]:
            del self._sizes[later.start], self._numbers[later.start]
        return Pane(later.key, later.start, later.end, later.epoch, dict(span.value), "early", span.index, ())


def _is_same(one: dict[str, Any], other: dict[str, Any]) -> bool:
    """Whether the values of two panes are interchangeable.

    Each field must be the same object or an equal number. For other types, ``==`` may raise an exception, or may treat
    different values as equal.
    """
    for name, mine in one.items():
        theirs = other[name]
        if mine is not theirs and not (type(mine) is type(theirs) and type(mine) in (int, float) and mine == theirs):
            return False
    return True
