"""A whole job from Kafka into PostgreSQL, beside a hand-written loop, Pathway, Bytewax and Quix Streams.

The engines read the same topic in turns, and must store the same rows. The limits apply to the median ratio of CPU times, for
the collector and PostgreSQL together. In the live shapes, flocktime and Pathway keep up with a producer instead. In the shapes
of running totals, flocktime, Bytewax and Quix Streams keep a durable state for each key.

Takes 20 min. Needs root, PostgreSQL, Java 25, KAFKA_JARS and the engines in benches/comparison/README.md.
"""

from __future__ import annotations

import os
import sys
from statistics import median
from typing import TYPE_CHECKING

from benches.common import command
from benches.comparison.kafka_to_postgres.workload import LIVE_PARTITIONS, SHAPES, TOTAL_SHAPES
from benches.comparison.pins import check_bytewax, check_engines
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benches.comparison.kafka_to_postgres.servers import Servers
    from benches.comparison.kafka_to_postgres.trials import Backlog, Cost

PEERS = ["pathway", "bytewax", "quix"]
ENGINES = ["loop", "flocktime", *PEERS]
#: These engines take the longest, and no limit of the windows depends on them. They run only in the smaller shapes' first turn.
SLOW_ENGINES = {"bytewax", "quix"}
LIVE_ENGINES = ["flocktime", "pathway"]
TOTAL_ENGINES = ["flocktime", "bytewax", "quix"]
ALL_SHAPES = [*SHAPES, *LIVE_PARTITIONS, *TOTAL_SHAPES]
SMALLER_SHAPES = {"usual", "tenfold"}
#: The highest acceptable CPU time of flocktime, by shape and by the engine that it is compared with.
LIMITS = {
    ("usual", "loop"): 1.53,
    ("usual", "pathway"): 0.66,
    ("tenfold", "loop"): 3.1,
    ("tenfold", "pathway"): 0.9,
    ("keys", "pathway"): 1.05,
    ("partitions", "pathway"): 1.25,
    ("totals", "bytewax"): 1,
    ("totals", "quix"): 1,
    ("many_totals", "bytewax"): 1,
    ("many_totals", "quix"): 1,
}


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure the engines and print their table. Returns the exit code."""
    defaults = {
        "engines": ",".join(ENGINES),
        "shapes": ",".join(ALL_SHAPES),
        "messages": 100_000,
        "turns": 3,
        "restarts": 1,
        "seconds": 15,
    }
    return command.run("comparison.kafka_to_postgres", __doc__, measure, arguments, **defaults)


def measure(*, engines: str, shapes: str, messages: int, turns: int, restarts: int, seconds: int) -> Table:
    """Measure the engines on the shapes. The names of both are separated by commas."""
    engine_names = command.chosen("engine", engines, ENGINES)
    shape_names = command.chosen("shape", shapes, ALL_SHAPES)
    if messages < 1 or turns < 1:
        raise ValueError(f"--messages and --turns must be at least 1, not {messages} and {turns}")
    if seconds < 5:
        raise ValueError(f"--seconds must be at least 5, not {seconds}")
    _check_environment(engine_names)
    # --help must work without the drivers.
    from benches.comparison.kafka_to_postgres.servers import running
    from benches.comparison.kafka_to_postgres.totals import TotalsBacklog
    from benches.comparison.kafka_to_postgres.trials import Backlog, restart_seconds

    settings = {"messages": messages, "turns": turns, "restarts": restarts, "seconds": seconds}
    table = Table("kafka_to_postgres", "JSON from Kafka, through keyed windows or states, into PostgreSQL", settings)
    with running(os.environ["KAFKA_JARS"]) as servers:
        for shape in shape_names:
            if shape in LIVE_PARTITIONS:
                _add_live_costs(table, servers, shape, [each for each in engine_names if each in LIVE_ENGINES], seconds)
                continue
            if shape in TOTAL_SHAPES:
                backlog = TotalsBacklog(servers, shape, messages)
                _add_totals(table, backlog, shape, [each for each in engine_names if each in TOTAL_ENGINES], turns)
                continue
            backlog = Backlog(servers, shape, messages)
            running_engines = [each for each in engine_names if shape in SMALLER_SHAPES or each not in SLOW_ENGINES]
            costs = _take_turns(backlog, shape, running_engines, turns)
            for engine in running_engines:
                _add_costs(table, f"{shape}: {engine}", costs[engine])
                if restarts > 0 and engine != "loop":
                    restart_s = median(restart_seconds(servers, shape, engine) for _ in range(restarts))
                    print(f"{shape}, restart: {engine} {restart_s:.1f} s", file=sys.stderr)
                    table.add("  restart", restart_s, "s")
            table.remarks.append(f"{shape}: all engines have stored the same {len(backlog.expected):,} rows")
            if "flocktime" in costs:
                _add_ratios(table, shape, costs)
    return table


def _check_environment(engines: list[str]) -> None:
    if not os.environ.get("KAFKA_JARS"):
        raise HarnessError("KAFKA_JARS is not set: run ./check kafka, and set it to .check/kafka")
    if any(engine in PEERS for engine in engines):
        check_engines()
    if "bytewax" in engines:
        check_bytewax()


def _take_turns(backlog: Backlog, shape: str, engines: list[str], turns: int) -> dict[str, list[Cost]]:
    """Return each engine's cost in each turn. The order of the engines alternates."""
    costs: dict[str, list[Cost]] = {engine: [] for engine in engines}
    for turn in range(1, turns + 1):
        for engine in engines:
            cost = backlog.cost(engine)
            costs[engine].append(cost)
            print(
                f"{shape}, turn {turn}: {engine} {cost.collector_us:.1f} + {cost.postgres_us:.1f} us", file=sys.stderr
            )
        engines = [engine for engine in reversed(engines) if shape in TOTAL_SHAPES or engine not in SLOW_ENGINES]
    return costs


def _add_costs(table: Table, label: str, costs: list[Cost]) -> None:
    table.add(f"{label}, CPU time per message", median(cost.total_us for cost in costs), "us")
    table.add("  in the collector", median(cost.collector_us for cost in costs), "us")
    table.add("  in PostgreSQL", median(cost.postgres_us for cost in costs), "us")
    table.add("  peak memory", round(median(cost.peak_mib for cost in costs)), "MiB")
    table.add("  rows written", median(cost.rows_written for cost in costs))


def _add_totals(table: Table, backlog: Backlog, shape: str, engines: list[str], turns: int) -> None:
    costs = _take_turns(backlog, shape, engines, turns)
    for engine in engines:
        _add_costs(table, f"{shape}: {engine}", costs[engine])
    table.remarks.append(f"{shape}: all engines have stored the same totals")
    if "flocktime" in costs:
        _add_ratios(table, shape, costs)


def _add_live_costs(table: Table, servers: Servers, shape: str, engines: list[str], seconds: int) -> None:
    from benches.comparison.kafka_to_postgres.live import WAIT_S, live_cost

    costs = {engine: live_cost(servers, shape, engine, seconds) for engine in engines}
    for engine, cost in costs.items():
        table.add(f"{shape}: {engine}, CPU time per second", cost.total_ms, "ms")
        table.add("  in the collector", cost.collector_ms, "ms")
        table.add("  in PostgreSQL", cost.postgres_ms, "ms")
        table.add("  transactions per second", cost.transactions_per_s)
        table.add("  median delay after an order's last step", cost.median_delay_s + WAIT_S[engine], "s")
        table.add("  peak memory", round(cost.peak_mib), "MiB")
    if engines == LIVE_ENGINES:
        table.add(
            f"{shape}: flocktime relative to pathway", costs["flocktime"].total_ms / costs["pathway"].total_ms, "x"
        )


def _add_ratios(table: Table, shape: str, costs: dict[str, list[Cost]]) -> None:
    for engine, theirs in costs.items():
        if engine == "flocktime":
            continue
        ratios = [our.total_us / their.total_us for our, their in zip(costs["flocktime"], theirs, strict=False)]
        label = f"{shape}: flocktime relative to {engine}"
        table.add(label, median(ratios), "x", most=LIMITS.get((shape, engine)))
        if len(ratios) > 1:
            table.remarks.append(f"{label} ranges from {min(ratios):.2f} to {max(ratios):.2f}")


if __name__ == "__main__":
    sys.exit(main())
