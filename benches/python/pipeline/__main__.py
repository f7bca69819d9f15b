"""The CPU time and memory of the whole pipeline on both backends, beside the standard library.

Producers in one process stamp events, without serialisation. A collector merges the events, and calculates a count and a p95 for
20 keys. The baseline uses ``SimpleQueue``, which is unbounded, or ``asyncio.Queue``. flocktime and the baseline run in turns,
and a ratio is the median of the ratios within each turn. ``--parts`` selects from these measurements:

- ``full``: Three producers at full speed, with windows of 50 ms. The garbage collector runs for the whole pipeline, but not for
  single stages. The whole therefore takes somewhat longer than the sum of its stages, and the table contains that ratio. If the
  slowest turn takes much longer than the fastest, the machine's speed changed: repeat the run before you publish its times.
- ``live``: One producer thread at full speed and at 2,000 events per second, with windows of 1 s, with and without ``linger``.
  The plain baseline has no threads and no timeout, so an idle feed stalls it. A second baseline waits for an idle feed only for
  ``max_wait``, as ``in_order`` does. The limits are relative to the plain baseline.
- ``idle``: An idle merge of 1,000 event buffers.
- ``save``: ``save()`` with up to 100,000 open windows.
- ``memory``: The peak memory with three producers.

A wrong result ends the benchmark with exit code 2.

Takes 4 min. Needs Linux.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from itertools import product
from operator import truediv
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from benches.common.command import chosen, run
from benches.python.pipeline.checkpoints import QUERIES, STEPS
from benches.python.pipeline.job import PRODUCERS
from benches.python.pipeline.live import LINGER_S
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

ROOT = Path(__file__).parents[3]
PARTS = ["full", "live", "idle", "save", "memory"]
BACKENDS = ("compiled", "pure")
BASELINES = {"threads": "SimpleQueue", "asyncio": "asyncio.Queue"}
LIVE_RATE, IDLE_BUFFERS = 2000, 1000
#: The most memory with ten times the events, relative to the shorter run.
MEMORY_LIMIT = 1.1
#: A turn with three producers is so short that one slow second of the machine could decide a median of few turns.
CPU_TURNS_FACTOR = 5


class Case(NamedTuple):
    """A measurement with one producer thread."""

    backend: str
    feeds: int
    kind: str
    #: Events per second, or ``None`` for full speed.
    rate: int | None
    #: The most CPU time with linger, relative to the baseline.
    limit: float | None = None


CASES = [
    Case("compiled", 3, "buffers", None, limit=3.2),
    Case("compiled", 3, "buffers", LIVE_RATE, limit=1.0),
    Case("compiled", 30, "buffers", LIVE_RATE, limit=3.0),
    Case("compiled", 3, "iterables", LIVE_RATE, limit=3.2),
    Case("compiled", 30, "iterables", LIVE_RATE, limit=4.2),
    Case("compiled", 3, "buffers with asyncio", LIVE_RATE, limit=0.8),
    Case("pure", 3, "buffers", None),
    Case("pure", 3, "buffers", LIVE_RATE),
    Case("pure", 3, "buffers with asyncio", LIVE_RATE),
]


def _in_worker(backend: str, task: str, **arguments: Any) -> Any:
    environment = {name: value for name, value in os.environ.items() if name != "FLOCKTIME_PURE"}
    if backend == "pure":
        environment["FLOCKTIME_PURE"] = "1"
    command = [sys.executable, "-m", "benches.python.pipeline.worker", json.dumps([backend, task, arguments])]
    done = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        raise HarnessError(f"measuring {task} on the {backend} backend failed with exit code {done.returncode}")
    return json.loads(done.stdout)


def _add_cpu(table: Table, events: int, turns: int, seed: int) -> None:
    compiled = _in_worker("compiled", "cpu", events=events, turns=turns, seed=seed)
    pure = _in_worker("pure", "cpu", events=events, turns=turns, seed=seed)
    for stage in compiled[0][0]:
        table.add(f"3 producers, {stage}: compiled", median(ours[stage] for ours, _ in compiled), "us")
        table.add(f"3 producers, {stage}: pure", median(ours[stage] for ours, _ in pure), "us")
        table.add(f"3 producers, {stage}: standard library", median(theirs[stage] for _, theirs in compiled), "us")
    for backend, costs in (("compiled", compiled), ("pure", pure)):
        stages = [sum(cost for name, cost in ours.items() if not name.startswith("whole")) for ours, _ in costs]
        for mode, baseline in BASELINES.items():
            ratio = median(ours[f"whole, {mode}"] / theirs[f"whole, {mode}"] for ours, theirs in costs)
            table.add(f"3 producers, {backend} with {mode}, relative to {baseline}", ratio)
            whole = [ours[f"whole, {mode}"] for ours, _ in costs]
            table.add("  relative to the sum of its stages", median(map(truediv, whole, stages)))
            table.add("  slowest turn, relative to the fastest", max(whole) / min(whole))


def _add_case(table: Table, case: Case, events: int, turns: int, seed: int) -> None:
    speed = "full speed"
    if case.rate:
        speed = f"{case.rate:,}/s"
        events = min(events, case.rate)  # A run takes at most one second.
    costs = _in_worker(
        case.backend, "live", kind=case.kind, feeds=case.feeds, rate=case.rate, events=events, turns=turns, seed=seed
    )
    baseline = median(turn["plain"] for turn in costs)
    table.add(f"1 producer, {speed}, {case.feeds} {case.kind}, {case.backend}: the plain baseline", baseline, "us")
    table.add("  the baseline with a timeout", median(turn["with a timeout"] for turn in costs), "us")
    for subject, limit in (("without linger", None), ("with linger", case.limit)):
        table.add(f"  {subject}", median(turn[subject] for turn in costs), "us")
        table.add("    relative", median(turn[subject] / turn["plain"] for turn in costs), most=limit)


def _add_idle(table: Table, backend: str, seconds: float) -> None:
    percent = _in_worker(backend, "idle", feeds=IDLE_BUFFERS, seconds=seconds)
    table.add(f"idle merge of {IDLE_BUFFERS:,} buffers, share of a core: {backend}", percent, "%")


def _add_save(table: Table, windows: int, turns: int) -> None:
    for query in QUERIES:
        cost = _in_worker("compiled", "save", query=query, windows=windows, turns=turns)
        table.add(f"save() of {windows:,} windows, {query}: compiled", cost, "ms")


def _add_memory(table: Table, backend: str, mode: str, events: int, seed: int) -> None:
    short, long = (
        _in_worker(backend, "peak_mib", mode=mode, events=count, seed=seed) for count in (events, 10 * events)
    )
    table.add(f"peak memory, {mode}: {backend}", short, "MiB")
    table.add("  with ten times the events, relative", long / short, most=MEMORY_LIMIT)


def measure(parts: str, events: int, turns: int, seed: int) -> Table:
    """Measure the parts, whose names are separated by commas."""
    names = chosen("part", parts, PARTS)
    if events < PRODUCERS or turns < 1:
        raise ValueError(f"--events must be at least {PRODUCERS} and --turns at least 1, not {events} and {turns}")
    table = Table("pipeline", "clock, buffer, order and windows", {"events": events, "turns": turns, "seed": seed})
    if "full" in names:
        _add_cpu(table, events, CPU_TURNS_FACTOR * turns, seed)
    if "live" in names:
        for case in CASES:
            _add_case(table, case, events, turns, seed)
    if "idle" in names:
        for backend in BACKENDS:
            _add_idle(table, backend, seconds=2)
    if "save" in names:
        for windows in (1000, 10_000, 100_000):
            _add_save(table, windows, turns)
    if "memory" in names:
        for backend, mode in product(BACKENDS, BASELINES):
            _add_memory(table, backend, mode, events, seed)
    table.remarks += [
        f"us: CPU time per event in all threads. Figures at {LIVE_RATE:,}/s exclude the producer's thread.",
        f"Three producers run {CPU_TURNS_FACTOR * turns} turns at full speed without linger.",
        f"'With linger' means linger={LINGER_S}.",
        f"save(): CPU time with {len(STEPS)} events per window. Memory is measured in new interpreters.",
    ]
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return run("pipeline", __doc__, measure, arguments, parts=",".join(PARTS), events=90_000, turns=3, seed=1)
