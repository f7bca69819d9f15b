"""``Merge``: one log clock for all partitions of a topic, and the order in which their messages are taken. It does no I/O.

The clock is the least time that a message can have which has not been taken yet. In a backlog, the fetched messages show that
time. At the end of a partition, it is the time at which the brokers confirmed the end offset.

A record that is ahead of the clock only waits longer in its window, so every doubt holds the clock back. No single timestamp,
and no single machine's clock, can push it forward. Times are in milliseconds.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from typing import Any, Final, NamedTuple

from flocktime.stream._scan.closings import RECONNECT_S
from flocktime.stream.kafka._client.member import Fetched
from flocktime.stream.kafka._running.timing import NO_TIME
from flocktime.stream.kafka._scanning.inbox import Confirmation, Fingerprint, Inbox, Outlook

#: In a backlog, this many bytes of a partition show its time. A shorter run of future timestamps cannot advance the clock.
LOOKAHEAD_BYTES: Final = 8_000_000
#: Many partitions share this lookahead. Once the inboxes contain twice as much, the fullest partitions are paused.
TOTAL_BYTES: Final = 64_000_000
#: If more taken messages are ahead of the clock, it stops waiting for a producer whose timestamps lag.
MOST_AHEAD: Final = 200_000
#: A message that is further ahead of this machine's clock is from the future. A day allows for a collector that is behind.
FUTURE_MS: Final = 86_400_000
#: By default, no Kafka producer retries a message for longer than this.
_DELIVERY_MS: Final = 300_000
#: An outage can pass unnoticed if the brokers were not asked for this long.
_BLIND_MS: Final = 3_000
_RECONNECT_MS: Final = 1000 * RECONNECT_S


class Now(NamedTuple):
    """A reading of this machine's wall clock and its monotonic clock."""

    wall_ms: int
    steady_ms: float


class Merge:
    """The inboxes of all partitions.

    Args:
        clock: The stored clock, or 0 before the first message.
        delay_ms: The scan's ``max_delay``.
        reached_ms: A time that has certainly come, according to the checkpoint.
        database_ms: The time according to the database's clock, if the database has a clock of its own.

    Attributes:
        skew_ms: Added to the monotonic time, this is a time that has come according to a witness: a message or the database.
            An idle partition advances only to the lesser of that time and this machine's time.
        ahead: The number of taken messages whose timestamps are ahead of the clock.
        has_hurried: Whether the clock has passed messages, because too many others were waiting for them.
    """

    def __init__(self, clock: int, delay_ms: int, now: Now, *, reached_ms: int, database_ms: int | None) -> None:
        self.clock = clock
        self.inboxes: dict[int, Inbox] = {}
        self.skew_ms = (reached_ms or NO_TIME) - now.steady_ms
        self.ahead = 0
        self.has_hurried = False
        self._delay_ms = delay_ms
        self._database_skew_ms = -math.inf if database_ms is None else database_ms - now.steady_ms
        self._lookahead = LOOKAHEAD_BYTES
        #: The sorted timestamps of each taken batch that is partly ahead of the clock.
        self._taken: list[list[int]] = []
        self._outlooks: dict[Inbox, Outlook] = {}
        self._received_ms = self._asked_ms = now.steady_ms
        #: The monotonic time until which the clock waits for producers.
        self._held_until_ms = -math.inf
        self._was_held = False
        #: While it waits, the clock may still advance to this time, at which no outage had begun.
        self._safe_ms = clock
        #: The moment at which an unnoticed outage may have ended, while the producers may still be reconnecting.
        self._blind_until: Now | None = now

    def add(self, number: int, position: int, last: Fingerprint | None) -> Inbox:
        inbox = self.inboxes[number] = Inbox(number, position, last, self._delay_ms)
        self._lookahead = min(LOOKAHEAD_BYTES, TOTAL_BYTES // len(self.inboxes))
        return inbox

    def receive(self, fetched: Fetched, now: Now) -> None:
        inbox = self.inboxes[fetched.number]
        newest_ms = inbox.receive(fetched)
        if not newest_ms:
            return
        self._received_ms = now.steady_ms
        skew_ms = min(newest_ms, now.wall_ms) - now.steady_ms
        was_idle = now.steady_ms - inbox.caught_up_ms < _BLIND_MS
        is_old = newest_ms < now.wall_ms - self._delay_ms - _BLIND_MS
        if was_idle and is_old and skew_ms > self.skew_ms + self._delay_ms:
            self._hold(now)  # History is being loaded, and the other partitions' history may follow.
        self.skew_ms = max(self.skew_ms, skew_ms)

    def note_ends(self, ends: dict[int, int], asked: Now, now: Now) -> None:
        """Take the brokers' answers to a request that was sent after ``asked``. A missing answer is an outage."""
        if ends.keys() < self.inboxes.keys():
            self._hold(now)
        elif now.steady_ms - self._asked_ms > _BLIND_MS + self._delay_ms and not self._is_held(now):
            self._blind_until = now
        if not self._is_held(now):
            self._safe_ms = int(min(asked.wall_ms, asked.steady_ms + self.skew_ms))
        self._asked_ms = asked.steady_ms
        # While messages arrive, they are the better witness, because they may be history.
        if self.clock and now.steady_ms - self._received_ms >= _RECONNECT_MS:
            self.skew_ms = max(self.skew_ms, self._database_skew_ms)
        for number, end in ends.items():
            self.inboxes[number].confirm(Confirmation(end, *asked))

    def advance(self, now: Now) -> None:
        """Advance the clock as far as all partitions allow."""
        is_held = self._is_held(now)
        if self._was_held and not is_held:
            # Delayed messages may have followed the confirmations so far, and the clock must not pass them.
            for inbox in self.inboxes.values():
                inbox.forget_confirmations()
        self._was_held = is_held
        plausible = range(max(1, self.clock - self._delay_ms), now.wall_ms)
        is_wary = self.clock > 0 and self.ahead <= MOST_AHEAD
        self._outlooks = {
            inbox: inbox.outlook(plausible, self._lookahead, self.skew_ms, is_wary=is_wary)
            for inbox in self.inboxes.values()
        }
        floor = min(outlook.floor for outlook in self._outlooks.values())
        if is_held:
            self._set_clock(min(floor, self._safe_ms))
            if any(inbox.size >= self._lookahead for inbox in self.inboxes.values()):
                self._set_clock(min(floor, now.wall_ms - _DELIVERY_MS))
            return
        self._set_clock(floor)
        if self.ahead > MOST_AHEAD and (pace := self._least_pace()) > self.clock + self._delay_ms:
            self._set_clock(pace)
            self.has_hurried = True

    def take(self, now: Now) -> list[list[Any]]:
        """Take the next messages of the partitions that are furthest behind. Call ``advance`` first."""
        # While the clock waits, the messages wait in their inboxes, where they need no checkpoint.
        latest_ms = (self.clock if self._was_held else self._least_pace()) + self._delay_ms
        batches = []
        for inbox, outlook in self._outlooks.items():
            if outlook.pace <= latest_ms and inbox.can_give(self._lookahead):
                batch = inbox.take()
                batches.append(batch.messages)
                self._taken.append(batch.times[: bisect_right(batch.times, now.wall_ms + FUTURE_MS)])
        self._set_clock(self.clock)
        return batches

    def crowded(self, paused: set[int]) -> set[int]:
        """Return the partitions to pause. A pause discards what the client has prefetched, so pauses are rare and long."""
        crowded = {number for number in paused if self.inboxes[number].size >= 1.5 * self._lookahead}
        if sum(inbox.size for inbox in self.inboxes.values()) > 2 * TOTAL_BYTES:
            crowded.update(number for number, inbox in self.inboxes.items() if inbox.size >= 2 * self._lookahead)
        return crowded

    def slowest(self) -> int:
        """Return the partition that held the clock back at the latest ``advance``."""
        return min(self._outlooks, key=self._outlooks.__getitem__).number

    def _least_pace(self) -> int:
        return max(self.clock, min(outlook.pace for outlook in self._outlooks.values()))

    def _set_clock(self, ms: int) -> None:
        self.clock = clock = max(self.clock, ms)
        self._taken = [times for times in self._taken if times and times[-1] > clock]
        self.ahead = sum(len(times) - bisect_right(times, clock) for times in self._taken)

    def _hold(self, now: Now) -> None:
        self._held_until_ms = now.steady_ms + _RECONNECT_MS + self._delay_ms

    def _is_held(self, now: Now) -> bool:
        """Whether producers may still be sending what an outage has delayed."""
        if self._blind_until is not None:
            # An outage cannot have been longer than the silence, and producers back off in proportion to its length.
            heard_ms = min(inbox.heard_ms if inbox.heard_ms <= now.wall_ms else 0 for inbox in self.inboxes.values())
            silence_ms = self._blind_until.wall_ms - max(self.clock, heard_ms)
            if now.steady_ms < self._blind_until.steady_ms + min(_RECONNECT_MS, 2 * silence_ms):
                return True
            self._blind_until = None
            self._held_until_ms = max(self._held_until_ms, now.steady_ms + self._delay_ms)
        return now.steady_ms < self._held_until_ms
