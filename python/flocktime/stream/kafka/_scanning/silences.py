"""``Silences``: the gaps between a partition's timestamps, each of which may have been an outage. Times are in milliseconds.

If the broker dates the messages, or a producer sends them anew, the messages after an outage have recent timestamps although
their records are old. So the clock must not enter a silence until the messages that follow it have been taken.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import pairwise
from typing import Final

from flocktime.stream._scan.closings import RECONNECT_S

#: As for the windows of a scan, a silence is a whole second without a message.
_SILENCE_MS: Final = 1_000


class Silences:
    """The latest silences among the taken messages of one partition. The time before the first message is a silence too."""

    def __init__(self, delay_ms: int) -> None:
        self._delay_ms = delay_ms
        #: The timestamp that the taken messages have reached.
        self._reached_ms = 0
        #: The start and the end of each silence whose delayed messages may still follow.
        self._recent: list[tuple[int, int]] = []

    def note_batch(self, times: list[int], reached_ms: int) -> None:
        """Add the sorted timestamps of a batch, which ends at the time ``reached_ms``."""
        later = times[bisect_right(times, self._reached_ms) :]
        pairs = pairwise([self._reached_ms, *later])
        found = self._recent + [(start, end) for start, end in pairs if end - start > _SILENCE_MS]
        self._recent = [(start, end) for start, end in found if self._follows(reached_ms, end)]
        self._reached_ms = reached_ms

    def start_before(self, next_ms: int) -> int | None:
        """Return the start of the earliest silence that may have delayed a message with this timestamp, if there is one."""
        for start, end in self._recent:
            if self._follows(next_ms, end):
                return start
        return self._reached_ms if next_ms - self._reached_ms > _SILENCE_MS else None

    def _follows(self, ms: int, end: int) -> bool:
        """Whether producers can still be reconnecting at ``ms``. An ``end`` that is far later was a timestamp from the future."""
        return end - self._delay_ms <= ms <= end + self._delay_ms + 1000 * RECONNECT_S
