"""Detects a stall: one feed keeps filling its share of ``max_items`` without catching up, and so delays the other feeds.

The usual cause is a busy feed with a slow clock, or a replay at real-time speed. The two cannot be told apart, and a replay
must stay in order, so ``in_order`` only logs a warning.
"""

from __future__ import annotations

from typing import Final

from flocktime._backend import Timestamp
from flocktime._process.log import logger
from flocktime.order.merge import GAIN, Merge

#: Warn only after an event has waited this many times ``max_wait``. A ``max_wait`` below one second counts as one second.
_WAITS: Final = 5


class Stalls:
    """Detects a stall by comparing the merge with its state a few seconds earlier, and warns once."""

    def __init__(self, merge: Merge, max_wait: float, now: float) -> None:
        self._merge, self._period_s = merge, _WAITS * max(1.0, max_wait)
        self._looked_at = now
        self._earlier: tuple[Timestamp, int, Timestamp] | None = None
        self._has_warned = False

    def notice(self, now: float) -> None:
        """Check for a stall. Call this after each ``release``."""
        passed_s = now - self._looked_at
        if passed_s < self._period_s or self._has_warned:
            return
        earlier, present = self._earlier, self._merge.awaited()
        self._earlier, self._looked_at = present, now
        if earlier is None or present is None or earlier[:2] != present[:2]:
            return
        (*_, before), (_, feed, reached) = earlier, present
        speed = (reached.physical_us - before.physical_us) / 1e6 / passed_s
        if abs(speed - 1) <= GAIN:
            self._has_warned = True
            logger().warning(
                "in_order: events have waited for more than %.0f s for feed %d, which is at %s, keeps filling its share and is "
                "not catching up. If its clock is slow or has an old epoch, raise max_items, so that the other feeds continue.",
                passed_s,
                feed,
                reached,
            )
