"""The tables of ``docs/reference/benchmarks.md`` about calls after a pause, without the CPU's counter, and from two threads."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows
from tools.manual.figures.runs import Run


def pauses(run: Run) -> Rows:
    columns = {
        "In a loop": "in a loop, with the counter",
        "In a loop, no counter": "in a loop, without the counter",
        "After a pause": "after a pause, with the counter",
        "After a pause, no counter": "after a pause, without the counter",
    }
    clocks = {"plain clock": "`Clock()`", "host page": "Host page", "flock": "Flock"}
    calls = {"now": "`now`", "update": "`update`", "request": "Request"}
    yield "Time, relative to `time.time_ns()`", "Call", *columns
    for clock, clock_label in clocks.items():
        for call, call_label in calls.items():
            names = [f"{call}, {clock}, {column} / relative to time_ns" for column in columns.values()]
            yield clock_label, call_label, *(Figure(run["pauses"][name]) for name in names)


def threads(run: Run) -> Rows:
    costs = run["threads"]
    cases = {
        "one producer, one consumer with a backlog": "One producer, and one consumer with a backlog",
        "two producers": "Two producers",
        "two producers, with work": "Two producers, with work between the pushes",
        "two threads on one clock": "Two threads that call `now()`",
        "two threads on one clock, with work": "Two threads that call `now()`, with work between the calls",
    }
    yield "CPU time per event, relative to the standard library", "Local variable", "Global variable"
    yield "One producer, and one polling consumer", Figure(costs["one producer, one polling consumer: relative"]), ""
    for case, label in cases.items():
        ratios = costs[f"{case}: relative"], costs[f"{case}, global variable: relative"]
        yield label, *map(Figure, ratios)
