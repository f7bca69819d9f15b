"""An as-of join of orders and prices under clock skew, beside Bytewax and Quix Streams.

The engines run alternately on the same events. The benchmark counts the orders that get an outdated price, and measures the CPU
time and the memory of the recipes in docs/guide/joins.md.

Takes 5 min. Needs root, Java 25, KAFKA_JARS and the engines in benches/comparison/README.md.
"""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from benches.common import command
from benches.comparison import bytewax_process
from benches.comparison.pins import check_engines
from benches.comparison.shop import memory
from benches.comparison.shop.workload import SECOND_US, Shop, count_outdated, of_kind
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benches.comparison.shop.trials import Trial
    from benches.comparison.shop.workload import Event

PARTS = ["process", "kafka", "memory"]
#: The highest acceptable CPU time of the in-process lookup, relative to Bytewax with the same timestamps.
CPU_LIMIT = 0.5
#: The highest acceptable growth of the peak memory with ten times the events.
MEMORY_LIMIT = 1.1


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure the joins and print their table. Returns the exit code."""
    return command.run(
        "comparison.shop", __doc__, measure, arguments, parts=",".join(PARTS), seconds=30, turns=3, seed=1
    )


def measure(parts: str, seconds: int, turns: int, seed: int) -> Table:
    """Measure the parts, whose names are separated by commas."""
    names = command.chosen("part", parts, PARTS)
    if seconds < 1 or turns < 1:
        raise ValueError(f"--seconds and --turns must be at least 1, not {seconds} and {turns}")
    _check_environment(names)
    # A whole minute gives each run the same windows, and Kafka rejects messages from the future.
    start_s = int(time.time() - seconds - 600) // 60 * 60
    events = Shop(start_s * SECOND_US, seed).run(seconds)
    settings = {"events": len(events), "orders": len(of_kind(events, "order")), "turns": turns, "seed": seed}
    table = Table("shop", "Orders joined with prices, while one clock is 0.4 s behind", settings)
    table.add("orders", settings["orders"])
    if "process" in names:
        _compare_in_process(table, events, turns)
    if "kafka" in names:
        _compare_on_kafka(table, events, turns)
    if "memory" in names:
        _add_memory(table)
    return table


def _check_environment(parts: list[str]) -> None:
    if "kafka" in parts and not os.environ.get("KAFKA_JARS"):
        raise HarnessError("KAFKA_JARS is not set: run ./check kafka, and set it to .check/kafka")
    if "process" in parts or "kafka" in parts:
        check_engines()


def _compare_in_process(table: Table, events: list[Event], turns: int) -> None:
    from tests.campaigns.flock.namespaces import own_loopback

    with own_loopback(), bytewax_process.started() as bytewax:
        from benches.comparison.shop import trials  # --help must work without the peers.

        exact = {trials.LOOKUP, trials.EXACT_BYTEWAX}
        costs = _take_turns(table, events, trials.in_process(events, bytewax), turns, exact)
    ratios = [our / their for our, their in zip(costs[trials.LOOKUP], costs[trials.EXACT_BYTEWAX], strict=True)]
    table.add("CPU time, relative to Bytewax with the same timestamps", median(ratios), "x", most=CPU_LIMIT)
    table.remarks.append(f"The ratio to Bytewax ranges from {min(ratios):.2f} to {max(ratios):.2f}")


def _compare_on_kafka(table: Table, events: list[Event], turns: int) -> None:
    from tests.campaigns.flock.namespaces import own_loopback
    from tests.kafka.broker import started

    with (
        own_loopback(),
        TemporaryDirectory() as folder,
        started(Path(folder), os.environ["KAFKA_JARS"], session_s=60) as broker,
    ):
        from benches.comparison.shop import trials

        _take_turns(table, events, trials.on_kafka(events, broker), turns, {trials.TABLES})


def _take_turns(
    table: Table, events: list[Event], trials: dict[str, Trial], turns: int, exact: set[str]
) -> dict[str, list[float]]:
    """Add the figures of the trials to the table, and return their CPU time per event in each turn.

    Raises:
        RuntimeError: The result of a trial in ``exact`` differs from DuckDB's.
    """
    from benches.comparison.shop import on_duckdb

    expected = on_duckdb.join(events)
    costs: dict[str, list[float]] = {name: [] for name in trials}
    outdated: dict[str, list[int]] = {name: [] for name in trials}
    names = list(trials)
    for turn in range(1, turns + 1):
        for name in names:
            found, seconds = trials[name]()
            if name in exact and found != expected:
                raise RuntimeError(f"the result of {name!r} differs from DuckDB's")
            costs[name].append(seconds / len(events) * 1e6)
            outdated[name].append(count_outdated(events, found))
            print(f"turn {turn}: {name}: {outdated[name][-1]} outdated, {costs[name][-1]:.1f} us", file=sys.stderr)
        names.reverse()
    for name in trials:
        table.add(f"{name}: outdated prices", median(outdated[name]), most=0 if name in exact else None)
        table.add("  CPU time per event", median(costs[name]), "us")
    return costs


def _add_memory(table: Table) -> None:
    for name, recipe in (("lookup", memory.look_up), ("match", memory.match)):
        short = memory.peak_bytes(recipe, memory.EVENTS)
        long = memory.peak_bytes(recipe, 10 * memory.EVENTS)
        table.add(f"Peak memory of the {name}", short / 2**20, "MiB")
        table.add("  with ten times the events", long / short, "x", most=MEMORY_LIMIT)


if __name__ == "__main__":
    sys.exit(main())
