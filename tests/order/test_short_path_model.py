"""The short path and the whole merge give the same events, flags and panes at the same times.

The real iterators run in one thread. Whenever they would sleep, a seeded world advances its own time instead.
"""

import asyncio
import math
import queue
import selectors
import sys
from collections import Counter
from contextlib import suppress
from itertools import count
from random import Random

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import _feeds as feeds
from flocktime.order import in_order, in_order_async
from flocktime.order.merge import Merge
from flocktime.testing import ManualSource
from tests.stamps import NOW_US

QUERY = fs.Stream().window(fs.Tumbling(0.25)).agg(events=fs.collect(lambda event: event))
#: All times are multiples of this unit. Each clock adds its own index, so no two clocks ever read the same.
UNIT_US = 100


class World:
    """Three buffers that fill, overflow and close, while their clocks and the merge's clock jump and change their epochs."""

    def __init__(self, seed):
        self.chance, self.source, self.numbers = Random(seed), ManualSource(start_us=NOW_US), count()
        self.skews, self.now, self.next_step, self.steps_left = [0] * 4, 0, 1, 300
        self.clocks = [Clock(node=at + 1, source=lambda at=at: self.reading_ns(at)) for at in range(4)]
        capacity = self.chance.choice([20, 1000])
        self.buffers = [EventBuffer(capacity, clock=clock, overflow="drop_oldest") for clock in self.clocks[:3]]
        self.options = {"clock": self.clocks[3], "max_wait": 1, "max_items": self.chance.choice([300, 10_000])}
        self.found = []

    def reading_ns(self, at):
        return self.source() + 1000 * (UNIT_US * self.skews[at] + at)

    def monotonic(self):
        return self.now * UNIT_US / 1e6

    def sleep(self, timeout):
        """Advance to the next step or to the timeout. Return whether the consumer must be interrupted."""
        units = self.next_step - self.now
        if timeout is not None:
            units = min(units, max(1, math.ceil(timeout * 1e6 / UNIT_US - 1e-3)))
        self.now += units
        self.source.advance((units - 1) * UNIT_US)
        is_interrupted = self.now == self.next_step and self.step()
        self.source.advance(UNIT_US)  # The consumer wakes a little after the pushes.
        for clock in self.clocks[:3]:
            clock.now()  # Reading a watermark does the same, so it no longer matters which watermarks the merge reads.
        return is_interrupted

    def step(self):
        chance = self.chance
        self.steps_left -= 1
        assert self.steps_left > -100, "the consumer sleeps although all buffers are closed"
        self.next_step += chance.choice([1, 1, 7, 101, 307, 3001])
        if chance.random() < 0.04:
            self.skews = [0] * 4
            self.skews[chance.randrange(4)] = chance.choice([0, 0, 1]) * chance.randrange(-15_000, 15_000)
        if chance.random() < 0.003:
            for clock in chance.sample(self.clocks, chance.choice([1, 4])):
                clock.advance_epoch("test", force=True)
        for buffer in chance.choices(self.buffers, k=chance.choice([0, *[1] * 10, 3, 3, 80])):
            if not buffer.closed:
                buffer.push(next(self.numbers))
        for buffer in self.buffers:
            if self.steps_left <= 0 or chance.random() < 0.001:
                buffer.close()
        return chance.random() < 0.03

    def take(self, waker, timeout):
        """Replaces the sleep of a thread. An interrupt comes after the wakeup was taken, where it does the most harm."""
        end = None if timeout is None else self.monotonic() + timeout
        while waker.empty():
            if self.sleep(None if end is None else end - self.monotonic()):
                with suppress(queue.Empty):
                    waker.get_nowait()
                raise KeyboardInterrupt
            if end is not None and self.monotonic() >= end:
                raise queue.Empty
        return waker.get()

    def note(self, item):
        """The logical counters of the timestamps differ, because each reading of a watermark issues a timestamp."""
        if isinstance(item, fs.Aside):
            item = item.record, item.reason
        elif not isinstance(item, fs.Pane):
            item = item.event, item.feed, item.late, bool(item.ahead), item.missing
        self.found.append((self.now, item))


def in_a_thread(world, run):
    merged = in_order(*world.buffers, **world.options)
    while True:
        with suppress(KeyboardInterrupt):
            for item in run.panes(merged, aside=world.note) if run else merged:
                world.note(item)
            return


def in_a_task(world, run):
    consumers = []

    class Selector(selectors.DefaultSelector):
        def select(self, timeout=None):
            if timeout != 0 and world.sleep(timeout):
                consumers[-1].cancel()
            return []

    async def consume(merged):
        async for item in run.panes_async(merged, aside=world.note) if run else merged:
            world.note(item)

    async def main():
        merged = in_order_async(*world.buffers, **world.options)
        while True:
            consumers.append(asyncio.create_task(consume(merged)))
            with suppress(asyncio.CancelledError):
                return await consumers[-1]

    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(Selector())) as runner:
        runner.get_loop().time = world.monotonic
        runner.run(main())


@pytest.mark.parametrize("has_query", [False, True], ids=["events", "panes"])
@pytest.mark.parametrize("consume", [in_a_thread, in_a_task])
def test_both_paths_agree(consume, has_query, rng, campaign, monkeypatch):
    """No event leaves later on the short path, and no window closes later."""
    decisions, pass_through = Counter(), Merge.pass_through

    def counted(*arguments):
        decisions[(decision := pass_through(*arguments))] += 1
        return decision

    def history(seed, *, listens):
        world = World(seed)
        for name in "_feeds", "_in_order", "_in_order_async", "_short_path":
            monkeypatch.setattr(sys.modules[f"flocktime.order.{name}"], "monotonic", world.monotonic)
        monkeypatch.setattr("flocktime.order._in_order.take", world.take)
        monkeypatch.setattr(feeds, "can_listen_to", lambda _: listens)
        consume(world, QUERY.start(stamped=True) if has_query else None)
        return world.found

    monkeypatch.setattr(Merge, "pass_through", counted)
    # These keep a tick from coinciding with a unit, and the polls of a waiting merge from taking most of the test's time.
    monkeypatch.setattr("flocktime.stream._engine.loops.TICK_S", 0.10005)
    monkeypatch.setattr(feeds, "POLL_S", 0.02005)
    for _ in range(200 if campaign else 6):
        monkeypatch.setattr("flocktime.order._short_path.MOST_SKIPPED", rng.choice([0, 0, 63]))
        seed = rng.getrandbits(32)
        assert history(seed, listens=True) == history(seed, listens=False), f"history {seed}"
    print(decisions)
    assert decisions[True] > decisions[False] > 0
