"""What programs store beside the states of ``saved_run``: pickles that name flocktime's classes, and states that keep values."""

from __future__ import annotations

import pickle
from contextlib import suppress
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from tests.compatibility.formats.common import Results
from tests.compatibility.formats.saved_run import RECORDS, SAVED_AFTER, _outcome, in_each_window, write_states


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    folds = {"median": fs.quantile("bar", 0.5), "codes": fs.distinct("code")}
    return in_each_window(stream, folds)


def _with_each_fold() -> Any:
    query = _queries()["tumbling"]
    of_column = {name: getattr(fs, name)("bar") for name in ("sum", "mean", "min", "max", "first", "last", "collect")}
    return query.windowed.agg(n=fs.count(), apply=fs.apply(len, "code"), **of_column, **dict(query.folds))


def write(folder: Path) -> None:
    write_states(folder, _queries(), RECORDS)

    query = _with_each_fold()
    (folder / "query.pickle").write_bytes(pickle.dumps(query, 4))
    (folder / "panes.pickle").write_bytes(pickle.dumps(list(query.run(RECORDS, aside=id)), 4))
    run = query.start()
    with suppress(fs.WrongTime):
        run.feed([RECORDS[0] | {"at": "2026-03-01T12:00:00Z"}])
    (folder / "wrong_time.state").write_bytes(run.save())


def read(folder: Path) -> Results:
    for name, query in _queries().items():
        state = (folder / f"{name}.state").read_bytes()
        run = query.start(state=state)
        yield f"{name}: continued", [_outcome(each) for each in (*run.feed(RECORDS[SAVED_AFTER:]), *run.finish())]

    pickled = (folder / "query.pickle").read_bytes()
    yield "query: is equal", pickle.loads(pickled) == _with_each_fold()
    yield "query: results", [_outcome(pane) for pane in pickle.loads(pickled).run(RECORDS, aside=id)]

    pickled = (folder / "panes.pickle").read_bytes()
    yield "panes", [_outcome(pane) for pane in pickle.loads(pickled)]

    state = (folder / "wrong_time.state").read_bytes()
    [aside] = _with_each_fold().start(state=state).feed([])
    yield "wrong time", [aside.reason, isinstance(aside.error, fs.WrongTime)]
