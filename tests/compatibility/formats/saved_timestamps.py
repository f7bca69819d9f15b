"""The open windows that ``Run.save`` returns for ``collect``, ``first``, ``last`` and ``apply`` if the times are timestamps."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import flocktime.stream as fs
from flocktime import Timestamp
from tests.compatibility.formats import saved_run
from tests.compatibility.formats.common import Results, at

#: The second, counter and node of the timestamp, the second of arrival, and the value. Records of the same microsecond
#: arrive in timestamp order, because 0.4.0 returned wrong results otherwise.
ROWS = [
    (20, 0, 2, 21, "c"),
    (10, 3, 1, 22, "b"),
    (20, 1, 1, 23, "d"),
    (100, 4, 2, 101, "h"),
    (100, 4, 3, 102, "i"),
    (50, 2, 1, 103, "e"),  # It corrects a closed window.
    # The run is saved here.
    (100, 5, 1, 104, "j"),
    (5, 7, 3, 105, "a"),
    (50, 3, 2, 106, "f"),
    (80, 0, 1, 107, "g"),  # It joins two sessions.
]
RECORDS = [
    {"pump": "a", "at": Timestamp(at(second).physical_us, counter, node=node), "received": at(arrival), "code": code}
    for second, counter, node, arrival, code in ROWS
]


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", max_delay=30)
    folds = {fold.__name__: fold("code") for fold in (fs.collect, fs.first, fs.last)}
    return saved_run.in_each_window(stream, folds | {"apply": fs.apply(tuple, "code")})


def write(folder: Path) -> None:
    saved_run.write_states(folder, _queries(), RECORDS)


def read(folder: Path) -> Results:
    yield from saved_run.read_states(folder, _queries(), RECORDS)
