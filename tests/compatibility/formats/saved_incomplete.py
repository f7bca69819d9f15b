"""A saved run with an aggregate that was added while windows were open. The aggregate is ``None`` in those windows."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import flocktime.stream as fs
from tests.compatibility.formats.common import Results
from tests.compatibility.formats.saved_run import RECORDS, SAVED_AFTER, _outcome, in_each_window


def _queries(**added: Any) -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    return in_each_window(stream, {"n": fs.count(), **added})


def write(folder: Path) -> None:
    extended = _queries(sum=fs.sum("bar"))
    for name, query in _queries().items():
        run = query.start()
        run.feed(RECORDS[:SAVED_AFTER])
        (folder / f"{name}.state").write_bytes(extended[name].start(state=run.save()).save())


def read(folder: Path) -> Results:
    for name, query in _queries(sum=fs.sum("bar")).items():
        run = query.start(state=(folder / f"{name}.state").read_bytes())
        yield f"{name}: continued", [_outcome(each) for each in (*run.feed(RECORDS[SAVED_AFTER:]), *run.finish())]
