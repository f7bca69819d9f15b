"""A model of the event buffer without threads: a list, and a clock with the state ``physical * 4096 + logical``."""

from __future__ import annotations

from typing import Any

from flocktime import Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, ClockWentBack, LateEvent, MixedTimestamps
from flocktime.testing import ManualSource
from tests.stamps import MAX_LOGICAL, MAX_NODE, stamp

Pair = tuple[Timestamp, Any]


class ModelBuffer:
    """The model of a buffer with a manual source."""

    def __init__(
        self, capacity: int, *, source: ManualSource, node: int, overflow: str = "reject", delay_us: int | None = None
    ) -> None:
        self.capacity, self.source, self.node, self.overflow, self.delay_us = capacity, source, node, overflow, delay_us
        self.first_node, self.word = node, 0  # the clock's first node id and its state
        self.order = "given" if delay_us is not None else ""  # "own", "given", or "" before the first use
        self.inside: list[Pair] = []
        self.last_issued = 0  # the next issued timestamp must be above this
        self.last_taken = 0  # the last event taken out, or the last watermark of the empty buffer
        self.bound = self.shown = 0  # given timestamps: the limit for late events, and the watermark
        self.before_bound = 0  # how many events in the buffer may be below the bound
        self.counts = {"pushed": 0, "drained": 0, "dropped": 0, "rejected": 0, "high_water": 0}
        self.closed = False

    # The public methods.

    def push(self, event: Any, timestamp: Timestamp | None = None) -> Timestamp:
        if timestamp is None:
            self.settle("own")
            return self.push_own([event])[0]
        if self.settle("given") == "own":
            raise self.refused(MixedTimestamps, [event])
        if not self.closed and 0 < self.bound >= _word(timestamp):
            raise self.refused(LateEvent, [event])
        self.make_room([event])
        self.take_in([(timestamp, event)])
        return timestamp

    def push_many(self, events: list[Any]) -> int:
        pushed = 0
        while pushed < len(events):
            self.settle("own")
            room = self.capacity if self.overflow == "drop_oldest" else max(1, self.capacity - len(self.inside))
            now = events[pushed : pushed + room]
            pushed += len(self.push_own(now, events[pushed:]))
        return pushed

    def push_own(self, events: list[Any], left: list[Any] | None = None) -> list[Timestamp]:
        left = events if left is None else left
        if self.closed or self.overflow != "drop_oldest":
            self.make_room(left, len(events))
        first = self.tick()
        self.word += len(events) - 1
        if first <= (self.bound if self.order == "given" else self.last_issued):
            raise self.refused(ClockWentBack, left)
        self.make_room(left, len(events))  # drops no event for one that is refused
        stamps = [self.stamped(first + index) for index in range(len(events))]
        if self.order == "own":
            self.last_issued = _word(stamps[-1])
        self.take_in(list(zip(stamps, events, strict=True)))
        return stamps

    def pop(self) -> Pair:
        if not self.inside:
            raise BufferClosed("") if self.closed else BufferEmpty("")
        return self.take_out(1)[0]

    def drain(self, most: int | None) -> list[Pair]:
        taken = self.take_out(len(self.inside) if most is None else most)
        return sorted(taken, key=lambda pair: pair[0]) if self.order == "given" else taken

    def watermark(self) -> Timestamp | None:
        if self.closed and not self.inside:
            return Timestamp.MAX
        if self.settle("own") == "own":
            return self.idle()
        return None if self.delay_us is None else self.trailing(self.delay_us)

    def close(self) -> None:
        self.closed = True

    def reset(self, node: int) -> None:
        """Reset the clock."""
        self.node, self.word = node, self.reading() * 4096 + 1

    # The rules.

    def reading(self) -> int:
        return self.source() // 1000

    def tick(self) -> int:
        """The clock's next timestamp."""
        self.word = max(self.word + 1, self.reading() * 4096)
        return self.word

    def stamped(self, word: int) -> Timestamp:
        return stamp(word // 4096, word % 4096, self.node)

    def watermark_at(self, word: int) -> Timestamp:
        """A watermark. It has the clock's first node id, so that a reset does not decrease it."""
        return stamp(word // 4096, word % 4096, self.first_node)

    def settle(self, order: str) -> str:
        """The first push or watermark decides which timestamps are in order."""
        self.order = self.order or order
        return self.order

    def make_room(self, left: list[Any], count: int = 1) -> None:
        if self.closed:
            raise self.refused(BufferClosed, left)
        while len(self.inside) + count > self.capacity:
            if self.overflow != "drop_oldest":
                raise self.refused(BufferFull, left)
            self.take_out(1)
            self.counts["drained"] -= 1
            self.counts["dropped"] += 1

    def take_in(self, pairs: list[Pair]) -> None:
        self.inside += pairs
        self.counts["pushed"] += len(pairs)
        self.counts["high_water"] = max(self.counts["high_water"], len(self.inside))

    def take_out(self, most: int) -> list[Pair]:
        taken, self.inside = self.inside[:most], self.inside[most:]
        self.counts["drained"] += len(taken)
        if taken and self.order == "own":
            self.last_taken = _word(taken[-1][0])
        self.before_bound = max(0, self.before_bound - len(taken))
        return taken

    def refused(self, error: type[Exception], left: list[Any]) -> Exception:
        self.counts["pushed"] += len(left)
        self.counts["rejected"] += len(left)
        return error("")

    def idle(self) -> Timestamp:
        """The current time if the buffer is empty, otherwise the last event taken out."""
        if self.inside:
            return self.watermark_at(self.last_taken)
        word = self.tick()
        if word <= self.last_issued:
            raise ClockWentBack("")
        self.last_issued = self.last_taken = word
        return self.watermark_at(word)

    def trailing(self, delay_us: int) -> Timestamp:
        """The watermark reaches the bound when all events from before the bound are out. Then a new bound is set."""
        if not self.before_bound:
            self.shown = max(self.shown, self.bound)
            self.tick()
            if not self.closed:
                self.bound = max(self.bound, max(0, self.word // 4096 - delay_us) * 4096 - 1, 0)
                self.before_bound = len(self.inside)
                self.shown = self.shown if self.before_bound else self.bound
        return stamp(self.shown // 4096, self.shown % 4096, MAX_NODE) if self.shown else Timestamp.MIN


def _word(timestamp: Timestamp) -> int:
    return timestamp.physical_us * (MAX_LOGICAL + 1) + timestamp.logical
