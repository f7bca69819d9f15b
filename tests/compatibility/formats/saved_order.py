"""A saved run and pickled panes whose values are ``Ordered`` tuples and version vectors. Both name these classes."""

from __future__ import annotations

import pickle
from datetime import timedelta
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from flocktime.order import Ordered, VersionVector
from tests.compatibility.formats.common import Results
from tests.compatibility.formats.saved_run import RECORDS as PLAIN_RECORDS
from tests.compatibility.formats.saved_run import SAVED_AFTER, write_states

RECORDS = [
    record
    | {
        "event": Ordered(record["seen"], record["code"], index % 2, index == 3, timedelta(seconds=index), (2,)),
        "after": VersionVector({"orders/3": 1000 + index, "stock/1": index + 1}),
    }
    for index, record in enumerate(PLAIN_RECORDS)
]


def _query() -> Any:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    windowed = stream.window(fs.Tumbling(60), by="pump", lateness=120)
    return windowed.agg(events=fs.collect("event"), after=fs.last("after"))


def _values(outcomes: list[Any]) -> list[object]:
    panes = [each for each in outcomes if isinstance(each, fs.Pane)]
    assert all(type(event) is Ordered for pane in panes for event in pane.value["events"])
    assert all(type(pane.value["after"]) is VersionVector for pane in panes)
    return [(pane.key, pane.start, pane.value["events"], pane.value["after"].to_header()) for pane in panes]


def write(folder: Path) -> None:
    write_states(folder, {"run": _query()}, RECORDS)
    (folder / "panes.pickle").write_bytes(pickle.dumps(list(_query().run(RECORDS, aside=id)), 4))


def read(folder: Path) -> Results:
    state = (folder / "run.state").read_bytes()
    run = _query().start(state=state)
    yield "run: continued", _values([*run.feed(RECORDS[SAVED_AFTER:]), *run.finish()])

    pickled = (folder / "panes.pickle").read_bytes()
    yield "panes", _values(pickle.loads(pickled))
