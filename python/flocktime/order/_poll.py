"""``Poll``: schedules the calls of the ``read`` function of a ``Progress``.

A *waiter* is a thread or task that waits for a position. One waiter, the *reader*, polls the logs on behalf of all waiters. The
current time is passed in, so that tests need not sleep.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from math import inf
from typing import Final

#: The shortest and the longest pause between two polls.
#: A fixed pause would either add latency to short waits, or put load on the database during long waits.
SHORTEST_S: Final = 0.001
LONGEST_S: Final = 0.05
#: The pause grows by this factor, up to ``LONGEST_S``. A new waiter resets the pause to ``SHORTEST_S``.
#: The factor is small to keep latency low: a pause is at most a quarter of the time already waited, plus ``SHORTEST_S``.
GROWTH: Final = 1.25
#: If the reader spends this many seconds on one read, or is this late in starting a read, another waiter takes over.
#: A ``Progress`` without a ``read`` function also uses this value, as the maximum length of a waiter's first sleep.
PATIENCE_S: Final = 1.0


class Poll:
    """Decides which waiter reads which log, and when. Times are seconds of a monotonic clock."""

    __slots__ = ("_at", "_ended", "_pause", "_reader", "_unread")

    def __init__(self) -> None:
        self._reader: object = None
        #: The time at which the next read is due. During a read, this is the time at which that read began.
        self._at = 0.0
        #: When the latest round ended. In a *round*, the reader reads each log that had a waiter when the round began.
        self._ended = -inf
        #: The length of the next pause between two rounds.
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
        """Return the name of the log that ``waiter`` must read now, or the seconds to sleep before it calls ``next`` again."""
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
