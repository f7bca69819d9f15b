"""How the clock and the event buffer scale with threads, without the interpreter's global lock.

Takes 1 min. Needs a free-threaded Python, such as python3.14t, and two cores.
"""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
import time
from bisect import bisect
from itertools import pairwise, repeat
from statistics import median
from threading import Barrier, Thread
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

from flocktime import Clock, EventBuffer

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["event_ns", "speed"]

CALLS, ROUND_NS = 200, 50_000_000
EVENTS, PROCESSES = 10_000, 5


def speed(*, rounds: int) -> Table:
    """Measure all bars.

    Raises:
        HarnessError: this Python has the lock.
    """
    if not sysconfig.get_config_var("Py_GIL_DISABLED"):
        raise HarnessError("needs a free-threaded Python, such as python3.14t")
    table = Table("threads", "calls in several threads, without the global lock", {"rounds": rounds})
    shared, threads = Clock(), range(2, (os.cpu_count() or 1) + 1)
    groups = {(1, "one clock"): [shared.now], (1, "time_ns"): [time.time_ns]}
    for count in threads:
        groups[count, "own clocks"] = [Clock().now for _ in range(count)]
        groups[count, "one clock"] = [shared.now for _ in range(count)]
    chunks: dict[tuple[int, str], list[int]] = {group: [] for group in groups}
    for _ in range(rounds):
        for group, calls in groups.items():
            chunks[group] += _together(calls)
    ns = {group: median(found) / CALLS if found else float("nan") for group, found in chunks.items()}
    one = ns[1, "one clock"]
    table.add("now(), one thread", one, "ns")
    table.add("  times as long as time.time_ns()", one / ns[1, "time_ns"], most=1.0)
    for kind, least in (("own clocks", 0.95), ("one clock", 0.75)):
        for count in threads:
            table.add(f"{count} threads, {kind}: times as fast", count * one / ns[count, kind], least=least * count)
    pairs = [(_event_ns_of(lock="0"), _event_ns_of(lock="1")) for _ in range(PROCESSES)]
    free, locked = (min(times) for times in zip(*pairs, strict=True))
    table.add("an event from two producers to two consumers", free, "ns")
    table.add("  times as long as with the lock", free / locked, most=0.7)
    table.remarks.append(
        "now(): medians of the moments in which all threads ran; events: the fastest round, on an idle machine"
    )
    return table


def _together(calls: Sequence[Callable[[], object]]) -> list[int]:
    """Repeat each call in a thread of its own. Returns the times of ``CALLS`` calls during which all other threads ran."""
    ready = Barrier(len(calls))
    begun: list[list[int]] = [[] for _ in calls]

    def repeated(call: Callable[[], object], begun: list[int]) -> None:
        ready.wait()
        until = time.perf_counter_ns() + ROUND_NS
        while (now := time.perf_counter_ns()) < until:
            begun.append(now)
            for _ in repeat(None, CALLS):
                call()

    _run([Thread(target=repeated, args=arguments) for arguments in zip(calls, begun, strict=True)])
    return [
        end - start
        for own in begun
        for start, end in pairwise(own)
        if all(bisect(other, end) - bisect(other, start) in (1, 2) for other in begun)
    ]


def _run(threads: Sequence[Thread]) -> None:
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def event_ns(rounds: int = 20) -> float:
    """Return the shortest time of an event that passes a buffer, with two producers and two consumers."""
    buffer = EventBuffer(65_536)

    def produce() -> None:
        for number in range(EVENTS):
            buffer.push(number)

    def consume() -> None:
        for _ in repeat(None, EVENTS):
            buffer.pop()

    def once() -> int:
        start = time.perf_counter_ns()
        _run([Thread(target=work) for work in (produce, consume) * 2])
        return time.perf_counter_ns() - start

    return min(once() for _ in range(rounds)) / (2 * EVENTS)


def _event_ns_of(lock: str) -> float:
    """``event_ns`` in a new process, with or without the lock."""
    command = [sys.executable, "-c", "from benches.python.threads import event_ns; print(event_ns())"]
    environment = {**os.environ, "PYTHON_GIL": lock}
    return float(subprocess.run(command, env=environment, stdout=subprocess.PIPE, check=True).stdout)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("threads", __doc__, speed, arguments, rounds=20)


if __name__ == "__main__":
    sys.exit(main())
