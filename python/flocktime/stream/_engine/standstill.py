"""Detects a standstill: a period in which the time in an event buffer's timestamps stops advancing.

A clock never issues an earlier timestamp than before. So if its host sets the time back, the clock repeats the same time with a
greater counter until the host's time has caught up. No window closes meanwhile, and no session ends.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flocktime._common.errors import ClockError
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.events._buffer import clocks_of_buffers

if TYPE_CHECKING:
    from flocktime._backend import Clock
    from flocktime.stream.times import Microseconds

#: A standstill is reported only if a clock is at least this many seconds ahead of its source. A smaller lead is normal after
#: receiving a timestamp from a host that is slightly ahead.
LIMIT_S: Final = 1.0


class Standstill:
    """Watches the log clock of a run that reads an event buffer's timestamps, and warns when it detects a new standstill.

    Only clocks in this process are checked, because they can report how far they are ahead of their source. A standstill in
    another process is not reported. It cannot be distinguished from a slow sink or late events, which also stall the log clock.
    """

    def __init__(self, scale: Microseconds) -> None:
        self._scale = scale
        self._time: Any = None
        #: The monotonic time at which the clocks were last checked.
        self._asked_s = monotonic()
        self._is_reported = False

    def notice(self, time: Any) -> None:
        """Check for a standstill after the run has processed records or a tick. ``time`` is the log clock."""
        now_s, is_same = monotonic(), time == self._time
        if not is_same:
            self._time = time
            # Check periodically even if the time has changed. An overflowing counter carries into the microseconds, so the
            # timestamps of a busy buffer advance slowly even during a standstill.
            if now_s - self._asked_s < LIMIT_S:
                return
        self._asked_s = now_s
        leads_s = [lead_s for clock in clocks_of_buffers() if (lead_s := self._lead_s(clock, time)) is not None]
        stands_still = max(leads_s, default=0) >= LIMIT_S
        if stands_still and not self._is_reported:
            logger().warning(
                "the timestamps of the event buffer stand still at %s, so no window closes: its host's clock was "
                "probably set back. Windows will close again when that clock catches up",
                self._scale.show(time),
            )
        self._is_reported = stands_still

    def _lead_s(self, clock: Clock, time: Any) -> float | None:
        """Return how many seconds ``clock`` is ahead of its source.

        Return ``None`` if reading the clock fails, or if ``time`` does not seem to come from this clock. To count as coming from
        this clock, ``time`` must equal its latest timestamp, or be less than ``LIMIT_S`` seconds earlier.
        """
        last = clock.last
        if last is None or not 0 <= self._scale.seconds(self._scale.read(last) - time) < LIMIT_S:
            return None
        try:
            return clock.ahead_by.total_seconds()
        except ClockError:  # The buffer's own methods report this error.
            return None
