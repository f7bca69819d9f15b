"""Early panes for an idle partition.

Only a message advances a partition's log clock, so the last windows of an idle partition never close. Once those windows are
due by the reader's wall clock, their results so far are emitted as *early* (provisional) panes. That does not change any final
result. A *silence* is a period in which the partition receives no messages.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import count, islice
from operator import attrgetter
from typing import Any, Final, Protocol, cast

from flocktime.stream._engine.engine import BATCH
from flocktime.stream._open_windows.aligned import Aligned
from flocktime.stream.kafka._running.feed import MessageFeed
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.times import BEFORE_ALL

_first: Final = attrgetter("first")


class Idle(Protocol):
    """Computes the early panes of one partition. ``IdleWindows`` and ``IdleSessions`` implement it."""

    def batches(self, now_ms: int, position: int, /) -> Iterator[list[Pane | Aside]]:
        """Yield the early panes of the windows that have become due since the previous call. ``position`` is the next offset."""

    def remember(self, emitted: list[Pane | Aside], /) -> None:
        """Record which of the panes from ``batches`` were actually emitted."""

    def replaced_by(self, pane: Pane, /) -> tuple[Pane, ...]:
        """Return the value for ``pane.replaces``, including any early pane that was emitted for the same window."""

    def wake(self) -> None:
        """Record that messages have arrived, so that ``batches`` yields new early panes when the partition is next idle.

        A session gets a new early pane only if it has changed. An open tumbling or sliding window can get an equal pane again.
        """


class IdleWindows:
    """The early panes of tumbling or sliding windows."""

    def __init__(self, feed: MessageFeed) -> None:
        self._feed = feed
        #: The time, in the engine's ticks, up to which early panes were emitted since the partition last became idle.
        self._early_until = BEFORE_ALL
        self._emitted = EarlyPanes()

    def batches(self, now_ms: int, _position: int) -> Iterator[list[Pane | Aside]]:
        engine = self._feed.engine
        timing = self._feed.timing
        since = self._early_until
        self._early_until = max(timing.ticks(now_ms), timing.ticks(self._feed.clock))
        panes = cast("Aligned", engine.windows).ahead(engine.clock, since, self._early_until)
        while batch := list[Pane | Aside](islice(panes, BATCH)):
            yield batch

    def remember(self, emitted: list[Pane | Aside]) -> None:
        for outcome in emitted:
            if isinstance(outcome, Pane):
                self._emitted.add(outcome)

    def replaced_by(self, pane: Pane) -> tuple[Pane, ...]:
        if self._emitted.spans and (early := self._emitted.pop(pane)):
            return (early,)
        return pane.replaces

    def wake(self) -> None:
        self._early_until = BEFORE_ALL


@dataclass(slots=True)
class _Span:
    """The panes of one key in the consecutive windows numbered ``first`` to ``last``. They share a value and an index."""

    first: int
    last: int
    value: dict[str, Any]
    index: int


class EarlyPanes:
    """The early panes that nothing has replaced yet. They are stored because later panes must list them in ``replaces``.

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
