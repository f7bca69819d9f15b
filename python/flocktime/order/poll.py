"""``Poll``: schedules the calls of the ``read`` function of a ``Progress``.

A *waiter* is a thread or task that waits for a position. One waiter, the *reader*, polls the logs on behalf of all waiters. The
current time is passed in, so that tests need not sleep.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from math import inf
from typing import Final

__all__ = ["LONGEST_S", "PATIENCE_S", "SHORTEST_S", "Poll"]

#: The shortest and the longest pause between two polls.
#: A fixed pause would either add latency to short waits, or put load on the database during long waits.
SHORTEST_S: Final = 0.001
LONGEST_S: Final = 0.05
#: The pause grows by this factor, up to ``LONGEST_S``. A new waiter resets the pause to ``SHORTEST_S``.
#: The factor is small to keep latency low: a pause lengthens a wait by at most a quarter, plus ``SHORTEST_S``.
GROWTH: Final = 1.25
#: Another waiter replaces the reader once a single read has been running, or has been overdue, for this many seconds.
#: If a ``Progress`` has no ``read`` function, each waiter initially sleeps for up to this long before it checks again.
PATIENCE_S: Final = 1.0


class Poll:
    """Decides which waiter reads which log, and when. Times are seconds of a monotonic clock."""

    __slots__ = ("_at", "_ended", "_pause", "_reader", "_unread")

    def __init__(self) -> None:
        self._reader: object = None
        #: The time at which the next read is due. During a read, this is the time at which that read began.
        self._at = 0.0
        #: When the latest round ended, and the length of the next pause. A round reads each log that is awaited when the round
        #: begins.
        self._ended = -inf
        self._pause = SHORTEST_S
        #: The logs that are still to be read in this round.
        self._unread: list[str] = []

    def join(self, waiter: object, now: float) -> None:
        """Add a waiter. It becomes the reader if there is none, or if it can read sooner than the current reader."""
        self._pause = SHORTEST_S
        at = max(now, self._ended + SHORTEST_S)
        if self._reader is None or at < self._at:
            self._reader, self._at = waiter, at

    def next(self, waiter: object, now: float, logs: Callable[[], Iterable[str]]) -> str | float:
        """The log that this waiter must read now, or the seconds until it has to ask again."""
        if self._reader is None or now >= self._at + PATIENCE_S:
            self._reader = waiter
        if self._reader is not waiter:
            return self._at + PATIENCE_S - now
        if now < self._at:
            return self._at - now
        self._unread = self._unread or list(logs())
        self._at = now
        return self._unread.pop()

    def ended(self, now: float) -> None:
        """Record that a read has ended, successfully or not. After the last log of a round, schedule the next round."""
        if not self._unread:
            self._ended, self._at = now, now + self._pause
            self._pause = min(self._pause * GROWTH, LONGEST_S)

    def leave(self, waiter: object) -> bool:
        """Remove a waiter. Return ``True`` if no reader is left, in which case the caller must wake another waiter."""
        if self._reader is waiter:
            self._reader = None
        return self._reader is None
