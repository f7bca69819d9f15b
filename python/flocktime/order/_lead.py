"""``Lead``: measures how far the timestamps of a merge are ahead of its clock, even if that clock has been set back."""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Final

from flocktime._backend import Clock, Timestamp
from flocktime._common.epoch_log import postponed
from flocktime._common.errors import TimestampRefused

_MICROSECOND: Final = timedelta(microseconds=1)


class Lead:
    """Compares timestamps with a clock, and remembers which times the clock has reached.

    Every ``now`` argument is a time in seconds from the same monotonic clock.

    Attributes:
        max_lead: How far a timestamp may be ahead of the clock.
        past: A timestamp that the clock is known to have reached.
        set_back: How far the clock's source seems to have been set back, or zero.
        process_clock: The clock of this process, if the merge has a private clock on its source. It is only read.
        epoch_lines: The log lines about changes of the clock's epoch that the merge has not logged yet.
    """

    def __init__(self, clock: Clock, max_lead: timedelta, now: float) -> None:
        self._clock = clock
        self.max_lead = max_lead
        self._max_lead_us = max_lead // _MICROSECOND
        self.past = Timestamp.MIN
        #: The monotonic time at which the clock had reached ``past``.
        self._past_since = now
        zero = Timestamp(0, epoch=clock.epoch)
        #: Two readings from when the merge was created: the time of the clock's source, and the monotonic time.
        self._start_us = -clock.offset_of(zero) // _MICROSECOND
        self._start_epoch = zero.epoch
        self._started = now
        #: The physical time of the timestamp with which ``ahead`` last moved the clock to a new epoch, and its lead then.
        self._adopted_us: int | None = None
        self._adopted_lead = timedelta()
        self.set_back = timedelta()
        self.process_clock: Clock | None = None
        self.epoch_lines: list[str] = []
        #: An epoch that the clock is known to have reached.
        self._known_epoch = zero.epoch

    def ahead(self, timestamp: Timestamp, now: float) -> timedelta:
        """Return how far a timestamp is ahead of the clock.

        If the timestamp is within ``max_lead`` and from a later epoch, move the clock to that epoch. Return ``timedelta.max`` if
        the clock refuses to move.
        """
        ahead = self.offset(timestamp, now)
        if ahead <= self.max_lead and timestamp.epoch > self._known_epoch and timestamp.epoch > self._epoch():
            try:
                with self._postponing_the_log():
                    self._clock.update(timestamp)
            except TimestampRefused:
                return timedelta.max
            self._adopted_us = timestamp.physical_us
            self._adopted_lead = ahead
        return ahead

    def _epoch(self) -> int:
        """Return the clock's epoch. Reading it can reveal a change that a flock or another process has made."""
        with self._postponing_the_log():
            self._known_epoch = self._clock.epoch
        return self._known_epoch

    @contextmanager
    def _postponing_the_log(self) -> Iterator[None]:
        """Collect the clock's log lines, because a handler that raises in the middle of a merge would lose events."""
        token = postponed.set(self.epoch_lines)
        try:
            yield
        finally:
            postponed.reset(token)

    def offset(self, timestamp: Timestamp, now: float) -> timedelta:
        """Return how far a timestamp is ahead of the clock.

        The clock's source may have been set back, which would make the offset too large. This method therefore also estimates
        the offset from earlier clock readings in the timestamp's epoch. These estimates can only lower the result.
        """
        # This runs for each live event, so it calculates in microseconds, and creates at most one further ``timedelta``.
        at_us = timestamp.physical_us
        epoch = timestamp.epoch
        #: The latest time that the clock has reached according to any estimate.
        reached_us = -math.inf
        if self.past.epoch == epoch:
            reached_us = self.past.physical_us + round(1e6 * (now - self._past_since))
        last = self._clock.last
        if last is not None and last.epoch == epoch:
            last_us = last.physical_us
            if last_us == self._adopted_us:  # The clock has this time from a feed, not from its source.
                last_us -= self._adopted_lead // _MICROSECOND
            if last_us > reached_us:
                reached_us = last_us
        if self._start_epoch == epoch:
            # This is the time that the source would show if it had run steadily since the merge was created.
            steady_us = self._start_us + round(1e6 * (now - self._started))
            if steady_us > reached_us and at_us - steady_us <= self._max_lead_us:
                reached_us = steady_us
        offset = self._clock.offset_of(timestamp)
        if reached_us == -math.inf:
            return offset
        estimate = timedelta(0, 0, at_us - reached_us)
        return estimate if estimate < offset else offset

    def own_latest(self, timestamp: Timestamp) -> Timestamp | None:
        """Return the latest timestamp of the process clock, if that clock has reached ``timestamp`` in its current epoch.

        The timestamps in between are never too far ahead, because this process's own buffers issue them.
        """
        last = None if self.process_clock is None else self.process_clock.last
        if last is None or last.epoch != timestamp.epoch or last < timestamp:
            return None
        return last

    def note_lead(self, timestamp: Timestamp, ahead: timedelta, now: float) -> None:
        """Record that a timestamp after ``past`` is this far ahead of the clock, which reveals the clock's time."""
        # Use one statement, so that a signal handler cannot separate the two values.
        self.past, self._past_since = timestamp - ahead, now

    def check_set_back(self, timestamp: Timestamp) -> None:
        """Set ``set_back`` if the source is more than ``max_lead`` behind this timestamp, which is not too far ahead."""
        if (behind := self._clock.offset_of(timestamp)) > self.max_lead and timestamp.epoch == self._epoch():
            self.set_back = behind

    def is_plausible(self, timestamp: Timestamp, now: float) -> bool:
        """Return whether the clock's source alone shows that a timestamp is within ``max_lead``, in the epoch of ``past``.

        If so, also advance ``past``. This is a cheap substitute for ``ahead`` and ``note_lead``.
        """
        if timestamp.epoch != self.past.epoch or (ahead := self._clock.offset_of(timestamp)) > self.max_lead:
            return False
        if timestamp > self.past:
            steady = self.past + timedelta(0, now - self._past_since)  # The source may have been set back since then.
            self.past, self._past_since = max(timestamp - ahead, steady), now
        return True
