"""The speed of ``in_order`` beside ``heapq.merge``, and its mistakes with bad connections.

The speed is that of the same finite lists, in alternating runs.

Takes 2 min.
"""

from __future__ import annotations

import heapq
import random
import sys
from collections import deque
from statistics import median
from time import perf_counter
from typing import TYPE_CHECKING, Any

from benches.common import command
from benches.python.order_world import World, harmed
from tests.campaigns.common.figures import Table, print_table

from flocktime import Clock, Timestamp
from flocktime.order import in_order

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

__all__ = ["simulated", "speed"]

#: Small shares pause the feeds, and a busy consumer looks rarely.
MAX_ITEMS, BUSY_S = (10_000, 100, 25), (0.0, 0.05, 2.5)
SECONDS = 20.0
FEEDS, EVENTS, LEAST_RATIO = 5, 100_000, 0.3


def simulated(*, seed: int, runs: int = 200, seconds: float = SECONDS) -> Table:
    """Count mistakes in runs with silent, slow and reconnected feeds, and with one feed whose clock is an hour ahead."""
    table = Table("simulated", "feeds with bad connections", {"runs": runs, "seed": seed, "seconds": seconds})
    events = late = missing = lost = contradictions = wrongly_late = 0
    for number in range(runs):
        world = World(seed + number, max_items=MAX_ITEMS[number % 3], busy_s=BUSY_S[number // 3 % 3])
        outcome = world.run(seconds)
        events += len(outcome.happened)
        late += sum(each.late for _, each in outcome.released)
        missing += sum(bool(each.missing) for _, each in outcome.released)
        lost += outcome.lost
        contradictions += outcome.contradictions
        wrongly_late += outcome.wrongly_late
    table.add("events", events)
    table.add("late, because they arrived late or twice", late)
    table.add("released without a silent feed", missing)
    table.add("causality contradicted without late, ahead or missing", contradictions, most=0)
    table.add("events lost", lost, most=0)
    table.add("events called late that arrived in time", wrongly_late, most=0)
    table.add("events that a feed an hour ahead makes late or wait",
              sum(harmed(seed + number, seconds) for number in range(runs)), most=0)  # fmt: skip
    return table


def speed(*, seed: int, rounds: int = 21) -> Table:
    """Merge finite lists, alternating with ``heapq.merge``."""
    table = Table("speed", f"{FEEDS} lists, {EVENTS:,} events", {"rounds": rounds, "seed": seed})
    rng, clock = random.Random(seed), Clock()
    lists: list[list[tuple[Timestamp, int]]] = [[] for _ in range(FEEDS)]
    for number in range(EVENTS):
        lists[rng.randrange(FEEDS)].append((clock.now(), number))
    ours, theirs = [], []
    for _ in range(rounds):
        theirs.append(_seconds(heapq.merge, lists))
        ours.append(_seconds(in_order, lists))
    table.add("heapq.merge", median(theirs) / EVENTS * 1e9, "ns")
    table.add("in_order", median(ours) / EVENTS * 1e9, "ns")
    ratios = [a / b for a, b in zip(theirs, ours, strict=True)]
    table.add("throughput of in_order / heapq.merge", median(ratios), least=LEAST_RATIO)
    return table


def _seconds(merge: Callable[..., Iterable[Any]], lists: Sequence[Iterable[Any]]) -> float:
    start = perf_counter()
    deque(merge(*lists), maxlen=0)
    return perf_counter() - start


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    parser = command.parser("order_speed", __doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first run; default %(default)s")
    parser.add_argument("--runs", type=int, default=200, help="simulated runs; default %(default)s")
    options = parser.parse_args(arguments)
    tables = [speed(seed=options.seed), simulated(seed=options.seed, runs=options.runs)]
    for table in tables:
        print_table(table)
    return 1 if options.check and any(table.missed for table in tables) else 0


if __name__ == "__main__":
    sys.exit(main())
