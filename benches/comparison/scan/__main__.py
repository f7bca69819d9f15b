"""The CPU time of ``Stream.scan``, relative to Bytewax's ``stateful_map``, and how a scan's memory grows with its keys.

Both engines keep a state for each key, and return an output for each event. flocktime also sorts the events by their time, and
undoes a step that fails. Bytewax does neither, so it receives the events already sorted.

Takes 3 min. Needs Bytewax, as in benches/comparison/README.md.
"""

from __future__ import annotations

import gc
import sys
import tracemalloc
from collections.abc import Sequence
from operator import itemgetter
from random import Random
from statistics import median
from typing import Any

from benches.common import command
from benches.comparison import bytewax_process
from benches.comparison.bytewax_process import BytewaxProcess
from benches.comparison.scan.workload import JOBS, SMALL_STATES, Event, score
from benches.comparison.stream.workload import DELAY_MS
from benches.comparison.timing import timed
from tests.campaigns.common.figures import Table

import flocktime.stream as fs

KEYS = (10, 100_000)
#: The number of keys whose states are large sets.
PAGES = 10
START_MS = 1_800_000_000_000
STREAM = fs.Stream(time="at", arrival="received", unit="ms", max_delay=DELAY_MS / 1000)


def main(arguments: Sequence[str] | None = None) -> int:
    """Compare both engines. Returns the exit code."""
    return command.run("comparison.scan", __doc__, measure, arguments, events=300_000, ids=10_000, turns=5, seed=1)


def measure(events: int, ids: int, turns: int, seed: int) -> Table:
    table = Table("scan", "state for each key", {"events": events, "ids": ids, "turns": turns, "seed": seed})
    with bytewax_process.started() as bytewax:
        for keys in KEYS:
            log = make_events(events, keys, seed)
            for job in SMALL_STATES:
                ours, ratio = compare(bytewax, job, log, turns)
                table.add(f"{job}, {keys} keys", ours / events * 1e6, "us")
                table.add("  relative to Bytewax", ratio, "x", most=1.5)
        visits = make_visits(ids)
        ours, ratio = compare(bytewax, "set of ids", visits, turns)
        table.add(f"set of ids, {PAGES} keys", ours / len(visits) * 1e6, "us")
        table.add("  relative to Bytewax", ratio, "x", most=5)
    few, many = footprint(10_000), footprint(100_000)
    for name, small, large in zip(("memory", "saved state"), few, many, strict=True):
        table.add(f"{name} per key", large / 100_000, "B")
        table.add("  with ten times the keys", large / small, "x")
    return table


def make_events(count: int, keys: int, seed: int) -> list[Event]:
    """Return the events in the order of their arrival, one each millisecond."""
    random = Random(seed)
    return [
        {
            "at": now - random.randrange(DELAY_MS),
            "received": now,
            "key": f"key-{random.randrange(keys)}",
            "cents": random.randrange(1, 10_000),
        }
        for now in range(START_MS, START_MS + count)
    ]


def make_visits(ids: int) -> list[Event]:
    """Return a new visitor for each key in each second, so that each event has a window of its own."""
    return [
        {"at": now, "received": now, "key": f"page-{page}", "visitor": f"visitor-{number}"}
        for number, now in enumerate(range(START_MS, START_MS + 1000 * ids, 1000))
        for page in range(PAGES)
    ]


def compare(bytewax: BytewaxProcess, job: str, events: list[Event], turns: int) -> tuple[float, float]:
    """Return flocktime's CPU time in seconds, and its ratio to Bytewax's. Both must get the same outputs."""
    in_order = sorted(events, key=itemgetter("at"))
    times, ratios = [], []
    for _ in range(turns):
        ours, ours_s = timed(with_flocktime, job, events)
        theirs, theirs_s = bytewax.timed("benches.comparison.scan.on_bytewax:run", job, in_order)
        if sorted(ours) != sorted(theirs):
            raise RuntimeError(f"the outputs of {job} differ")
        del ours, theirs  # Otherwise flocktime's next turn would pay for them in each garbage collection.
        times.append(ours_s)
        ratios.append(ours_s / theirs_s)
    return median(times), median(ratios)


def with_flocktime(job: str, events: list[Event]) -> list[Any]:
    query = STREAM.scan(JOBS[job], by="key", expire=86_400)
    return [(pane.key, output) for pane in query.run(events) for output in pane.value["outputs"]]


def footprint(keys: int) -> tuple[int, int]:
    """Return the bytes of memory, and the bytes of the saved state, after one event for each key."""
    tracemalloc.start()
    run = STREAM.scan(score, by="key", expire=None).start()
    run.feed({"at": at, "received": at, "key": f"key-{at:06}", "cents": 5} for at in range(keys))
    run.tick(10 * keys)
    gc.collect()
    memory, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return memory, len(run.save())


if __name__ == "__main__":
    sys.exit(main())
