"""Pickled queries with each window, trigger and fold, their outcomes, and a saved run with a ``WrongTime`` and tuple keys."""

from __future__ import annotations

import pickle
from contextlib import suppress
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from flocktime.order import Watermark, in_order
from tests.compatibility.formats.common import Results, at
from tests.compatibility.formats.saved_order import RECORDS
from tests.compatibility.formats.saved_run import SAVED_AFTER, Codes, _outcome

WRONG_TIME = RECORDS[0] | {"at": "2026-03-01T12:00:00Z"}


def is_pump_a(record: dict[str, Any]) -> bool:
    return record["pump"] == "a"


def pump_and_code(record: dict[str, Any]) -> tuple[object, str]:
    return record["pump"], record["code"]


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    folds = {name: getattr(fs, name)("bar") for name in ("sum", "mean", "min", "max", "first", "last", "collect")}
    folds |= {"n": fs.count(), "apply": fs.apply(len, "code"), "median": fs.quantile("bar", 0.5)}
    folds |= {"codes": fs.distinct("code"), "events": fs.collect("event"), "after": fs.last("after")}
    windowed = {
        "tumbling": stream.window(fs.Tumbling(60, offset=5), by=pump_and_code, lateness=120, late=fs.Count(1)),
        "sliding": stream.window(fs.Sliding(timedelta(minutes=1), every=30), by="pump", early=fs.Every(20)),
        "session": stream.window(fs.Session(45), by="pump", lateness=120, early=fs.Count(2), late=fs.Every(5)),
        "day": stream.window(fs.Tumbling("day", zone="Europe/Berlin")),
        "filtered": stream.filter(is_pump_a).window(fs.Tumbling(60)),
    }
    queries = {name: each.agg(**folds) for name, each in windowed.items()}
    queries["custom"] = windowed["session"].agg(codes=Codes())
    return queries


def write(folder: Path) -> None:
    queries = _queries()
    run = queries["tumbling"].start()
    outcomes = [*run.feed([*RECORDS, WRONG_TIME]), *run.finish()]
    values = {
        "queries": queries,
        "outcomes": outcomes,
        "report": run.report(),
        "merged": list(in_order([(at(1), "second"), Watermark(at(2))], [(at(0), "first")], max_wait=60)),
        "watermark": Watermark(at(2)),
    }
    (folder / "values.pickle").write_bytes(pickle.dumps(values, 4))

    run = queries["tumbling"].start()
    with suppress(fs.WrongTime):
        run.feed([*RECORDS[:SAVED_AFTER], WRONG_TIME])
    (folder / "run.state").write_bytes(run.save())


def _described(outcomes: list[Any]) -> list[object]:
    return [(_outcome(each), type(getattr(each, "error", None)).__name__) for each in outcomes]


def read(folder: Path) -> Results:
    values = pickle.loads((folder / "values.pickle").read_bytes())
    for name, query in values["queries"].items():
        yield f"{name}: results", _described(list(query.run(RECORDS, aside=id)))
    yield "outcomes", _described(values["outcomes"])
    yield "report", asdict(values["report"])
    yield "merged", values["merged"]
    yield "watermark", values["watermark"]

    run = _queries()["tumbling"].start(state=(folder / "run.state").read_bytes())
    yield "run: continued", _described([*run.feed(RECORDS[SAVED_AFTER:]), *run.finish()])
