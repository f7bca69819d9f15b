"""The tables about distant servers, and about the CPU time at rest."""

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


def pathway(run: Run) -> Rows:
    yield "Backlog from Kafka, with 100 ms to PostgreSQL", "Rows per second", "CPU time per row in the collector"
    for subject, label in {"follow from Kafka": "flocktime", "Pathway": "Pathway"}.items():
        name = f"{subject} at 100 ms / backlog"
        yield label, Figure(run["pathway"][name]), Figure(run["pathway"][f"{name} / CPU time per row"], "µs")


def partitions(run: Run) -> Rows:
    yield "Median delay of `follow`", "Round trip of 0 ms", "Round trip of 100 ms"
    subjects = [
        ("With 12 partitions", run["distance"], "follow from Kafka"),
        ("With 200 partitions", run["200 partitions"], "follow from 200 partitions"),
    ]
    for label, figures, subject in subjects:
        yield label, *(Figure(figures[f"{subject} at {ms} ms / live, median delay"], "ms") for ms in (0, 100))


def at_rest(run: Run) -> Rows:
    yield "Without events", "CPU time per second"
    for subject, label in {"in_order": "`in_order` with three buffers", **SUBJECTS}.items():
        yield label, Figure(run["at rest"][f"{subject} at 0 ms"], "µs")
