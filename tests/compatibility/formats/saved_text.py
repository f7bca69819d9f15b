"""The open windows that ``Run.save`` returns for ``min``, ``max`` and ``distinct`` with ``text=True``."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import flocktime.stream as fs
from tests.compatibility.formats import saved_run
from tests.compatibility.formats.common import Results

#: Without ``text=True``, these strings would be numbers or missing values.
CODES = ["9", "NA", "1", "010", "1.0", "10", "09", "", "1", "2"]
RECORDS = [record | {"code": code} for record, code in zip(saved_run.RECORDS, CODES, strict=True)]


def _queries() -> dict[str, Any]:
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
    folds = {fold.__name__: fold("code", text=True) for fold in (fs.min, fs.max, fs.distinct)}
    return saved_run.in_each_window(stream, folds)


def write(folder: Path) -> None:
    saved_run.write_states(folder, _queries(), RECORDS)


def read(folder: Path) -> Results:
    yield from saved_run.read_states(folder, _queries(), RECORDS)
