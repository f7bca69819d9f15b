"""The CPU time of ``Stream.scan``, relative to Bytewax's ``stateful_map``, and how a scan's memory grows with its keys.

Both engines keep a state for each key, and return an output for each event. flocktime also sorts the events by their time, and
undoes a step that fails. Bytewax does neither, so it receives the events already sorted.

Takes 1 min. Needs Bytewax, as in benches/comparison/README.md.
"""

from __future__ import annotations

import gc
import sys
import tracemalloc
from collections.abc import Callable, Sequence
from operator import itemgetter
from random import Random
from statistics import median
from time import process_time
from typing import Any, NamedTuple

from benches.common import command
from benches.comparison.stream.contestants import DELAY_MS, EPOCH
from tests.campaigns.common.figures import Table

import flocktime.stream as fs

Event = dict[str, Any]
KEYS = (10, 100_000)
STREAM = fs.Stream(time="at", arrival="received", unit="ms", max_delay=DELAY_MS / 1000)


def add(total: int | None, event: Event) -> tuple[int, int]:
    total = (total or 0) + event["cents"]
    return total, total


def score(recent: list[int] | None, event: Event) -> tuple[list[int], float]:
    """Return an amount relative to the mean of the key's last ten amounts."""
    recent = recent or []
    recent.append(event["cents"])
    del recent[:-10]
    return recent, event["cents"] * len(recent) / sum(recent)


class Job(NamedTuple):
    name: str
    step: Callable[[Any, Event], tuple[Any, Any]]


JOBS = (Job("running total", add), Job("last ten values", score))


def main(arguments: Sequence[str] | None = None) -> int:
    """Compare both engines. Returns the exit code."""
    return command.run("comparison.scan", __doc__, measure, arguments, events=300_000, turns=5, seed=1)


def measure(events: int, turns: int, seed: int) -> Table:
    table = Table("scan", "state for each key", {"events": events, "turns": turns, "seed": seed})
    for keys in KEYS:
        log = make_events(events, keys, seed)
        for job in JOBS:
            ours, ratio = compare(job, log, turns)
            table.add(f"{job.name}, {keys} keys", ours / events * 1e6, "us")
            table.add("  relative to Bytewax", ratio, "x", most=1.5)
    few, many = footprint(10_000), footprint(100_000)
    for name, small, large in zip(("memory", "saved state"), few, many, strict=True):
        table.add(f"{name} per key", large / 100_000, "B")
        table.add("  with ten times the keys", large / small, "x")
    return table


def make_events(count: int, keys: int, seed: int) -> list[Event]:
    """Return the events in the order of their arrival, one each millisecond."""
    random = Random(seed)
    start = 1_800_000_000_000
    return [
        {
            "at": now - random.randrange(DELAY_MS),
            "received": now,
            "key": f"key-{random.randrange(keys)}",
            "cents": random.randrange(1, 10_000),
        }
        for now in range(start, start + count)
    ]


def compare(job: Job, events: list[Event], turns: int) -> tuple[float, float]:
    """Return flocktime's CPU time in seconds, and its ratio to Bytewax's. Both must get the same outputs."""
    in_order = [event.copy() for event in sorted(events, key=itemgetter("at"))]
    times, ratios = [], []
    for _ in range(turns):
        ours_s, ours = timed(with_flocktime, job, events)
        theirs_s, theirs = timed(with_bytewax, job, in_order)
        if ours != theirs:
            raise RuntimeError(f"the outputs of {job.name} differ")
        times.append(ours_s)
        ratios.append(ours_s / theirs_s)
    return median(times), median(ratios)


def timed(run: Callable[[Job, list[Event]], list[Any]], job: Job, events: list[Event]) -> tuple[float, int]:
    """Return the CPU time of a run in seconds, and a checksum of its outputs."""
    gc.collect()
    start = process_time()
    outputs = run(job, events)
    taken = process_time() - start
    return taken, hash(tuple(sorted(outputs)))


def with_flocktime(job: Job, events: list[Event]) -> list[Any]:
    query = STREAM.scan(job.step, by="key", expire=86_400)
    return [(pane.key, output) for pane in query.run(events) for output in pane.value["outputs"]]


def with_bytewax(job: Job, events: list[Event]) -> list[Any]:
    import bytewax.operators as op
    from bytewax.dataflow import Dataflow
    from bytewax.testing import TestingSink, TestingSource, run_main

    flow = Dataflow("scan")
    keyed = op.key_on("key", op.input("events", flow, TestingSource(events, batch_size=1000)), itemgetter("key"))
    outputs: list[Any] = []
    op.output("outputs", op.stateful_map("state", keyed, job.step), TestingSink(outputs))
    run_main(flow, epoch_interval=EPOCH)
    return outputs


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
