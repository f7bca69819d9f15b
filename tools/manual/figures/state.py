"""The table of ``docs/reference/stream-engines.md`` about ``Stream.scan``."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows, count
from tools.manual.figures.runs import Run


def scan(run: Run) -> Rows:
    costs = run["scan"]
    states = {"running total": "A running total", "last ten values": "A list of the last ten values"}
    yield "State", "Keys", "CPU time per event", "Relative to Bytewax"
    for job, label in states.items():
        for keys in (10, 100_000):
            name = f"{job}, {keys} keys"
            yield label, count(keys), Figure(costs[name], "µs"), Figure(costs[f"{name} / relative to Bytewax"])
