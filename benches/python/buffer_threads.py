"""The CPU time of a buffer or clock between two cores, beside ``queue.SimpleQueue`` and ``time.time_ns()``.

Each of two threads has its own core, and runs short bursts of calls. The buffer and the queue take turns. A burst counts only if
both threads began together and neither was preempted, because a thread that runs alone would hide the cost of contention.
A figure is the median CPU time of both threads per event. With two producers, it excludes removing the events.

Two threads also call ``now()`` on one clock, beside ``time.time_ns()``. They reach a clock, a buffer or a queue through a local
variable, except in the cases that name a global variable. In the cases *with work*, a little arithmetic follows each call, and
its time is part of both figures.

Takes 40 s. Needs Linux, two idle cores and free-threaded Python.
"""

from __future__ import annotations

import gc
import os
import sys
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from operator import length_hint
from queue import SimpleQueue
from statistics import median
from timeit import Timer
from typing import NamedTuple

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.common.timing import Loop, clock_ns, loop_of

from flocktime import Clock, EventBuffer

CAPACITY = 10_000
BURST = range(500)
#: A burst is discarded if its threads start this far apart, or if a thread loses its core for this long.
TOLERANCE_NS = 20_000
#: The fewest undisturbed bursts from which a figure is calculated.
MIN_BURSTS = 20
FLOCKTIME, STDLIB = "flocktime", "standard library"
BACKLOG = "one producer, one consumer with a backlog"
POLLING = "one producer, one polling consumer"
PRODUCERS = "two producers"
GLOBAL_BACKLOG = f"{BACKLOG}, global variable"
GLOBAL_PRODUCERS = f"{PRODUCERS}, global variable"
NOW = "two threads on one clock"
GLOBAL_NOW = f"{NOW}, global variable"
#: What a thread does between two calls in the cases with work. It uses only small integers, which are immortal, because the
#: threads would contend for the reference count of any other constant.
WORK = "number = 5" + "; number = number * 3 % 7" * 10
#: The most CPU time, relative to the standard library.
LIMITS = {
    BACKLOG: 1.0,
    GLOBAL_BACKLOG: None,
    POLLING: 0.6,
    PRODUCERS: None,
    GLOBAL_PRODUCERS: None,
    f"{PRODUCERS}, with work": None,
    f"{PRODUCERS}, with work, global variable": None,
    NOW: None,
    GLOBAL_NOW: None,
    f"{NOW}, with work": None,
    f"{NOW}, with work, global variable": None,
}
#: The statements of flocktime and of the standard library, which push, pop, and poll until an event arrives.
OURS = {
    "push": "shared.push(None)",
    "pop": "shared.pop()",
    "poll": "while not len(shared): pass\nshared.pop()",
}
THEIRS = {
    "push": "shared.put((time.time_ns(), None))",
    "pop": "shared.get()",
    "poll": "while not shared.qsize(): pass\nshared.get()",
}


class Loops(NamedTuple):
    """What the two threads do with one shared object."""

    first: Loop
    second: Loop
    #: Removes the events that both threads have pushed in a burst.
    clean_up: Loop | None = None
    #: Whether an event passes through both threads, and so counts only once.
    hands_over: bool = False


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


def _loop(statement: str, shared: object, case: str) -> Loop:
    if "with work" in case:
        statement = f"{statement}\n{WORK}"
    if not case.endswith("global variable"):
        return loop_of(statement, shared=shared, time=time)
    timer = Timer(statement, "import time", timer=clock_ns, globals={"shared": shared})
    return lambda steps: int(timer.timeit(length_hint(steps)))


def _of_queue(case: str, queue: object, statements: Mapping[str, str]) -> Loops:
    push, pop, poll = (_loop(statements[name], queue, case) for name in ("push", "pop", "poll"))
    if case.startswith(PRODUCERS):
        return Loops(push, push, clean_up=pop)
    if case == POLLING:
        return Loops(push, poll, hands_over=True)
    push(BURST)  # the backlog
    return Loops(push, pop, hands_over=True)


def _subjects(case: str) -> dict[str, Loops]:
    if case.startswith(NOW):
        ours, theirs = _loop("shared.now()", Clock(), case), _loop("shared.time_ns()", time, case)
        return {FLOCKTIME: Loops(ours, ours), STDLIB: Loops(theirs, theirs)}
    return {FLOCKTIME: _of_queue(case, EventBuffer(CAPACITY), OURS), STDLIB: _of_queue(case, SimpleQueue(), THEIRS)}


def _timed(loop: Loop) -> Burst:
    start_ns = time.perf_counter_ns()
    cpu_ns = loop(BURST)
    return Burst(start_ns, cpu_ns, time.perf_counter_ns() - start_ns - cpu_ns)


def _bursts(thread: int, loops: Loops, barrier: SpinBarrier, seconds: float) -> list[Burst]:
    """Run bursts for ``seconds`` after both threads have started."""
    loop = loops.first if thread == 0 else loops.second
    bursts = []
    try:
        os.sched_setaffinity(0, [sorted(os.sched_getaffinity(0))[thread]])
        barrier.wait(thread)
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and barrier.wait(thread):
            bursts.append(_timed(loop))
            if loops.clean_up is not None:
                barrier.wait(thread)
                loops.clean_up(BURST)
    finally:
        barrier.is_closed = True
    return bursts


def _costs(loops: Loops, seconds: float) -> list[float]:
    """The nanoseconds per event of each undisturbed burst."""
    barrier = SpinBarrier()
    with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
        pushing = first.submit(_bursts, 0, loops, barrier, seconds)
        beside = second.submit(_bursts, 1, loops, barrier, seconds)
    events = len(BURST) if loops.hands_over else 2 * len(BURST)
    return [
        (one.cpu_ns + other.cpu_ns) / events
        for one, other in zip(pushing.result(), beside.result(), strict=True)
        if max(abs(one.start_ns - other.start_ns), one.lost_ns, other.lost_ns) < TOLERANCE_NS
    ]


def _add_case(table: Table, case: str, turns: int, seconds: float) -> None:
    subjects = _subjects(case)
    costs: dict[str, list[float]] = {name: [] for name in subjects}
    for _ in range(turns):
        for name, loops in subjects.items():
            costs[name] += _costs(loops, seconds)
    for name, found in costs.items():
        if len(found) < MIN_BURSTS:
            raise HarnessError(
                f"only {len(found)} bursts were undisturbed, but {MIN_BURSTS} are needed: use an idle machine"
            )
        table.add(f"{case}: {name}", median(found), "ns")
        table.add("  undisturbed bursts", len(found))
    table.add(f"{case}: relative", median(costs[FLOCKTIME]) / median(costs[STDLIB]), most=LIMITS[case])


def measure(turns: int, seconds: float) -> Table:
    """Measure all cases. In each turn, the buffer and the queue run for ``seconds`` each."""
    if sys._is_gil_enabled() or sys.platform != "linux" or len(os.sched_getaffinity(0)) < 2:
        raise HarnessError("the threads cannot run in parallel: use free-threaded Python on Linux, with two cores")
    table = Table("buffer_threads", "a buffer or a clock between two cores", {"turns": turns, "seconds": seconds})
    gc.disable()  # Otherwise each timed loop would enable the collector again while the other thread is still timed.
    try:
        for case in LIMITS:
            _add_case(table, case, turns, seconds)
        work = loop_of(WORK)
        table.add("the work alone", median(work(BURST) for _ in range(MIN_BURSTS)) / len(BURST), "ns")
    finally:
        gc.enable()
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return run("buffer_threads", __doc__, measure, arguments, turns=8, seconds=0.2)
