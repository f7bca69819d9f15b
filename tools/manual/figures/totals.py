"""The table of ``docs/reference/stream-engines.md`` about a running total from Kafka to PostgreSQL."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows, count
from tools.manual.figures.runs import Run


def running_total(run: Run) -> Rows:
    costs = run["totals"]
    engines = {"flocktime": "**flocktime**", "bytewax": "Bytewax", "quix": "Quix Streams"}
    yield (
        "Keys",
        "Engine",
        "CPU time per message in the collector",
        "In PostgreSQL",
        "flocktime relative to this engine",
    )
    for shape, keys in ("totals", 1000), ("many_totals", 100_000):
        for engine, label in engines.items():
            total = f"{shape}: {engine}, CPU time per message"
            yield (
                count(keys),
                label,
                Figure(costs[f"{total} / in the collector"], "µs"),
                Figure(costs[f"{total} / in PostgreSQL"], "µs"),
                "" if engine == "flocktime" else Figure(costs[f"{shape}: flocktime relative to {engine}"]),
            )
