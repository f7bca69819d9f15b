"""Counts the mistakes of ``in_order`` in many simulated worlds."""

from __future__ import annotations

from tests.campaigns.common.figures import Table
from tests.order.order_world import World, harmed

__all__ = ["simulated"]

#: Small shares pause the feeds, and a busy consumer looks rarely.
MAX_ITEMS, BUSY_S = (10_000, 100, 25), (0.0, 0.05, 2.5)
SECONDS = 20.0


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
