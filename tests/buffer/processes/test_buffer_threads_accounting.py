"""Threads use every way to push and to take, beside the garbage collector and finalisers that use the buffer."""

import gc
import sys
import threading
import time
from functools import partial
from itertools import count, pairwise
from random import Random

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, LateEvent
from tests.buffers import Running, changed, together
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes

BATCH_SIZES = [1] * 20 + [2, 3, 40, 70]


def yielding_clock():
    """Return a clock that sometimes releases the GIL within a push."""
    readings = count()

    def source():
        if next(readings) % 7 == 0:
            time.sleep(0)
        return time.time_ns()

    return Clock(source=source)


class Event:
    """Reports when it is freed. Some events then take another event from the buffer."""

    def __init__(self, trial, producer, number):
        self.trial = trial
        self.number = number
        self.key = (producer, number)

    def __del__(self):
        self.trial.freed.append(self.key)
        if self.number % 50 == 0:
            self.trial.record(self.trial.buffer.drain(1))


class Trial:
    """Records what happens to each event of one buffer."""

    def __init__(self, buffer, mode):
        self.buffer = buffer
        self.mode = mode
        self.created = []
        self.returned = {}
        self.rejected = []
        self.taken = []
        self.freed = []

    def record(self, batch):
        self.taken.extend([(event.key, timestamp) for timestamp, event in batch])

    def run(self, rng, events_per_producer):
        stop = threading.Event()
        others = [Running(partial(self.consume, Random(rng.random()))) for _ in range(rng.choice([1, 2, 4]))]
        others.append(Running(partial(self.inspect, stop)))
        producers = [
            partial(self.produce, producer, events_per_producer, Random(rng.random()))
            for producer in range(rng.choice([1, 2, 6]))
        ]
        try:
            together(*producers, timeout_s=LIMIT_S)
        finally:
            stop.set()
            self.buffer.close()
            for thread in others:
                thread.result(LIMIT_S)
        gc.collect()

    def produce(self, producer, total, rng):
        number = 0
        while number < total:
            size = 1 if self.mode == "given" else rng.choice(BATCH_SIZES)
            batch = [Event(self, producer, number + index) for index in range(size)]
            number += size
            self.created.extend([event.key for event in batch])
            try:
                if size > 1:
                    self.buffer.push_many(batch)
                else:
                    timestamp = None if self.mode == "issued" else self.buffer.clock.now()
                    self.returned[batch[0].key] = self.buffer.push(batch[0], timestamp)
            except (BufferFull, LateEvent) as error:
                self.rejected.extend([event.key for event in error.events])
                time.sleep(0)

    def consume(self, rng):
        last = Timestamp.MIN
        watermark = Timestamp.MIN
        while True:
            if self.mode != "given" and rng.random() < 0.3:
                previous = watermark
                watermark = self.buffer.watermark
                assert watermark >= previous
            try:
                if rng.random() < 0.25:
                    batch = self.buffer.drain(rng.choice([None, 1, 5]))
                else:
                    batch = [self.buffer.pop(rng.choice([None, None, 0]))]
            except BufferEmpty:
                continue
            except BufferClosed:
                return
            for timestamp, _ in batch:
                assert timestamp > watermark
                if self.mode == "issued":
                    assert timestamp > last
                last = timestamp
            self.record(batch)

    def inspect(self, stop):
        """Visit the events as the garbage collector does, and run one real collection."""
        visits = 0
        while not stop.wait(0.002):
            gc.get_referents(self.buffer)
            assert len(self.buffer) <= self.buffer.capacity
            visits += 1
            if visits == 3:
                gc.collect()

    def check(self):
        stats = self.buffer.stats()
        assert stats.pushed == len(self.created)
        assert stats.rejected == len(self.rejected)
        assert stats.drained == len(self.taken)
        assert stats.dropped == len(self.created) - len(self.rejected) - len(self.taken)
        assert stats.dropped == 0 or self.buffer.overflow == "drop_oldest"
        assert stats.inside == 0
        assert stats.high_water <= stats.capacity

        timestamps = dict(self.taken)
        assert len(set(timestamps.values())) == len(self.taken), "an event or a timestamp is duplicated"
        assert timestamps.keys().isdisjoint(self.rejected)
        for key in timestamps.keys() & self.returned.keys():
            assert timestamps[key] == self.returned[key]
        for earlier, later in pairwise(sorted(timestamps)):
            if earlier[0] == later[0]:
                assert timestamps[earlier] < timestamps[later], "the events of a producer are out of order"
        assert sorted(self.freed) == sorted(self.created), "an event has leaked"


@pytest.mark.parametrize("overflow", ["block", "reject", "drop_oldest"])
@pytest.mark.parametrize("mode", ["issued", "given", "max_delay"])
def test_every_event_is_accounted_for(mode, overflow, rng, campaign):
    """Each event leaves once and is freed once, order and watermark hold, and the counters are exact."""
    rng.seed(f"{rng.random()} {mode} {overflow}")  # Each test gets other capacities and numbers of threads.
    with changed(sys.getswitchinterval, sys.setswitchinterval, 1e-5):
        for _ in range(100 if campaign else 3):
            capacity = rng.choice([1, 1, 2, 3, 8, 33, 100, 5_000])
            clock = rng.choice([Clock, Clock, yielding_clock])()
            max_delay = 0.0001 if mode == "max_delay" else None
            trial = Trial(EventBuffer(capacity, clock=clock, overflow=overflow, max_delay=max_delay), mode)
            # A small buffer needs a thread switch for almost every event, which is slow on a busy machine.
            trial.run(rng, events_per_producer=min(1_000, 100 * capacity))
            trial.check()
