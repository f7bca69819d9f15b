"""The table of ``docs/reference/stream-engines.md`` about ``Stream.scan``."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows, count
from tools.manual.figures.runs import Run


def scan(run: Run) -> Rows:
    costs = run["scan"]
    states = [
        ("running total", "A running total", (10, 100_000)),
        ("last ten values", "A list of the last ten values", (10, 100_000)),
        ("set of ids", "A set that grows to 10,000 ids", (10,)),
    ]
    yield "State", "Keys", "CPU time per event", "Relative to Bytewax"
    for job, label, key_counts in states:
        for keys in key_counts:
            name = f"{job}, {keys} keys"
            yield label, count(keys), Figure(costs[name], "µs"), Figure(costs[f"{name} / relative to Bytewax"])
