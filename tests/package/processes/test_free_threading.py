"""Everything at once: threads, forks, cancelled tasks, exceptions and collections, on every class of the core."""

from __future__ import annotations

import asyncio
import gc
import os
import sys
import sysconfig
import threading
import time
import weakref
from collections.abc import Callable
from itertools import count, pairwise
from pathlib import Path
from random import Random
from typing import Any

import pytest

from flocktime import BACKEND, Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed
from flocktime.flock import Flock
from flocktime.testing import SkewedSource
from tests.buffers import TIMEOUT_S, Running, adds_up, is_ascending
from tests.children import forked
from tests.interpreters import run_python

pytestmark = pytest.mark.processes

CAMPAIGN_S = 600
THREADS, EVENTS = 2, 300


@pytest.mark.skipif(not sysconfig.get_config_var("Py_GIL_DISABLED"), reason="this Python always has the global lock")
def test_importing_leaves_the_lock_off() -> None:
    """An extension module that does not declare its support would switch the lock on, with a warning."""
    code = "import sys, flocktime; print(flocktime.BACKEND, sys._is_gil_enabled())"
    child = run_python("-W", "error", "-c", code, check=False)
    assert (child.stdout, child.stderr) == (f"{BACKEND} False\n", "")


def test_a_buffer_of_several_threads_is_freed_with_its_last_reference() -> None:
    """A service may create one for each request, with megabytes each, and the garbage collector runs after hundreds of them."""
    buffer, thing = EventBuffer(1), object()
    buffer.push(thing)
    count = sys.getrefcount(thing)
    for _ in range(3):
        Running(lambda buffer=buffer: buffer.push(buffer.pop()[1])).result()
    reference = weakref.ref(buffer)
    del buffer
    Running(lambda: None).result()  # without the lock, other threads leave the last step to this one
    assert reference() is None
    assert sys.getrefcount(thing) == count - 1


@pytest.mark.skipif(BACKEND != "compiled", reason="the pure-Python backend counts references as Python does")
def test_a_consumed_event_is_freed_while_its_producer_sleeps() -> None:
    """Without the lock, CPython would leave that to the thread that has created the event."""
    buffer, pushed, finished = EventBuffer(1), threading.Event(), threading.Event()

    def produce() -> None:
        buffer.push({"a set can have weak references"})
        pushed.set()
        finished.wait(TIMEOUT_S)

    producer = Running(produce)
    assert pushed.wait(TIMEOUT_S)
    is_freed = weakref.ref(buffer.pop()[1])() is None
    finished.set()
    producer.result()
    assert is_freed


GREENLET_HOLDS_BUFFER = """
import gc, threading, weakref
import greenlet
from flocktime import EventBuffer

def work():
    for _ in range(5):
        holder[0].push("earlier")
        holder[0].pop()

def handle():
    buffer = BUFFER
    buffer.push("mine")
    greenlet.getcurrent().parent.switch()
    return buffer.pop(timeout=0)[1]

BUFFER = EventBuffer(2)
holder, reference = [BUFFER], weakref.ref(BUFFER)
thread = threading.Thread(target=work)
thread.start()
thread.join()
task = greenlet.greenlet(handle)
task.switch()
del BUFFER, holder
gc.collect()
print("freed" if reference() is None else task.switch())
"""


def test_a_suspended_greenlet_keeps_its_buffer() -> None:
    """With deferred reference counting, the garbage collector would miss the greenlet's reference to a shared buffer."""
    pytest.importorskip("greenlet")
    assert run_python("-c", GREENLET_HOLDS_BUFFER).stdout == "mine\n"


DAEMON_WAITS_AT_EXIT = """
import os, threading
import __main__  # The exit clears the globals of a module that is still referenced.
from flocktime import EventBuffer

class Reporting(EventBuffer):
    def _begin_wait(self):
        waiting.release()

    def __del__(self, write=os.write):
        write(1, b"freed")

def consume():
    buffer.pop()

buffer, waiting = Reporting(1), threading.Semaphore(0)
threading.Thread(target=consume, daemon=True).start()
waiting.acquire()
"""


@pytest.mark.skipif(BACKEND != "compiled", reason="the pure-Python backend frees no lock with the buffer")
def test_the_exit_does_not_free_a_buffer_in_which_a_thread_waits() -> None:
    """The thread sleeps on the buffer's lock. Without the global lock, its call may hold no counted reference to the buffer."""
    child = run_python("-c", DAEMON_WAITS_AT_EXIT)
    assert (child.stdout, child.stderr) == ("", "")


class Broken(Exception):
    """What a source of time raises now and then."""


class Round:
    """All threads of a round share these objects. Each list has one thread that appends, or is only appended to."""

    def __init__(self, random: Random, folder: Path, flock: Flock | None) -> None:
        self.random, self.folder = random, folder
        self.skewed = SkewedSource()
        self.clocks = [Clock(), Clock(source=self.skewed), Clock(source=self.broken)]
        if flock is not None:
            self.clocks += [flock.clock, Clock.open(folder / "host.page")]
        self.buffer = EventBuffer(16, clock=random.choice(self.clocks), overflow="block")
        self.issued: list[Timestamp] = []
        self.pushed: list[tuple[Timestamp, Any]] = []
        self.taken: list[tuple[Timestamp, Any]] = []

    def broken(self) -> int:
        if self.random.random() < 0.05:
            raise Broken
        return time.time_ns()

    def produce(self, random: Random) -> None:
        for number in range(EVENTS):
            event = (random.random(), [number])
            try:
                self.pushed.append((self.buffer.push(event, timeout=TIMEOUT_S), event))
            except Broken:
                continue

    def issue(self, random: Random) -> None:
        """Call the clocks in any order. Each timestamp is above all that this thread has seen."""
        last = Timestamp.MIN
        for _ in range(EVENTS):
            clock = random.choice(self.clocks)
            try:
                found = [clock.update(last)] if random.random() < 0.9 else [clock.update(last), *clock.now_many(3)]
            except Broken:
                continue
            assert all(one < other for one, other in pairwise([last, *found]))
            last = found[-1]
            self.issued += found
            self.skewed.step(random.uniform(-1e-4, 1e-4))
            assert Timestamp.from_bytes(last.to_bytes()) == last
            assert clock.stats().refused_drift == 0

    def consume(self, random: Random) -> None:
        while not self.buffer.closed or len(self.buffer):
            try:
                self.taken += [self.buffer.pop()] if random.random() < 0.5 else self.buffer.drain(random.randrange(9))
            except BufferClosed:
                return

    def cancel(self, random: Random) -> None:
        """Take events in tasks that are cancelled at any step."""

        async def take() -> None:
            while not self.buffer.closed:
                task = asyncio.ensure_future(self.buffer.pop_async())
                for _ in range(random.randrange(4)):
                    await asyncio.sleep(0)
                task.cancel()
                (result,) = await asyncio.gather(task, return_exceptions=True)
                if isinstance(result, tuple):
                    self.taken.append(result)

        asyncio.run(take())

    def collect(self, _random: Random) -> None:
        """Let the garbage collector visit the buffer, and free others with events inside."""
        while not self.buffer.closed:
            cycle = EventBuffer(4)
            cycle.push(cycle)
            del cycle
            gc.collect()

    def fork(self, _random: Random) -> None:
        """A child has an empty buffer, and issues timestamps that no other process issues."""

        def child() -> list[int]:
            found = [clock.now().to_int() for clock in self.clocks if clock is not self.clocks[2]]
            own = EventBuffer(4)
            own.push("event")
            return [*found, own.pop()[0].to_int(), len(self.buffer)]

        for _ in range(2):
            for *issued, inside in forked([child, child], self.folder):
                assert inside == 0
                self.issued += [Timestamp.from_int(each) for each in issued]

    def run(self) -> None:
        """Start all threads at once, and compare what they report."""

        def started(work: Callable[[Random], None]) -> Running:
            random = Random(self.random.random())
            return Running(lambda: work(random))

        ending = [started(work) for work in [self.produce, self.issue] * THREADS + [self.fork]]
        others = [started(work) for work in [self.consume] * THREADS + [self.cancel, self.collect]]
        for thread in ending:
            thread.result()
        self.buffer.close()
        for thread in others:
            thread.result()
        assert adds_up(self.buffer)
        assert sorted(self.taken) == sorted(self.pushed), "an event was lost, or was taken twice"
        assert is_ascending(sorted(self.pushed, key=lambda pair: pair[0]))
        issued = self.issued + [timestamp for timestamp, _ in self.pushed]
        assert len(set(issued)) == len(issued), "a timestamp was issued twice"


@pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")
def test_everything_at_once(rng: Random, campaign: bool, tmp_path: Path) -> None:
    """Nothing is lost, twice or torn. ``--campaign`` takes ten minutes."""
    until = time.monotonic() + CAMPAIGN_S
    flock = Flock("127.0.0.1:0") if BACKEND == "compiled" and sys.platform == "linux" else None
    for number in count(1):
        folder = tmp_path / str(number)
        folder.mkdir()
        Round(rng, folder, flock).run()
        if number >= 3 and not (campaign and time.monotonic() < until):
            break
    if flock is not None:
        flock.close()
