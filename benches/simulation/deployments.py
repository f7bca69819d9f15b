"""How much further from true time a flock is than plain clocks, in random deployments on right OS clocks.

``--first SEED --count 1`` replays one history, and prints its scenario. ``--nodes 0`` chooses two to six members.
``--view`` is the number of peers that each member polls.

Takes 2 min.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from statistics import median

from benches.common import command
from tests.campaigns.common.figures import Table
from tests.flock.simulation.deployments import BOUND_MS, UNUSUAL_SHARE, USUAL_MS, Deployment


def measure(count: int, first: int, nodes: int, view: int) -> Table:
    """Run the histories with the seeds from ``first`` on."""
    histories = [Deployment(seed, nodes, view) for seed in range(first, first + count)]
    with ProcessPoolExecutor() as pool:
        excesses = list(pool.map(Deployment.excess_ms, histories))
    unusual = {seed: excess for seed, excess in enumerate(excesses, first) if excess > USUAL_MS}
    settings = {"count": count, "first": first, "nodes": nodes, "view": view}
    table = Table("deployments", "the worst timestamp's excess over plain clocks", settings)
    table.add("median", median(excesses), "ms")
    table.add("largest", max(excesses), "ms", most=BOUND_MS)
    table.add(f"histories over {USUAL_MS:g} ms", len(unusual), most=UNUSUAL_SHARE * count)
    table.remarks += [f"seed {seed}: {excess:.1f} ms" for seed, excess in unusual.items()]
    if count == 1:
        table.remarks.append(json.dumps(histories[0].scenario()))
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print."""
    return command.run("simulation.deployments", __doc__, measure, arguments, count=500, first=0, nodes=0, view=16)
