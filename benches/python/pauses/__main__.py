"""The time of ``now`` and ``update`` in a loop and after a pause, with and without the CPU's counter, beside ``time.time_ns()``.

The clocks are a plain clock, a host page, and a member of a flock of three. A *request* is one ``update`` and three ``now``,
and its baseline is four calls of ``time.time_ns()``. During a pause of 1.1 ms, the thread keeps its core busy, and the cached
reading expires.

The machine without the counter is imitated by a copy of the package that cannot find the kernel's clock source. Each round
starts one process with the counter and one without it, because processes differ in speed. A figure is the median of all blocks
of all rounds.

Takes 45 s. Needs x86-64 Linux with the clock source tsc, and the compiled backend.
"""

from __future__ import annotations

import os
import tempfile
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import ROOT, ChildProcess, HarnessError
from tests.campaigns.common.timing import describe_machine
from tests.without_counter import without_counter

if TYPE_CHECKING:
    from collections.abc import Sequence

#: The most time, relative to ``time.time_ns()``.
LIMITS = {
    "now, host page, in a loop, without the counter": 1.3,
    "now, flock, in a loop, without the counter": 1.1,
    "now, plain clock, after a pause, with the counter": 1.8,
}


def has_counter() -> bool:
    """Whether the installed package uses the CPU's counter on this machine."""
    machine = describe_machine()
    return (machine["backend"], machine["architecture"], machine["clock source"]) == ("compiled", "x86_64", "tsc")


def measure(rounds: int, blocks: int) -> Table:
    """Measure all cases. Each of the ``rounds`` has new processes, which each time ``blocks`` blocks."""
    if not has_counter():
        raise HarnessError(
            "the CPU's counter is not in use: use the compiled backend on x86-64 Linux with the clock source tsc"
        )
    times_ns: dict[str, list[tuple[float, float]]] = defaultdict(list)
    with tempfile.TemporaryDirectory() as folder:
        path = os.pathsep.join([str(without_counter(Path(folder))), str(ROOT)])
        prefixes = {"with the counter": [], "without the counter": ["env", f"PYTHONPATH={path}"]}
        for seed in range(rounds):
            for machine, prefix in prefixes.items():
                with ChildProcess(machine, "benches.python.pauses.worker", [str(blocks), str(seed)], prefix) as worker:
                    for case, pairs in worker.answer().items():
                        times_ns[f"{case}, {machine}"] += pairs
    table = Table("pauses", "calls in a loop and after a pause", {"rounds": rounds, "blocks": blocks})
    for case, pairs in times_ns.items():
        table.add(case, median(ours for ours, _ in pairs), "ns")
        table.add("  relative to time_ns", median(ours / baseline for ours, baseline in pairs), most=LIMITS.get(case))
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return run("pauses", __doc__, measure, arguments, rounds=7, blocks=9)
