"""A thread that is slow, or is descheduled within a call, neither misleads nor starves the other users of a buffer.

These tests are most demanding on free-threaded Python, where the compiled calls of several threads overlap.
"""

from contextlib import suppress
from functools import partial
from itertools import groupby

import pytest

from flocktime import BACKEND, Clock, EventBuffer
from flocktime.events import BufferClosed
from flocktime.testing import ManualSource
from tests.buffer.processes.producers import slow_producer
from tests.buffers import Running, adds_up, events, is_ascending, together
from tests.stamps import NOW_US
from tests.waiting import LIMIT_S, until

pytestmark = pytest.mark.processes


@pytest.fixture
def calls(campaign):
    """The number of calls per thread. They take several time slices, so that the scheduler interrupts some of them."""
    usual = 60_000 if BACKEND == "compiled" else 2_000
    return 20 * usual if campaign else usual


@pytest.mark.parametrize("take", [lambda buffer: buffer.drain(1), lambda buffer: buffer.pop(0)], ids=["drain", "pop"])
def test_a_completed_push_is_visible(take, calls):
    """If each thread pushes an event before it takes an event, no thread finds the buffer empty."""
    buffer = EventBuffer(1_000)

    def exchange():
        for _ in range(calls):
            buffer.push("event")
            assert take(buffer)

    together(*[exchange] * 6, timeout_s=LIMIT_S)
    assert len(buffer) == 0


def test_a_drain_after_close_takes_everything(campaign):
    """No accepted event stays behind, even if producers are still within ``push_many``."""

    def produce(buffer):
        with suppress(BufferClosed):
            while True:
                buffer.push_many([None] * 100)

    def close_and_drain(buffer):
        until(lambda: len(buffer), pause_s=0.001)
        buffer.close()
        buffer.drain()

    for _ in range(1_000 if campaign else 20):
        buffer = EventBuffer(20_000, overflow="block")
        together(*[partial(produce, buffer)] * 4, partial(close_and_drain, buffer), timeout_s=LIMIT_S)
        assert len(buffer) == 0
        assert adds_up(buffer)


def test_drop_oldest_never_rejects(calls):
    """No push raises ``BufferFull``, and each push into the full buffer drops exactly one event."""
    buffer = EventBuffer(100, overflow="drop_oldest")

    def produce():
        for _ in range(calls):
            buffer.push(None)

    together(*[produce] * 8, timeout_s=LIMIT_S)
    assert buffer.stats().dropped == 8 * calls - 100
    assert adds_up(buffer)


def test_a_large_push_many_does_not_starve():
    """Each attempt issues new timestamps, so their number shows how often the call has started again."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    buffer = EventBuffer(2_000_000, clock=clock)
    batch = list(range(60_000))
    with slow_producer(buffer):
        Running(partial(buffer.push_many, batch)).result(LIMIT_S)
    issued = (clock.last.physical_us - NOW_US) * 4_096 + clock.last.logical  # The source stands still.
    assert issued <= 10 * len(buffer)
    assert [event for event in events(buffer.drain()) if event is not None] == batch


def test_a_large_drain_does_not_starve():
    """The call returns, although another thread keeps dropping the oldest of the events that the call is about to take."""
    capacity = 500_000 if BACKEND == "compiled" else 20_000
    buffer = EventBuffer(capacity, overflow="drop_oldest")
    buffer.push_many([None] * capacity)
    with slow_producer(buffer):
        taken = Running(buffer.drain).result()
    assert len(taken) >= capacity - 1  # The producer drops an event before it adds its own.
    assert adds_up(buffer)


@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend splits a batch that has lost a race")
def test_a_batch_stays_together():
    """No other event lands within a batch that fits, and ``push`` returns the timestamp that the consumer receives."""
    buffer = EventBuffer(200_000)

    def produce(thread):
        timestamps = []
        for number in range(2_000):
            buffer.push_many([(thread, number)] * 10)
            timestamps.extend(buffer.push(None) for _ in range(10))
        return timestamps

    results = together(*[partial(produce, thread) for thread in range(4)], timeout_s=LIMIT_S)
    taken = buffer.drain()
    assert is_ascending(taken)
    assert [len(list(run)) for event, run in groupby(events(taken)) if event is not None] == [10] * 8_000
    returned = sorted(timestamp for timestamps in results for timestamp in timestamps)
    assert returned == [timestamp for timestamp, event in taken if event is None]
