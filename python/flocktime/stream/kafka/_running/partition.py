"""``Partition``: the public view of a ``PartitionRun``, for programs that fetch the messages themselves."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.output import CommitPoint, Item
from flocktime.stream.kafka._running.run import PartitionRun
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.query import Query
from flocktime.stream.windows import Session


class Partition:
    """The windows of one Kafka partition, which has its own log clock (watermark). It does no I/O: you pass messages to ``feed``.

    Args:
        query: A query with tumbling or sliding windows. Sessions raise ``ValueError``: only ``results`` runs them.
        decode: A function that converts a message's value into a record.
        start: The first offset to read.
        is_whole: True if no window needs messages from before ``start``.
        records: An alternative to ``decode``: a function that returns the records of a message.
        before_ms: An upper bound for the timestamps of all messages before ``start``. If it is ``None`` and ``is_whole`` is
            false, the bound is estimated from the first message.

    Attributes:
        position: The next offset to read.
        end: The latest known end offset of the partition.
        ready: The committed offset. Earlier messages rebuild the windows, but produce no output.
        epoch: The leader epoch at the committed offset.
    """

    __module__ = "flocktime.stream.kafka"

    position: int
    end: int
    ready: int
    epoch: float
    is_whole: bool

    def __init__(
        self,
        query: Query,
        decode: Callable[[Any], Any],
        start: int = 0,
        is_whole: bool = True,
        *,
        records: Callable[[Any], Iterable[Any] | None] | None = None,
        before_ms: int | None = None,
    ) -> None:
        window = query.windowed.window
        if isinstance(window, Session):
            raise ValueError(f"Partition does not support {window!r}: run sessions with results()")
        beginning = Start(start, is_whole, before_ms)
        self._take_over(PartitionRun(query, decode, records, beginning, number=0, limits=Limits()))

    @property
    def clock(self) -> int | None:
        """The log clock in milliseconds, or ``None`` before the first message."""
        return self._windows.clock

    def has_changed(self, messages: list[Any]) -> bool:
        """Return whether the brokers have lost a message before the committed offset and stored a different message there."""
        return self._updated_run().has_changed(messages)

    def feed(self, messages: list[Any]) -> list[Pane | Aside]:
        """Add the next messages, and return the resulting panes and asides."""
        return [each for each in self._feed(messages) if not isinstance(each, CommitPoint)]

    def silent(self, now: int) -> list[Pane | Aside]:
        """Return early (provisional) panes for the windows that are due by ``now``, in milliseconds since 1970.

        Call this method while the partition is idle. A window gets at most one early pane until you pass more messages to
        ``feed``. Early panes do not change the final results.

        If a window may lack messages from before ``start``, the result contains an aside instead of that window's pane.
        """
        run = self._updated_run()
        try:
            return list(run.early_panes(now))
        finally:
            self.ready = run.ready

    def _feed(self, messages: list[Any]) -> list[Item]:
        run = self._updated_run()
        try:
            return list(run.outcomes(messages))
        finally:
            self.position = run.position

    def _take_over(self, run: PartitionRun) -> None:
        """Wrap ``run``, and copy its public attributes."""
        self._windows = run
        self.position = run.position
        self.end = run.end
        self.ready = run.ready
        self.epoch = run.epoch
        self.is_whole = run.is_whole

    def _updated_run(self) -> PartitionRun:
        """Copy the attributes that the run reads to it, because the program may have set them since the last call."""
        run = self._windows
        run.position = self.position
        run.end = self.end
        run.ready = self.ready
        run.epoch = self.epoch
        run.is_whole = self.is_whole
        return run
