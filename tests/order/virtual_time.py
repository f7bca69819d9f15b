"""Virtual time for ``in_order_async``: it jumps ahead whenever all tasks wait, so no result depends on the machine's speed."""

import asyncio
import math
import selectors
from contextlib import ExitStack, contextmanager
from importlib import import_module
from itertools import count
from unittest.mock import patch

from flocktime import Clock, Timestamp
from flocktime.order import Watermark
from flocktime.testing import ManualSource, SkewedSource

#: The Unix time at which each simulation starts.
START_S = 1_800_000_000
#: A simulation that is still running after this time hangs.
LIMIT_S = 1000
#: If the event loop takes this many turns without waiting, a task spins.
MOST_TURNS = 20_000


def stamp_at(second, node=1, epoch=0):
    """Return the timestamp that is so many seconds after the start."""
    return Timestamp(START_S * 10**6 + round(second * 1e6), node=node, epoch=epoch)


def second_of(timestamp):
    return timestamp.physical_us / 1e6 - START_S


class VirtualTime(selectors.SelectSelector):
    """The true time of a simulation. It is also the event loop's selector, which advances the time instead of waiting."""

    def __init__(self):
        super().__init__()
        self._source = ManualSource(START_S * 10**6)
        self._nodes = count(1)
        self._turns_without_waiting = 0

    def now(self):
        """Return the seconds since the start."""
        return (self._source() - START_S * 10**9) / 1e9

    def advance(self, seconds):
        self._source.advance(math.ceil(seconds * 1e6))

    async def wait(self, seconds):
        """Suspend a task of ``run`` for virtual seconds, which takes no real time."""
        await asyncio.sleep(seconds)

    def select(self, timeout=None):
        if timeout is None or (timeout > 0 and self.now() > LIMIT_S):
            raise TimeoutError("the simulation hangs")
        self._turns_without_waiting += 1
        if timeout > 0:
            self._turns_without_waiting = 0
        if self._turns_without_waiting == MOST_TURNS:
            raise TimeoutError("a task spins")
        # Each turn takes some time, as in reality. Otherwise a wait as short as a rounding error would repeat forever.
        self.advance(max(timeout, 1e-6))
        return []

    def host(self, error=0):
        """Return an OS clock that is ``error`` seconds ahead. Its method ``set_wall`` shifts it further."""
        return SkewedSource(error, source=self._source)

    def clock_on(self, host, epoch=0):
        return Clock(source=host, node=next(self._nodes), epoch=epoch)

    def clock(self, error=0, epoch=0):
        return self.clock_on(self.host(error), epoch)

    async def producer(self, name, clock, seconds, every=0.5, is_idle=False):
        """Yield events, or only heartbeats, at a steady rate. Each item spends 10 ms on the network."""
        for _ in range(round(seconds / every)):
            timestamp = clock.now()
            await asyncio.sleep(0.01)
            yield Watermark(timestamp) if is_idle else (timestamp, {"from": name})
            await asyncio.sleep(every - 0.01)

    @contextmanager
    def installed(self):
        """Within the block, merges measure their waits in this time."""
        with ExitStack() as stack:
            for name in ("_feeds", "_in_order", "_in_order_async", "_short_path"):
                stack.enter_context(patch.object(import_module(f"flocktime.order.{name}"), "monotonic", self.now))
            yield

    def run(self, main, actions=()):
        """Run a coroutine, and return its result. Each action is a tuple of a second, a function and its arguments."""
        loop = asyncio.SelectorEventLoop(self)
        loop.time = self.now
        for action in actions:
            loop.call_at(*action)
        with self.installed(), asyncio.Runner(loop_factory=lambda: loop) as runner:
            return runner.run(main)
