"""The CPU time of an event buffer between two cores, beside a ``queue.SimpleQueue`` with ``time.time_ns()``.

Each of two threads has its own core, and runs short bursts of calls. The buffer and the queue take turns. A burst counts only if
both threads began together and neither was preempted, because a thread that runs alone would hide the cost of contention.
A figure is the median CPU time of both threads per event. With two producers, it excludes removing the events.

Takes 10 s. Needs Linux, two idle cores and free-threaded Python.
"""

from __future__ import annotations

import gc
import os
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from statistics import median
from typing import NamedTuple

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.common.timing import Loop, loop_of

from flocktime import EventBuffer

CAPACITY = 10_000
BURST = range(500)
#: A burst is discarded if its threads start this far apart, or if a thread loses its core for this long.
TOLERANCE_NS = 20_000
#: The fewest undisturbed bursts from which a figure is calculated.
MIN_BURSTS = 20
BACKLOG = "one producer, one consumer with a backlog"
POLLING = "one producer, one polling consumer"
PRODUCERS = "two producers"
#: The most CPU time, relative to the queue.
LIMITS = {BACKLOG: 1.0, POLLING: 1.0, PRODUCERS: None}


class Loops(NamedTuple):
    """The ways to use one buffer or queue."""

    push: Loop
    pop: Loop
    poll: Loop


class Burst(NamedTuple):
    """The times of one burst in one thread."""

    start_ns: int
    cpu_ns: int
    lost_ns: int


class SpinBarrier:
    """A barrier for the threads 0 and 1. A ``threading.Barrier`` would release them too far apart."""

    def __init__(self) -> None:
        self._arrivals = [0, 0]
        self.is_closed = False

    def wait(self, thread: int) -> bool:
        """Wait for the other thread. Returns ``False`` if the barrier was closed before that thread arrived."""
        self._arrivals[thread] += 1
        while self._arrivals[1 - thread] < self._arrivals[thread]:
            if self.is_closed:
                break
        return self._arrivals[1 - thread] >= self._arrivals[thread]


def _loops(queue: object, push: str, pop: str, length: str) -> Loops:
    statements = [push, pop, f"while not {length}: pass\n{pop}"]
    return Loops(*(loop_of(statement, queue=queue, time=time) for statement in statements))


def _timed(loop: Loop) -> Burst:
    start_ns = time.perf_counter_ns()
    cpu_ns = loop(BURST)
    return Burst(start_ns, cpu_ns, time.perf_counter_ns() - start_ns - cpu_ns)


def _bursts(thread: int, case: str, loops: Loops, barrier: SpinBarrier, seconds: float) -> list[Burst]:
    """Run bursts for ``seconds`` after both threads have started. Thread 0 always pushes."""
    loop = loops.push
    if thread == 1:
        loop = {BACKLOG: loops.pop, POLLING: loops.poll, PRODUCERS: loops.push}[case]
    bursts = []
    try:
        os.sched_setaffinity(0, [sorted(os.sched_getaffinity(0))[thread]])
        barrier.wait(thread)
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and barrier.wait(thread):
            bursts.append(_timed(loop))
            if case == PRODUCERS:
                barrier.wait(thread)
                loops.pop(BURST)
    finally:
        barrier.is_closed = True
    return bursts


def _costs(case: str, loops: Loops, seconds: float) -> list[float]:
    """The nanoseconds per event of each undisturbed burst."""
    barrier = SpinBarrier()
    with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
        pushing = first.submit(_bursts, 0, case, loops, barrier, seconds)
        beside = second.submit(_bursts, 1, case, loops, barrier, seconds)
    events = 2 * len(BURST) if case == PRODUCERS else len(BURST)
    return [
        (one.cpu_ns + other.cpu_ns) / events
        for one, other in zip(pushing.result(), beside.result(), strict=True)
        if max(abs(one.start_ns - other.start_ns), one.lost_ns, other.lost_ns) < TOLERANCE_NS
    ]


def _add_case(table: Table, case: str, turns: int, seconds: float) -> None:
    subjects = {
        "EventBuffer": _loops(EventBuffer(CAPACITY), "queue.push(None)", "queue.pop()", "len(queue)"),
        "SimpleQueue": _loops(SimpleQueue(), "queue.put((time.time_ns(), None))", "queue.get()", "queue.qsize()"),
    }
    for loops in subjects.values():
        # A buffer gets its final reference counting only after it has accepted as many events as its capacity.
        loops.push(range(CAPACITY))
        loops.pop(range(CAPACITY))
        if case == BACKLOG:
            loops.push(BURST)
    costs: dict[str, list[float]] = {name: [] for name in subjects}
    for _ in range(turns):
        for name, loops in subjects.items():
            costs[name] += _costs(case, loops, seconds)
    for name, found in costs.items():
        if len(found) < MIN_BURSTS:
            raise HarnessError(
                f"only {len(found)} bursts were undisturbed, but {MIN_BURSTS} are needed: use an idle machine"
            )
        table.add(f"{case}: {name}", median(found), "ns")
        table.add("  undisturbed bursts", len(found))
    table.add(f"{case}: relative", median(costs["EventBuffer"]) / median(costs["SimpleQueue"]), most=LIMITS[case])


def measure(turns: int, seconds: float) -> Table:
    """Measure all cases. In each turn, the buffer and the queue run for ``seconds`` each."""
    has_gil = sys.version_info < (3, 13) or sys._is_gil_enabled()
    if has_gil or sys.platform != "linux" or len(os.sched_getaffinity(0)) < 2:
        raise HarnessError("the threads cannot run in parallel: use free-threaded Python on Linux, with two cores")
    table = Table("buffer_threads", "an event buffer between two cores", {"turns": turns, "seconds": seconds})
    gc.disable()  # Otherwise each timed loop would enable the collector again while the other thread is still timed.
    try:
        for case in LIMITS:
            _add_case(table, case, turns, seconds)
    finally:
        gc.enable()
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return run("buffer_threads", __doc__, measure, arguments, turns=8, seconds=0.2)
