"""The tables of ``docs/reference/benchmarks.md`` about distant servers, and about the CPU time at rest."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows
from tools.manual.figures.runs import Run

ROUND_TRIPS_MS = 0, 30, 100
SUBJECTS = {
    "Redis Writer": "Redis `Writer`",
    "follow from Redis": "`follow` from Redis",
    "follow from Kafka": "`follow` from Kafka",
}


def backlog(run: Run) -> Rows:
    yield "Rows per second from a backlog", *(f"Round trip of {ms} ms" for ms in ROUND_TRIPS_MS)
    for subject, label in SUBJECTS.items():
        yield label, *(Figure(run["distance"][f"{subject} at {ms} ms / backlog"]) for ms in ROUND_TRIPS_MS)


def live(run: Run) -> Rows:
    yield "Median delay at 250 rows per second", *(f"Round trip of {ms} ms" for ms in ROUND_TRIPS_MS)
    for subject, label in SUBJECTS.items():
        delays = [run["distance"][f"{subject} at {ms} ms / live, median delay"] for ms in ROUND_TRIPS_MS]
        yield label, *(Figure(delay, "ms") for delay in delays)


def at_rest(run: Run) -> Rows:
    yield "Without events", "CPU time per second"
    for subject, label in {"in_order": "`in_order` with three buffers", **SUBJECTS}.items():
        yield label, Figure(run["at rest"][f"{subject} at 0 ms"], "µs")
