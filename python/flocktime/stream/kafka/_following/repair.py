"""``Repair``: keeps an event out of the rows if a changed query rejects it during the replay.

An early row of the previous query may include that event. No pane would replace the row if its window is now empty, or if its
session now has other bounds. The rejected record may have no key, so the repair deletes the early rows of all open windows that
the replay rebuilds. Those windows get new rows when they close, or when the partition is idle.

A closed session that still accepts records is deleted only together with its replacement, because a rollback of the query would
not emit that session again.

The deletion shares a transaction with the aside. If the collector stops before the replay ends, its successor deletes that aside
with the open batch, and so repeats the repair.
"""

from __future__ import annotations

from collections import deque

from flocktime.stream._table import statements as sql
from flocktime.stream._table.progress import Progress
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.timing import Timing
from flocktime.stream.outcomes import Pane


class Repair:
    """The repair of one partition. It adds its changes to the next transaction of ``progress``, and does no I/O."""

    def __init__(self, start: Start, timing: Timing, progress: Progress) -> None:
        self._committed_ms = 0 if start.metadata is None else start.metadata.clock
        self._start = start
        self._timing = timing
        self._progress = progress
        #: The latest sessions that the replay has closed. The previous collector has stored them, but a record that is now
        #: rejected may have extended such a session.
        self._withheld = deque[Pane]()
        self._has_begun = False
        self._rebuilt_from: object = None

    def awaits(self, offset: int) -> bool:
        """Whether a new aside for the message at this offset shows that the query has changed, and must begin the repair."""
        return offset < self._start.ready and not self._has_begun

    def begin(self) -> None:
        self._has_begun = True
        self._rebuilt_from = _first_rebuilt_start(self._start, self._timing)
        if self._rebuilt_from is not None:
            self._progress.delete_early_rows(starts_from=self._rebuilt_from)
        while self._withheld:
            self._store(self._withheld.popleft())

    def take(self, session: Pane) -> None:
        """Receive a pane with ``REPLAYED_INDEX``, which is stored only if the repair begins."""
        if self._has_begun:
            self._store(session)
        else:
            self._withheld.append(session)

    def note_clock(self, clock_ms: int) -> None:
        """Drop the withheld sessions that no record can extend at this log clock of the replay."""
        if clock_ms > self._committed_ms:
            self.end_replay()  # The replay now emits ordinary panes, which are newer.
        while self._withheld and self._withheld[0].end < self._expired_until(clock_ms):
            self._withheld.popleft()

    def end_replay(self) -> None:
        self._withheld.clear()

    def _store(self, session: Pane) -> None:
        """Replace the unfinished rows that overlap this session."""
        progress = self._progress
        if self._rebuilt_from is not None:
            ends_after = self._expired_until(self._committed_ms)
            deletion = sql.delete_overlapping(
                session, progress.partition, starts_from=self._rebuilt_from, ends_after=ends_after
            )
            progress.before_panes.append(deletion)
        progress.pending.add(session)

    def _expired_until(self, clock_ms: int) -> object:
        return self._timing.moment(clock_ms - self._timing.wait_ms)


def _first_rebuilt_start(start: Start, timing: Timing) -> object:
    """Return the time from which the replay rebuilds every open window, or ``None`` if that time is unknown.

    If Kafka has deleted messages of a window, its row cannot be computed again, and must stay.
    """
    metadata = start.metadata
    if metadata is None or not metadata.timing or not start.is_whole:
        return None
    if timing.has_sessions:
        return timing.moment(max(metadata.open_from_ms, metadata.lost_ms + timing.horizon_ms + 1))
    return timing.window_start(metadata.open_from_ms)
