"""Threads that share a clock of the pure-Python backend."""

import time
from itertools import permutations, product

from flocktime import Clock, Timestamp
from tests.thread_switches.world import Call, Scenario, World, increases, tick

STEPS = ["now", "now_many", "update", "update_many", "update_epoch", "advance_epoch", "last"]


def scenarios():
    for setting, first, second in product(["frozen", "running"], STEPS, STEPS):
        yield Scenario(SharedClock, setting, f"{first} {second}")


class SharedClock(World):
    """The time source is ``frozen`` or ``running``. The peer's clock is a millisecond ahead."""

    files = ("_pure/clock", "_pure/jumps", "_pure/sources")

    def __init__(self, run, setting):
        super().__init__(run, setting)
        now_ns = time.time_ns()
        self.clock = Clock(source=lambda: now_ns) if "frozen" in setting else Clock()
        self.remote = Timestamp(now_ns // 1000 + 1000, node=7)
        self.calls = []
        self.now()

    def now(self):
        self.calls.append(Call(tick(), [self.clock.now()], tick()))

    def now_many(self):
        self.calls.append(Call(tick(), self.clock.now_many(3), tick()))

    def update(self):
        self._receive(self.clock.update, self.remote)

    def update_many(self):
        self._receive(lambda remote: self.clock.update_many([remote]), self.remote)

    def update_epoch(self):
        self._receive(self.clock.update, Timestamp(self.remote.physical_us, node=7, epoch=1))

    def _receive(self, update, remote):
        call = Call(tick(), [update(remote)], tick())
        self.calls.append(call)
        assert call.result[0] > remote, "the receipt precedes the message"

    def advance_epoch(self):
        self.calls.append(Call(tick(), [self.clock.advance_epoch("test", force=True)], tick()))

    def last(self):
        assert max(call.result[-1] for call in self.calls) <= self.clock.last, "last is stale"
        self.clock.stats()

    def check(self):
        self.join()
        self.now()
        for first, second in permutations(self.calls, 2):
            if not increases(first.result + second.result):
                assert increases(second.result + first.result), "timestamps repeat or interleave"
                assert not first.precedes(second), "timestamps decrease"
