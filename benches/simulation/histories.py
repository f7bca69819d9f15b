"""Flocks and plain clocks on random histories of deploys, partitions, paused machines and wrong OS clocks.

``--first SEED --count 1`` replays one history. ``--containers 1`` puts several members on each host.

Takes 6 min.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from statistics import median

from benches.common import command
from tests.campaigns.common.figures import Table
from tests.flock.simulation.histories import History, run


def measure(count: int, first: int, containers: int) -> Table:
    """Run the histories with the seeds from ``first`` on."""
    histories = [History(seed, containers=bool(containers)) for seed in range(first, first + count)]
    with ProcessPoolExecutor() as pool:
        flocks = list(pool.map(run, histories))
        plain = list(pool.map(partial(run, steer=False), histories))
    table = Table(
        "histories", "fifteen minutes after the last fault", {"count": count, "first": first, "containers": containers}
    )
    for name, results in (("flock", flocks), ("plain clocks", plain)):
        table.add(f"{name}: histories that fail", sum(bool(result.problems) for result in results))
        table.add(f"{name}: messages refused", sum(result.refused for result in results))
        table.add(f"{name}: histories with a clock over 1 s off", sum(result.max_error_s > 1 for result in results))
        table.add(
            f"{name}: mean distance from true time, median", 1e3 * median(each.mean_error_s for each in results), "ms"
        )
    worse = [
        (history, flock.problems)
        for history, flock, control in zip(histories, flocks, plain, strict=True)
        if flock.problems and not control.problems
    ]
    table.add("only the flock fails", len(worse))
    table.add("among them, in routine operation", sum(history.is_routine for history, _ in worse), most=0)
    table.add("splits", sum("split" in result.problems for result in flocks), most=0)
    table.add("timestamps go back", sum("backward" in result.problems for result in flocks), most=0)
    table.remarks += [
        f"seed {history.seed}, {history.nodes} members, {' + '.join(history.events)}: {', '.join(sorted(problems))}"
        for history, problems in worse
    ]
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print."""
    return command.run("simulation.histories", __doc__, measure, arguments, count=1000, first=1, containers=0)
