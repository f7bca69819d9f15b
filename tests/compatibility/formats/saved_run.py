"""The open windows that ``Run.save`` returns, for each kind of window and each fold."""

from __future__ import annotations

from decimal import Decimal
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from tests.compatibility.formats.common import Results, at

FIELDS = ("pump", "at", "received", "bar", "code")
ROWS = [
    ("a", 10, 12, 2, "B2"),
    (("b", 7), 20, 22, 0.5, "A17"),
    ("a", 3610, 23, 9, "C3"),  # Its clock is an hour ahead.
    ("a", 50, 64, 3, "D4"),
    ("a", 100, 101, 4, "E5"),
    ("a", 55, 102, 5, "F6"),  # It corrects a closed window.
    # The run is saved here.
    ("a", 58, 110, 6, "G7"),
    (("b", 7), 105, 112, 1.5, "H8"),
    ("a", 115, 116, 7, "I9"),
    ("a", 59, 400, 8, "J1"),  # It is late.
]
SAVED_AFTER = 6
COUNTS = ("records", "counted", "late", "future", "bad", "lead", "lead_key", "open")
RECORDS = [{**dict(zip(FIELDS, row, strict=True)), "price": Decimal("0.25"), "seen": at(row[1])} for row in ROWS]


class Codes:
    """A custom fold."""

    def create(self) -> frozenset[str]:
        return frozenset()

    def add(self, state: frozenset[str], record: dict[str, Any]) -> frozenset[str]:
        return state | {record["code"]}

    def merge(self, earlier: frozenset[str], later: frozenset[str]) -> frozenset[str]:
        return earlier | later

    def result(self, state: frozenset[str]) -> frozenset[str]:
        return state


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    totals = {"n": fs.count(), "sum": fs.sum("bar")}
    other_folds = {
        "mean": fs.mean("bar"),
        "price": fs.sum("price"),
        "min": fs.min("bar"),
        "max": fs.max("seen"),
        "first": fs.first("code"),
        "last": fs.last("code"),
        "collect": fs.collect("code"),
        "apply": fs.apply(len, "code"),
        "custom": Codes(),
    }
    return {
        "tumbling": stream.window(fs.Tumbling(60), by="pump", lateness=120).agg(**totals, **other_folds),
        "sliding": stream.window(fs.Sliding(60, every=30), by="pump", early=fs.Every(20)).agg(**totals),
        "session": stream.window(fs.Session(45), by="pump", lateness=120, early=fs.Count(2)).agg(**totals),
        "day": stream.window(fs.Tumbling("day", zone="Europe/Berlin")).agg(**totals),
    }


def write(folder: Path) -> None:
    write_states(folder, _queries(), RECORDS)


def read(folder: Path) -> Results:
    yield from read_states(folder, _queries(), RECORDS)


def in_each_window(stream: fs.Stream, folds: dict[str, Any]) -> dict[str, Any]:
    """A query with these folds for each kind of window."""
    return {
        "tumbling": stream.window(fs.Tumbling(60), by="pump", lateness=120).agg(**folds),
        "sliding": stream.window(fs.Sliding(60, every=30), by="pump", early=fs.Every(20)).agg(**folds),
        "session": stream.window(fs.Session(45), by="pump", lateness=120, early=fs.Count(2)).agg(**folds),
    }


def write_states(folder: Path, queries: dict[str, Any], records: list[dict[str, Any]]) -> None:
    """Save a run of each query after ``SAVED_AFTER`` records."""
    for name, query in queries.items():
        run = query.start()
        run.feed(records[:SAVED_AFTER])
        (folder / f"{name}.state").write_bytes(run.save())


def read_states(folder: Path, queries: dict[str, Any], records: list[dict[str, Any]]) -> Results:
    """Yield the results of each saved run for the remaining records."""
    for name, query in queries.items():
        state = (folder / f"{name}.state").read_bytes()
        run = query.start(state=state)
        outcomes = [*run.feed(records[SAVED_AFTER:]), *run.finish()]
        yield f"{name}: continued", [_outcome(each) for each in outcomes]
        report = run.report()
        yield f"{name}: report", {count: getattr(report, count) for count in COUNTS}


def _outcome(outcome: Any) -> object:
    if isinstance(outcome, fs.Aside):
        return outcome.position, outcome.reason, outcome.windows
    replaces = [(pane.start, pane.end, pane.index) for pane in outcome.replaces]
    return outcome.key, outcome.start, outcome.end, outcome.value, outcome.kind, outcome.index, replaces
