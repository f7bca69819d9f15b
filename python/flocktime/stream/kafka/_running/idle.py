"""Early panes for an idle partition.

Only a message advances a partition's log clock, so the last windows of an idle partition never close. Once those windows are
due by the reader's wall clock, their results so far are emitted as *early* (provisional) panes. That does not change any final
result. A *silence* is a period in which the partition receives no messages.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Protocol, cast

from flocktime.stream._engine.engine import BATCH
from flocktime.stream._open_windows.aligned import Aligned
from flocktime.stream.kafka._running.early import EarlyPanes
from flocktime.stream.kafka._running.feed import MessageFeed
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.times import BEFORE_ALL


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
