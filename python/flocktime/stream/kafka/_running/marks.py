"""``Marks``: tracks the offsets at which the messages of each window begin.

Each of these offsets is a *mark*. Each commit stores the mark from which a restart must replay, as ``first_needed``.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from flocktime.stream.kafka._running.output import CommitPoint
from flocktime.stream.kafka._running.timing import NO_TIME, Timing


class Mark(NamedTuple):
    """An offset at which a replay can begin. No message before that offset has a greater timestamp than ``before_ms``."""

    before_ms: int
    offset: int


class Needs(NamedTuple):
    """What a restart needs from the log. ``OffsetMetadata`` describes the attributes."""

    first_needed: int
    before_ms: int
    kept_from_ms: int
    open_from_ms: int


class Marks:
    """The marks of tumbling or sliding windows.

    For each window, a mark records the offset of the first message that can contain a record for that window.

    Attributes:
        next_ms: The timestamp at which the next mark is due. The caller must call ``add`` for the first message that reaches
            it.
        needed_ms: For sessions, a restart after the latest message must replay all messages with at least this timestamp. For
            other windows, it is 0.
    """

    def __init__(self, timing: Timing, offset: int) -> None:
        self._timing = timing
        self._marks = deque([Mark(NO_TIME, offset)])
        self.next_ms = NO_TIME
        self.needed_ms = 0

    def begin_at(self, mark: Mark) -> None:
        """Replace the first mark with ``mark``, whose ``before_ms`` bounds the timestamps of the messages that are not read.

        The constructor does not know that bound, so its mark has ``NO_TIME``, as if no earlier message existed.
        """
        self._marks[0] = mark

    def add(self, ms: int, offset: int, clock_ms: int) -> None:
        """Mark a message with this timestamp and offset. ``clock_ms`` is the log clock before that message."""
        self._marks.append(Mark(max(clock_ms, self._marks[-1].before_ms), offset))
        self.next_ms = self._timing.first_of_next_window(ms)

    def needs_at(self, point: CommitPoint, clock_ms: int) -> Needs:
        """Return what a restart from this commit point would need to replay.

        This method discards the marks that are no longer needed, so pass the commit points in ascending order.
        """
        needed_from_ms = self._timing.needed_from(clock_ms)
        mark = self._last_before(needed_from_ms, point.position)
        kept_from_ms = needed_from_ms + self._timing.lead_ms
        return Needs(mark.offset, mark.before_ms, kept_from_ms, self._timing.open_from(clock_ms))

    def _last_before(self, needed_from_ms: int, position: int) -> Mark:
        """Return the latest mark from which a replay still reads every message with a timestamp of at least ``needed_from_ms``.

        Marks after the offset ``position`` are not considered.
        """
        marks = self._marks
        while len(marks) > 1 and marks[1].before_ms < needed_from_ms and marks[1].offset <= position:
            marks.popleft()
        return marks[0]
