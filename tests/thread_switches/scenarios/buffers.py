"""Producers and consumers of one ``EventBuffer``."""

from contextlib import suppress
from itertools import permutations, product

from flocktime import EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, LateEvent
from tests.buffers import adds_up, events
from tests.thread_switches.world import LONG_S, SHORT_S, Call, Scenario, World, cancelled, increases, tick

CAPACITY = 2
PRODUCERS = ["push", "push_many", "push_async", "push_timeout", "push_cancelled"]
CONSUMERS = ["pop", "pop_async", "pop_timeout", "pop_cancelled", "iterate", "batches", "batches_cancelled"]
OTHERS = ["drain", "watermark", "close", "push_close"]


def scenarios():
    for first, second in product(PRODUCERS + CONSUMERS + OTHERS, repeat=2):
        yield Scenario(Buffer, "block", f"{first} {second}")
        yield Scenario(Buffer, "block full", f"{first} {second}")
    for first, second in product(["push", "push_many", "pop", "drain", "watermark", "close"], repeat=2):
        for setting in "drop_oldest full", "reject full", "block max_delay":
            yield Scenario(Buffer, setting, f"{first} {second}")

    # A second waiter must not lose its wake-up to the first waiter.
    yield Scenario(Buffer, "block", "pop_timeout pop ... push")
    for consumer in CONSUMERS:
        yield Scenario(Buffer, "block", f"{consumer} pop push")
    for producer in PRODUCERS:
        yield Scenario(Buffer, "block full", f"{producer} push pop")

    # A rival overtakes a waiter that has just been woken.
    for consumer, rival in product(CONSUMERS, ["push_close", "push", "drain", "pop", "close"]):
        yield Scenario(Buffer, "block", f"{consumer} | push {rival}")
    for producer, rival in product(PRODUCERS, ["push", "drain", "close"]):
        yield Scenario(Buffer, "block full", f"{producer} | pop {rival}")


class Buffer(World):
    """The setting is the overflow policy, followed by ``full`` or ``max_delay``."""

    files = ("events/", "_pure/event_", "_pure/watchers")

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.gives_timestamps = "max_delay" in setting
        self.buffer = EventBuffer(CAPACITY, overflow=setting[0], max_delay=0 if self.gives_timestamps else None)
        self.accepted = []
        self.takes = []
        self.watermarks = []
        if "full" in setting:
            self.push_many()

    def push(self, timeout=None):
        event = tick()
        timestamp = self.buffer.clock.now() if self.gives_timestamps else None
        with suppress(BufferClosed, BufferFull, LateEvent):
            self.buffer.push(event, timestamp, timeout=timeout)
            self.accepted.append(event)

    def push_many(self):
        batch = [tick(), tick()]
        try:
            pushed = self.buffer.push_many(batch)
        except (BufferClosed, BufferFull) as error:
            pushed = error.pushed
        self.accepted.extend(batch[:pushed])

    async def push_async(self):
        event = tick()
        with suppress(BufferClosed):
            await self.buffer.push_async(event)
            self.accepted.append(event)

    def push_timeout(self):
        self.push(timeout=1e-5)

    def push_cancelled(self):
        return cancelled(self.push_async())

    def push_close(self):
        self.push(timeout=0)
        self.close()

    def close(self):
        self.buffer.close()

    def pop(self, timeout=None):
        try:
            self.takes.append(Call(tick(), [self.buffer.pop(timeout)], tick()))
        except BufferClosed:
            self._record_end()

    async def pop_async(self):
        try:
            self.takes.append(Call(tick(), [await self.buffer.pop_async()], tick()))
        except BufferClosed:
            self._record_end()

    def pop_timeout(self):
        with suppress(BufferEmpty):
            self.pop(SHORT_S)

    def pop_cancelled(self):
        return cancelled(self.pop_async())

    def iterate(self):
        began = tick()
        for pair in self.buffer:
            self.takes.append(Call(began, [pair], tick()))
            began = tick()
        self._record_end()

    async def batches(self, linger=0):
        began = tick()
        async for batch in self.buffer.batches(CAPACITY, linger):
            self.takes.append(Call(began, batch, tick()))
            began = tick()
        self._record_end()

    def batches_cancelled(self):
        return cancelled(self.batches(LONG_S))

    def drain(self):
        self.takes.append(Call(tick(), self.buffer.drain(), tick()))

    def watermark(self):
        self.watermarks.append(Call(tick(), self.buffer.watermark, tick()))

    def _record_end(self):
        """The end of the buffer promises as much as the greatest watermark."""
        self.watermarks.append(Call(tick(), Timestamp.MAX, tick()))

    def check(self):
        self.expect(lambda: self._wait_only_at(0, CONSUMERS), "a consumer missed its wake-up")
        self.expect(lambda: self._wait_only_at(CAPACITY, PRODUCERS), "a producer missed its wake-up")
        self.watermark()
        self.close()
        self.join()
        self.drain()
        self._check_counts()
        self._check_order()

    def _wait_only_at(self, length, steps):
        """Return whether these steps have all returned, or the buffer is open and its length makes them wait."""
        must_wait = len(self.buffer) == length and not self.buffer.closed
        return must_wait or self.run.unfinished().isdisjoint(steps)

    def _check_counts(self):
        taken = [event for take in self.takes for event in events(take.result)]
        stats = self.buffer.stats()
        assert len(set(taken)) == len(taken), "an event is duplicated"
        assert set(taken) <= set(self.accepted), "a rejected event is delivered"
        assert len(taken) + stats.dropped == len(self.accepted), "an event is lost"
        assert adds_up(self.buffer) and stats.drained == len(taken), "the counters are wrong"

    def _check_order(self):
        assert all(increases(take.result) for take in self.takes), "a batch is out of order"
        for first, second in permutations(self.takes, 2):
            if first.precedes(second) and not self.gives_timestamps:
                assert increases(first.result + second.result), "events are out of order"
        for watermark, take in product(self.watermarks, self.takes):
            if watermark.precedes(take):
                for timestamp, _ in take.result:
                    assert timestamp > watermark.result, "an event follows the end or its watermark"
        for first, second in permutations(self.watermarks, 2):
            if first.precedes(second):
                assert first.result <= second.result, "the watermark decreases"
