"""The whole table of cursors, which also records the columns that each version of a model has mapped."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import sqlalchemy as sa
from sqlalchemy.orm import DeclarativeBase

from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes, cursor
from tests.compatibility.formats import replicas
from tests.compatibility.formats.common import Results, attempt, manual_clock
from tests.compatibility.formats.sqlalchemy_replica import empty_database


def _model(*columns: str) -> Any:
    class Base(DeclarativeBase): ...

    key = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    members = {"__tablename__": "notes", "sync_clock": manual_clock(), "id": key}
    return type("Note", (Replicated, Base), members | {name: sa.Column(sa.Text) for name in columns})


def write(folder: Path) -> None:
    first, second = _model("text", "retired"), _model("text")
    with empty_database() as (database, session):
        first.metadata.create_all(session.connection())
        session.execute(sa.text("ALTER TABLE notes ADD COLUMN never_mapped TEXT"))
        session.add(first(id=1, text="paper"))
        session.commit()
        apply(session, first, changes(session, first), source="us")
        session.commit()
        replicas.store(folder, database, changes(session, second))


def read(folder: Path) -> Results:
    note = _model("text")
    with empty_database() as (database, session):
        yield from replicas.restore(folder, database)
        yield "raw table", list(database.execute("SELECT source, position FROM notes_sync ORDER BY source"))
        yield "cursor", cursor(session, note, "us")
        session.commit()
        yield "rows beside unmapped columns", len(changes(session, note)["rows"])
        session.execute(sa.text("ALTER TABLE notes ADD COLUMN added TEXT"))
        session.commit()
        yield "rows beside a new column", attempt(lambda: changes(session, note))
