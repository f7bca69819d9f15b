"""Saved windows and a pickled query with several names in ``by``, and with the exact totals of numeric strings."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from tests.compatibility.formats import saved_run
from tests.compatibility.formats.common import Results

#: The nearest floats lose the cents of these amounts, so only an exact total gives 0.12 once the large amounts cancel out.
AMOUNTS = ["10000000000000000.01", "0.1", "5", "0.02", "19.99", "0.04", "-9999999999999999.95", "0.2", "19.99", "5"]
RECORDS = [record | {"site": "north", "amount": each} for record, each in zip(saved_run.RECORDS, AMOUNTS, strict=True)]


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    windowed = {
        "tumbling": stream.window(fs.Tumbling(60), by=("site", "pump"), lateness=120),
        "sliding": stream.window(fs.Sliding(60, every=30), by=["site"]),
        "session": stream.window(fs.Session(45), by=("site", "pump"), lateness=120),
    }
    return {name: each.agg(sum=fs.sum("amount"), mean=fs.mean("amount")) for name, each in windowed.items()}


def write(folder: Path) -> None:
    saved_run.write_states(folder, _queries(), RECORDS)
    (folder / "query.pickle").write_bytes(pickle.dumps(_queries()["tumbling"], 4))


def read(folder: Path) -> Results:
    yield from saved_run.read_states(folder, _queries(), RECORDS)
    query = pickle.loads((folder / "query.pickle").read_bytes())
    yield "query: results", [(pane.key, pane.start, pane.value) for pane in query.run(RECORDS, aside=id)]
