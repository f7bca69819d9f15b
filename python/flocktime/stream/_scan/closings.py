"""``Closings``: when each window of a scan closes.

A window normally closes ``max_delay`` after its end. After an outage, the writers send their backlogs one after another, so a
window waits for them: it closes ``max_delay`` after the arrival of its latest *suspect* record. A record is suspect if its delay
exceeds ``max_delay``, or if it arrives within ``max_delay`` after a silence. Windows close in order, so later windows wait too.

A timer must not fire while the record that cancels it waits for the broker. So a collector reports each *gap*, a time in which it
has not watched the broker. Within a gap, any silence may be an outage, and windows close by a *trusted* clock: an earlier
arrival, since which the writers have had time to reconnect.

All of this depends only on the records, their arrivals and the gaps, and not on ticks. A replay therefore gives the same panes.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import Any, Final

from flocktime.stream.times import AFTER_ALL, BEFORE_ALL, Microseconds

#: A record is late if it arrives this long after its window was due, whatever its key.
HORIZON_S: Final = 3600
#: An expired state is kept for records that are delayed by this much. Keeping it for the horizon would take too much memory.
_STATE_HORIZON_S: Final = 300
#: After an outage, a writer may need this long to notice that the broker is back, because clients back off.
RECONNECT_S: Final = 8
#: A window waits for at most this multiple of ``max_delay``. Otherwise a writer that always lags would stop all output.
_LONGEST_PAUSE: Final = 4


class Closings:
    """The open windows of a scan, by number. Times are in ticks.

    Attributes:
        numbers: A heap of the windows that have something to do when they close. A number can occur twice.
        heard_until: The end of the second with the latest arrival. A silence is a whole second without an arrival.
        gaps: The end of each gap, by its start. The end includes the time that the writers get to reconnect.
        reach: No record that is still accepted, or still waits, is older than the log clock by more than this.
        state_reach: The same for a record that can still continue an expired state.
    """

    def __init__(self, scale: Microseconds, step: Any, delay: Any) -> None:
        self._step = step
        self._delay = delay
        self._second = scale.ticks(1)
        self._horizon = scale.ticks(HORIZON_S)
        self.numbers: list[int] = []
        self.heard_until = AFTER_ALL
        longest_wait = step + delay + _LONGEST_PAUSE * delay
        self.reach = longest_wait + self._horizon
        self.state_reach = longest_wait + scale.ticks(_STATE_HORIZON_S)
        #: The windows before this number have closed. It can lag behind the log clock, because empty windows are not listed.
        self._open_from = BEFORE_ALL
        #: The closing time of each window that waits for a backlog.
        self._postponed: dict[int, Any] = {}
        self.gaps: dict[Any, Any] = {}
        self._grace = delay + scale.ticks(RECONNECT_S)
        #: Two arrivals within gaps, and a duration. The first arrival is trusted. The second replaces it once the writers have
        #: had that much further time to reconnect.
        self._marks = (BEFORE_ALL, BEFORE_ALL, 0)
        #: The end of the latest gap. A window that was due earlier counts its pause from this time.
        self._resumed_at = BEFORE_ALL
        #: Until this time, every record is suspect.
        self._wary_until = BEFORE_ALL

    def distrust(self, start: Any, until: Any) -> None:
        """Add or extend a gap. Call this before the log clock passes ``start``, and again after a restore."""
        self.gaps[start] = until

    def trusted(self, clock: Any) -> Any:
        """Return the time by which windows close at this log clock. It is earlier only within a gap."""
        starts = [start for start, until in self.gaps.items() if start <= clock < until]
        return max(min(starts), self._marks[0]) if starts else clock

    def end_input(self) -> None:
        """Let each window close when it is due, because no delayed record can follow."""
        self.gaps = {}
        self._postponed = {}

    def due(self, number: int) -> Any:
        """Return the time at which a window closes unless it is postponed."""
        return (number + 1) * self._step + self._delay

    def add(self, number: int) -> Any:
        """List a window, and return the time at which it is due."""
        heappush(self.numbers, number)
        return (number + 1) * self._step + self._delay

    def begin_closing(self, clock: Any) -> Any:
        """Return the closing time of the first window. If that time has come, the window accepts no further record."""
        number = self.numbers[0]
        closes_at = self._postponed.get(number, (number + 1) * self._step + self._delay)
        if closes_at <= clock and number >= self._open_from:
            self._open_from = number + 1
        return closes_at

    def end_closing(self) -> None:
        if self._postponed:
            self._postponed.pop(self.numbers[0], None)
        heappop(self.numbers)

    def window_for(self, number: int, clock: Any) -> int:
        """Return ``number`` if that window is open, and otherwise the first open window."""
        if self.gaps:
            clock = self.trusted(clock)
        if number >= self._open_from and clock < (number + 1) * self._step + self._delay:
            return number
        first = int((clock - self._delay) // self._step)
        if self.due(first) <= clock:  # Correct for floating-point error: 2.3 - 0.3 is a little less than 2.
            first += 1
        if self.numbers:
            first = min(first, self.numbers[0])
        return max(number, first, int(self._open_from))

    def is_beyond_horizon(self, number: int, clock: Any) -> bool:
        return bool(clock >= self.due(number) + self._horizon)

    def note_arrival(self, number: int, time: Any, clock: Any) -> bool:
        """Record that a record joins this window, and postpone the window if the record is suspect.

        Returns:
            Whether the trusted clock may have advanced, so that windows are due.
        """
        has_advanced = bool(self.gaps) and self._note_arrival_in_gaps(clock)
        if clock >= self.heard_until + self._second:
            self._wary_until = clock + self._delay
        self.heard_until = (clock // self._second + 1) * self._second
        if clock > (number + 1) * self._step and (clock < self._wary_until or clock - time > self._delay):
            longest = max(self.due(number), self._resumed_at) + _LONGEST_PAUSE * self._delay
            self._postponed[number] = min(clock + self._delay, longest)
        return has_advanced

    def _note_arrival_in_gaps(self, clock: Any) -> bool:
        for start, until in list(self.gaps.items()):
            if start <= clock:
                self._resumed_at = max(self._resumed_at, until)
            if until <= clock:
                del self.gaps[start]
        # Only the first arrival of each second counts, because the fast path hides others.
        is_first = clock >= self.heard_until or self.heard_until == AFTER_ALL
        if not is_first or clock >= self._resumed_at:
            return False
        trusted, candidate, remaining = self._marks
        silence = max(clock - self.heard_until, 0)
        remaining -= self._second
        if (
            silence < RECONNECT_S * self._second
        ):  # A longer silence may be another outage, in which no writer can reconnect.
            remaining -= silence
        if remaining > 0:
            self._marks = (trusted, candidate, remaining)
            return False
        self._marks = (candidate, clock, self._grace)
        return True

    def is_calm(self, number: int, clock: Any) -> bool:
        """Whether ``note_arrival`` would change nothing for any record of this window, from now up to ``heard_until``."""
        start = number * self._step
        has_not_ended = start + self._step >= self.heard_until
        return bool(has_not_ended or (clock >= self._wary_until and start + self._delay >= self.heard_until))

    def to_data(self) -> dict[str, Any]:
        return {
            "open_from": self._open_from,
            "postponed": self._postponed,
            "heard_until": self.heard_until,
            "wary_until": self._wary_until,
            "marks": self._marks,
            "resumed_at": self._resumed_at,
        }

    def restore(self, data: dict[str, Any]) -> None:
        self._open_from = data["open_from"]
        # A greater ``max_delay`` can have made a window's normal time the later one.
        self._postponed = {number: at for number, at in data.get("postponed", {}).items() if at > self.due(number)}
        self.heard_until = data.get("heard_until", AFTER_ALL)
        self._wary_until = data.get("wary_until", BEFORE_ALL)
        self._marks = data.get("marks", self._marks)
        self._resumed_at = data.get("resumed_at", BEFORE_ALL)
