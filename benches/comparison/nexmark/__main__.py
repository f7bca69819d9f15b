"""The CPU time of stream windows relative to Bytewax, on ten Nexmark queries and the Yahoo benchmark.

The engines run alternately on the same dictionaries, and the figure is the median ratio of their CPU times. Every result must
equal DuckDB's.

Takes 3 min. Needs the engines in benches/comparison/README.md.
"""

from __future__ import annotations

import logging
import sys
from functools import partial
from statistics import median
from typing import TYPE_CHECKING

from benches.common import command
from benches.comparison import bytewax_process
from benches.comparison.nexmark import on_flocktime
from benches.comparison.nexmark.workload import comparable, make_records
from benches.comparison.pins import check_engines
from benches.comparison.timing import timed
from tests.campaigns.common.figures import Table

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benches.comparison.bytewax_process import BytewaxProcess
    from benches.comparison.nexmark.workload import Record

#: The highest acceptable CPU time of each query, relative to Bytewax.
LIMITS = {
    "q4": 0.65,
    "q5": 0.2,
    "q7": 0.75,
    "q8": 0.6,
    "q9": 0.65,
    "q11": 0.3,
    "q12": 0.16,
    "q15": 1.0,
    "q16": 1.05,
    "q17": 0.55,
    "yahoo": 0.75,
}


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure the queries and print their table. Returns the exit code."""
    return command.run(
        "comparison.nexmark", __doc__, measure, arguments, queries=",".join(LIMITS), events=50_000, turns=7, seed=1
    )


def measure(queries: str, events: int, turns: int, seed: int) -> Table:
    """Measure the queries, whose names are separated by commas."""
    names = command.chosen("query", queries, LIMITS)
    check_engines()
    logging.getLogger("flocktime.stream").setLevel(logging.ERROR)  # q16 warns that it compares "22:13" as text.
    table = Table("nexmark", "CPU time relative to Bytewax", {"events": events, "turns": turns, "seed": seed})
    with bytewax_process.started() as bytewax:
        for name in names:
            records = make_records(name, events, seed)
            ours, theirs = cpu_times(bytewax, name, records, turns)
            ratios = [our / their for our, their in zip(ours, theirs, strict=True)]
            table.add(name, median(ratios), "x", most=LIMITS[name])
            table.add("  flocktime, per record", median(ours) / len(records) * 1e6, "us")
            table.add("  Bytewax, per record", median(theirs) / len(records) * 1e6, "us")
            table.remarks.append(f"{name}: the ratios of the turns range from {min(ratios):.2f} to {max(ratios):.2f}")
    return table


def cpu_times(
    bytewax: BytewaxProcess, query: str, records: list[Record], turns: int
) -> tuple[list[float], list[float]]:
    """Return the seconds that flocktime and Bytewax need in each turn.

    Raises:
        RuntimeError: A result differs from DuckDB's.
    """
    from benches.comparison.nexmark import on_duckdb  # --help must work without its package.

    expected = comparable(on_duckdb.run(query, records))
    engines = {
        "flocktime": partial(timed, on_flocktime.run),
        "Bytewax": partial(bytewax.timed, "benches.comparison.nexmark.on_bytewax:run"),
    }
    names = list(engines)
    seconds: dict[str, list[float]] = {name: [] for name in names}
    for _ in range(turns):
        for name in names:
            rows, taken_s = engines[name](query, records)
            seconds[name].append(taken_s)
            if comparable(rows) != expected:
                raise RuntimeError(f"the result of {query} from {name} differs from DuckDB's")
            del rows  # Otherwise flocktime's next turn would pay for them in each garbage collection.
        names.reverse()
    return seconds["flocktime"], seconds["Bytewax"]


if __name__ == "__main__":
    sys.exit(main())
