"""Several threads on one event buffer: no event is lost, the order is strict, and the watermark is never wrong."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull
from flocktime.testing import ManualSource
from tests.buffers import TIMEOUT_S, Running, Watched, adds_up, changed, is_ascending, together
from tests.stamps import NOW_US

pytestmark = pytest.mark.processes

PRODUCERS = 4
#: A million events take minutes in the pure-Python backend.
LONG_S = 1_800


@pytest.fixture(autouse=True)
def _frequent_switches() -> Iterator[None]:
    """Switch threads a thousand times more often than usual, so that calls of several threads overlap."""
    with changed(sys.getswitchinterval, sys.setswitchinterval, 0.000_005):
        yield


class Consumer:
    """Takes batches until the buffer is closed and empty, and compares each of them with all earlier watermarks.

    ``shown`` contains the highest watermark that any consumer has seen.
    """

    def __init__(self, buffer: EventBuffer, shown: list[Timestamp], most: int | None) -> None:
        self.buffer, self.shown, self.most = buffer, shown, most
        self.batches: list[list[tuple[Timestamp, Any]]] = []

    def __call__(self) -> list[list[tuple[Timestamp, Any]]]:
        while True:
            promised = self.shown[0]
            try:
                batch = [self.buffer.pop(timeout=TIMEOUT_S)] if self.most == 1 else self.buffer.drain(self.most)
            except BufferClosed:
                return self.batches
            if batch:
                assert batch[0][0] > promised, "an event is not above an earlier watermark"
                assert is_ascending(batch)
                self.batches.append(batch)
            elif self.buffer.closed and not len(self.buffer):
                return self.batches
            watermark = self.buffer.watermark
            assert watermark is not None
            assert watermark >= promised, "the watermark has gone back"
            self.shown[0] = max(self.shown[0], watermark)


def _producer(buffer: EventBuffer, number: int, count: int, batch: int) -> Callable[[], tuple[int, int]]:
    """A function that pushes ``count`` events, and returns how many were added and refused."""

    def run() -> tuple[int, int]:
        refused, last = 0, Timestamp.MIN
        for first in range(0, count, batch):
            try:
                if batch == 1:
                    ts = buffer.push((number, first), timeout=TIMEOUT_S)
                    assert ts > last
                    last = ts
                else:
                    buffer.push_many([(number, each) for each in range(first, first + batch)], timeout=TIMEOUT_S)
            except BufferFull as refusal:
                assert refusal.events[-1] == (number, first + batch - 1)
                refused += len(refusal.events)
        return count - refused, refused

    return run


def _run(buffer: EventBuffer, count: int, batch: int, consumers: list[int | None]) -> None:
    shown = [Timestamp.MIN]
    taking = [Running(Consumer(buffer, shown, most)) for most in consumers]
    producers = [_producer(buffer, number, count, batch) for number in range(PRODUCERS)]
    results = together(*producers, timeout_s=LONG_S)
    buffer.close()
    batches = [each.result(LONG_S) for each in taking]
    pushed, refused = (sum(column) for column in zip(*results, strict=True))

    stats = buffer.stats()
    assert adds_up(buffer)
    assert (stats.pushed, stats.rejected, stats.inside) == (PRODUCERS * count, refused, 0)
    assert stats.drained + stats.dropped == pushed
    assert refused == 0 or buffer.overflow == "reject"
    for each in batches:
        assert is_ascending([pair for batch in each for pair in batch]), "a consumer's batches are out of order"
    # All batches together are one sequence, in which the events of each producer are in order and unique.
    everything = sorted(pair for each in batches for batch in each for pair in batch)
    assert len(everything) == stats.drained
    assert is_ascending(everything)
    last = dict.fromkeys(range(PRODUCERS), -1)
    for _, (producer, number) in everything:
        assert number > last[producer]
        last[producer] = number
    if stats.dropped == refused == 0:
        assert Counter(producer for _, (producer, _) in everything) == dict.fromkeys(range(PRODUCERS), count)


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
@pytest.mark.parametrize("consumers", [[None], [1], [7, 1, None]], ids=["one drains", "one pops", "three of all kinds"])
@pytest.mark.parametrize("batch", [1, 20])
def test_no_event_is_lost(overflow: Any, consumers: list[int | None], batch: int, campaign: bool) -> None:
    """No event is lost, duplicated or out of order. ``--campaign`` pushes a million events."""
    source = ManualSource(start_us=NOW_US) if batch == 1 else None
    buffer = EventBuffer(64, overflow=overflow, clock=Clock(node=1, source=source))
    _run(buffer, 250_000 if campaign else 2_000, batch, consumers)


def test_a_shared_clock() -> None:
    """Timestamps that other threads get from the buffer's clock differ from those of the events."""
    clock = Clock(node=1, source=ManualSource(start_us=NOW_US))
    buffer = EventBuffer(10_000, clock=clock)

    def issue() -> list[Timestamp]:
        return [clock.now() for _ in range(1_000)]

    def push() -> list[Timestamp]:
        return [buffer.push(None) for _ in range(1_000)]

    issued = together(push, issue, push, issue)
    for each in issued:
        assert all(a < b for a, b in pairwise(each))
    assert len({timestamp for each in issued for timestamp in each}) == 4_000
    assert [timestamp for timestamp, _ in buffer.drain()] == sorted(issued[0] + issued[2])


def test_given_timestamps_by_threads() -> None:
    """With ``max_delay`` the watermark is never wrong either, and late events are refused."""
    buffer = EventBuffer(256, overflow="block", max_delay=0.001)
    clock = buffer.clock

    def produce() -> int:
        late = 0
        for number in range(1_000):
            try:
                buffer.push(number, clock.now() if number % 10 else Timestamp(NOW_US // 2), timeout=TIMEOUT_S)
            except ValueError:
                late += 1
        return late

    def consume() -> int:
        taken, promised = 0, Timestamp.MIN
        while not (buffer.closed and not len(buffer)):
            batch = buffer.drain(100)
            assert all(timestamp > promised for timestamp, _ in batch)
            taken += len(batch)
            watermark = buffer.watermark
            assert watermark is not None
            assert watermark >= promised
            promised = watermark
        return taken

    buffer.watermark  # noqa: B018  # from now on there is a watermark
    consumer = Running(consume)
    late = sum(together(*[produce] * PRODUCERS))
    buffer.close()
    assert consumer.result() + late == PRODUCERS * 1_000
    assert late >= PRODUCERS * 100
    assert buffer.stats().rejected == late
    assert adds_up(buffer)


def test_all_waiting_threads_are_served() -> None:
    """With many waiting producers and consumers, each one gets its turn."""
    buffer = Watched(2, overflow="block")

    def produce(number: int) -> None:
        for each in range(100):
            buffer.push((number, each), timeout=TIMEOUT_S)

    def consume() -> list[Any]:
        return [buffer.pop(TIMEOUT_S)[1] for _ in range(100)]

    results = together(*[lambda number=number: produce(number) for number in range(4)], *[consume] * 4)  # type: ignore[misc]
    taken = [event for each in results[4:] for event in each]
    assert sorted(taken) == [(number, each) for number in range(4) for each in range(100)]
    assert adds_up(buffer)


def test_consumers_with_timeouts() -> None:
    """An event that arrives when the timeout of a consumer expires goes to another consumer."""
    buffer = EventBuffer(4, overflow="block")
    count = 300

    def consume(timeout: float) -> int:
        taken = 0
        while True:
            try:
                buffer.pop(timeout)
                taken += 1
            except BufferEmpty:
                continue
            except BufferClosed:
                return taken

    consumers = [Running(lambda timeout=timeout: consume(timeout)) for timeout in (0, 0.000_01, 0.000_1, TIMEOUT_S)]  # type: ignore[misc]
    together(*[lambda: [buffer.push(None, timeout=TIMEOUT_S) for _ in range(count)]] * 2)
    buffer.close()
    assert sum(consumer.result() for consumer in consumers) == 2 * count
    assert adds_up(buffer)


def test_close_while_others_push() -> None:
    """Each push either adds its event or is refused, and consumers get exactly the added events."""
    for _ in range(50):
        buffer = EventBuffer(1_000)

        def produce(buffer: EventBuffer = buffer) -> int:
            for number in range(100):
                try:
                    buffer.push(number)
                except BufferClosed:
                    return number
            return 100

        *pushed, _ = together(produce, produce, buffer.close)
        assert len(buffer.drain()) == sum(pushed)
        assert adds_up(buffer)
        assert buffer.watermark == Timestamp.MAX
