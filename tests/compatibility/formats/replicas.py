"""What the replicated tables of both ORMs have in common."""

from __future__ import annotations

import json
import re
import sqlite3
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

from flocktime import Timestamp
from tests.compatibility.formats.common import Results, at

#: A value of each type that a batch can carry in SQLite.
VALUES = {
    "text": "größer",
    "ratio": float("inf"),
    "price": Decimal("9.50"),
    "data": b"\x00\xfb\xff",
    "owner": UUID(int=0xC0FFEE),
    "seen": at(1),
    "written": datetime(2026, 3, 1, 12, 0, 0, 123_456, tzinfo=UTC),
    "day": date(2026, 3, 1),
    "alarm": time(6, 30),
    "took": timedelta(seconds=1.5),
    "tags": {"colours": ["red", None]},
}
COLUMNS = ["id", *VALUES, "deleted", "sync_version"]


def stop_clock(database: sqlite3.Connection) -> None:
    """Make positions repeatable. They start at the time of the database."""
    database.create_function("julianday", 1, lambda _: 2_461_101.0)


def reset_counters(database: sqlite3.Connection) -> None:
    """Clear the logical part of each version. It counts how often the ORM asked for a value, which varies by release."""
    for [column] in list(
        database.execute("SELECT name FROM pragma_table_info('notes') WHERE name GLOB 'sync_version*'")
    ):
        for key, stored in list(database.execute(f"SELECT id, {column} FROM notes WHERE {column} IS NOT NULL")):
            version = Timestamp.from_bytes(stored)
            cleared = Timestamp(version.physical_us, node=version.node, epoch=version.epoch)
            database.execute(f"UPDATE notes SET {column} = ? WHERE id = ?", (cleared.to_bytes(), key))
    database.commit()


def store(folder: Path, database: sqlite3.Connection, batch: Any) -> None:
    """Write a database and a batch."""
    reset_counters(database)
    dump = "\n".join(database.iterdump()).replace(",Inf,", ",9e999,")  # SQLite cannot read its own word for infinity.
    (folder / "database.sql").write_text(dump + "\n", encoding="utf-8")
    (folder / "batch.json").write_text(json.dumps(batch, indent=1, sort_keys=True) + "\n")


def restore(folder: Path, database: sqlite3.Connection) -> Results:
    """Load the stored database, and yield the raw cells that flocktime maintains."""
    clear(database)
    database.executescript((folder / "database.sql").read_text(encoding="utf-8"))
    yield "raw rows", list(database.execute("SELECT id, deleted, sync_version, sync_position FROM notes ORDER BY id"))
    # Names that begin with a space record the table's columns. No release accepts such a source, so none reads these rows.
    cursors = "SELECT source, position FROM notes_sync WHERE source NOT LIKE ' %' ORDER BY source"
    yield "raw cursors", list(database.execute(cursors))


def clear(database: sqlite3.Connection) -> None:
    """Drop the tables."""
    database.executescript("DROP TABLE IF EXISTS notes; DROP TABLE IF EXISTS notes_sync")


def names_in_migration(folder: Path) -> list[str]:
    """The names of flocktime that the migration needs."""
    return sorted(set(re.findall(r"flocktime[\w.]+", (folder / "migration.txt").read_text())))
