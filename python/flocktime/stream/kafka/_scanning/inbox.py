"""``Inbox``: the fetched messages of one partition, and what they reveal about its time. Times are in milliseconds."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import deque
from operator import attrgetter
from typing import Any, Final, NamedTuple

from flocktime.stream.kafka._client.member import Fetched
from flocktime.stream.kafka._scanning.silences import Silences

#: The number of messages in a full ``Batch``. Larger batches make more records wait in the windows, and in each checkpoint.
BATCH: Final = 250
#: The approximate memory that a message needs apart from its value.
_OVERHEAD_BYTES: Final = 300


class Batch(NamedTuple):
    """Consecutive messages, their timestamps in ascending order, an estimate of their memory, and three of the timestamps."""

    messages: list[Any]
    times: list[int]
    size: int
    least: int
    median: int
    greatest: int


_least_of: Final = attrgetter("least")
_median_of: Final = attrgetter("median")
_greatest_of: Final = attrgetter("greatest")


class Fingerprint(NamedTuple):
    """Identifies a message. If the brokers lose it and reuse its offset, the new message has a greater leader epoch."""

    offset: int
    leader_epoch: int | None
    ms: int

    @classmethod
    def of(cls, message: Any) -> Fingerprint:
        return cls(message.offset(), message.leader_epoch(), message.timestamp()[1])


class Confirmation(NamedTuple):
    """The end offset of a partition, and the wall time and the monotonic time just before the brokers were asked for it."""

    end: int
    wall_ms: int
    steady_ms: float


class Outlook(NamedTuple):
    """How far a partition's time has come.

    Attributes:
        floor: No message that remains to be taken is earlier, apart from those that are delayed anyway.
        pace: The same, but it ignores a minority of messages whose timestamps lag.
    """

    floor: int
    pace: int


class LostMessages(Exception):
    """The log of the partition ``args[0]`` no longer has the last message that the checkpoint includes."""


class Inbox:
    """The messages that were fetched, but not taken yet.

    Attributes:
        position: The offset of the next message to take.
        last: The last message that was taken. After a restart, it is fetched again, to prove that the log still has it.
        end: The greatest known end offset.
        size: The approximate memory of the messages, in bytes.
        heard_ms: The timestamp of the last message that was received, or 0.
        caught_up_ms: The monotonic time at which all messages had last been fetched.
    """

    #: For the metrics, which show how many messages are replayed. A scan replays none.
    ready = 0

    def __init__(self, number: int, position: int, last: Fingerprint | None, delay_ms: int) -> None:
        self.number = number
        self.position = self.end = position
        self.last = last
        self.size = 0
        self.heard_ms = 0 if last is None else last.ms
        self.caught_up_ms = -math.inf
        #: The latest confirmation whose messages have all been taken, and the next one.
        self._passed: Confirmation | None = None
        self._goal: Confirmation | None = None
        self._batches = deque[Batch]()
        self._fetched = position
        self._unverified = last
        self._delay_ms = delay_ms
        self._silences = Silences(delay_ms)

    @property
    def first_offset(self) -> int:
        """The offset at which the client must begin to fetch."""
        return self.position if self._unverified is None else self._unverified.offset

    def receive(self, fetched: Fetched) -> int:
        """Add messages, and return the greatest timestamp of their batches, or 0. Raises ``LostMessages``."""
        messages = fetched.messages
        newest_ms = 0
        if self._unverified is not None:
            if not messages or Fingerprint.of(messages[0]) != self._unverified:
                raise LostMessages(self.number)
            self._unverified = None
            messages = messages[1:]
        if messages:
            self._fetched = messages[-1].offset() + 1
            self.heard_ms = messages[-1].timestamp()[1]
            if self._batches and len(self._batches[-1].messages) < BATCH:
                incomplete = self._batches.pop()
                self.size -= incomplete.size
                messages = incomplete.messages + messages
            for start in range(0, len(messages), BATCH):
                newest_ms = max(newest_ms, self._append(messages[start : start + BATCH]))
        self._fetched = max(self._fetched, fetched.end or 0)
        self.end = max(self.end, self._fetched)
        self._update()
        return newest_ms

    def confirm(self, confirmation: Confirmation) -> None:
        """Replace only a goal that has been passed, because a busy partition might never reach a goal that keeps moving."""
        self.end = max(self.end, confirmation.end)
        if self._fetched >= confirmation.end:
            self.caught_up_ms = confirmation.steady_ms
        if self._goal is None and self._unverified is None:
            self._goal = confirmation
            self._update()

    def forget_confirmations(self) -> None:
        self._passed = self._goal = None

    def can_give(self, lookahead: int) -> bool:
        """Whether the next batch may be taken: either ``lookahead`` bytes or all messages up to the goal have been fetched."""
        return bool(self._batches) and (self.size >= lookahead or self._fetched_goal() is not None)

    def take(self) -> Batch:
        batch = self._batches.popleft()
        self.size -= batch.size
        self.last = Fingerprint.of(batch.messages[-1])
        self._silences.note_batch(batch.times, max(self.last.ms, batch.median))
        self._update()
        return batch

    def outlook(self, plausible: range, lookahead: int, skew_ms: float, *, is_wary: bool) -> Outlook:
        """Estimate the partition's time from the ``plausible`` timestamps.

        ``Merge`` documents ``skew_ms``. With ``is_wary``, the time stays before a silence, as ``silences.py`` explains.
        """

        def time_of(confirmation: Confirmation) -> int:
            return int(min(confirmation.wall_ms, confirmation.steady_ms + skew_ms))

        known = 0 if self._passed is None else time_of(self._passed)
        floors, paces = [], []
        if self.size < lookahead:
            goal = self._fetched_goal()
            if goal is None:
                return Outlook(known, known)
            floors, paces = [time_of(goal)], [time_of(goal)]
        if found := self._least_times(plausible):
            floors.append(found.floor)
            paces.append(found.pace)
        next_ms = self._batches[0].messages[0].timestamp()[1]
        # If the next timestamp is from the future, its record's time is unknown, so the clock must wait for that message.
        if not paces or next_ms > min(paces) + self._delay_ms:
            return Outlook(max(known, 1), known)  # No message can be taken while the clock is 0.
        if is_wary and (start_ms := self._silences.start_before(next_ms)) is not None:
            floors.append(start_ms)
            paces.append(start_ms)
        return Outlook(max(known, min(floors)), max(known, min(next_ms, *paces)))

    def _least_times(self, plausible: range) -> Outlook | None:
        """Return the least plausible timestamp, and the least of the batches' medians."""
        least = min(map(_least_of, self._batches))
        if plausible.start <= least and max(map(_greatest_of, self._batches)) <= plausible.stop:
            return Outlook(least, min(map(_median_of, self._batches)))  # The loop below takes several times as long.
        floors, medians = [], []
        for batch in self._batches:
            first, after = bisect_left(batch.times, plausible.start), bisect_right(batch.times, plausible.stop)
            if first < after:
                floors.append(batch.times[first])
                medians.append(batch.times[(first + after - 1) // 2])
        return Outlook(min(floors), min(medians)) if floors else None

    def _append(self, messages: list[Any]) -> int:
        """Return the greatest timestamp."""
        times: list[int] = sorted([message.timestamp()[1] for message in messages])
        # One sample is enough, because the size only limits the memory.
        size = len(messages) * (_OVERHEAD_BYTES + len(messages[0].value() or b""))
        self._batches.append(Batch(messages, times, size, times[0], times[(len(times) - 1) // 2], times[-1]))
        self.size += size
        return times[-1]

    def _fetched_goal(self) -> Confirmation | None:
        return self._goal if self._goal is not None and self._fetched >= self._goal.end else None

    def _update(self) -> None:
        # This also passes the offsets that have no message, such as the markers of transactions.
        self.position = self._batches[0].messages[0].offset() if self._batches else self._fetched
        if self._goal is not None and self.position >= self._goal.end:
            self._passed = self._goal
            self._goal = None
