"""What the tables that merge by column have in common in both ORMs."""

from __future__ import annotations

import json
import sqlite3
from pathlib import Path
from typing import Any

from flocktime import Clock
from flocktime.testing import ManualSource
from tests.compatibility.formats.common import START_US, Results

COLUMNS = ["id", "text", "stars", "low", "high", "deleted"]


def clock_at(seconds: int, node: int) -> Clock:
    """A clock that stands so many seconds after ``START_US``. Each write gets its own time, and needs no counter."""
    return Clock(node=node, source=ManualSource(start_us=START_US + seconds * 1_000_000))


def stored_batch(folder: Path) -> Any:
    """The batch of format 2."""
    return json.loads((folder / "batch.json").read_text())


def raw_rows(database: sqlite3.Connection) -> Results:
    """Yield all stored cells with their versions, by the name of their column."""
    rows = database.execute("SELECT * FROM notes ORDER BY id")
    names = [name for name, *_ in rows.description]
    yield "raw cells", [dict(sorted(zip(names, row, strict=True))) for row in rows]
