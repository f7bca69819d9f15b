"""A SQLAlchemy model with ``sync_by_column``: its Alembic migration, its database and a batch of format 2."""

from __future__ import annotations

import json
from pathlib import Path

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from sqlalchemy.orm import DeclarativeBase

from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes
from tests.compatibility.formats import cells, replicas
from tests.compatibility.formats.common import Results
from tests.compatibility.formats.sqlalchemy_replica import empty_database, migrate, write_migration


class Base(DeclarativeBase): ...


class Note(Replicated, Base):
    __tablename__ = "notes"
    __table_args__ = (sa.CheckConstraint("low <= high", name="in_order"),)  # The two columns form one cell.
    sync_clock = cells.clock_at(0, node=1)
    sync_by_column = True
    id = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    text = sa.Column(sa.Text)
    stars = sa.Column(sa.Integer)
    low = sa.Column(sa.Integer)
    high = sa.Column(sa.Integer)


def write(folder: Path) -> None:
    with empty_database() as (database, session):
        context = MigrationContext.configure(session.connection())
        write_migration(folder, context, Base.metadata)
        migrate(folder, context)
        session.add_all([Note(id=1, text="first", stars=1, low=1, high=5), Note(id=2)])
        session.commit()
        Note.sync_clock = cells.clock_at(2, node=1)
        note = session.get(Note, 1)
        note.text, note.low = "from the sender", 4
        session.get(Note, 2).deleted = True
        session.commit()
        replicas.reset_counters(database)
        replicas.store(folder, database, changes(session, Note))


def read(folder: Path) -> Results:
    batch = cells.stored_batch(folder)
    yield "raw batch", batch
    yield "raw imports", replicas.names_in_migration(folder)
    with empty_database() as (_, session):
        context = MigrationContext.configure(session.connection())
        migrate(folder, context)
        yield "missing migrations", compare_metadata(context, Base.metadata)
        Note.sync_clock = cells.clock_at(1, node=2)  # This is between the sender's two writes.
        session.add(Note(id=1, text="from the receiver", stars=2, low=2, high=3))
        session.commit()
        Note.sync_clock = cells.clock_at(3, node=2)
        apply(session, Note, batch, source="eu")
        notes = session.query(Note).order_by(Note.id)
        yield "merged", [[getattr(note, name) for name in cells.COLUMNS] for note in notes]

    with empty_database() as (database, session):
        yield from replicas.restore(folder, database)
        yield from cells.raw_rows(database)
        session.get(Note, 1).stars = 3
        session.commit()
        replicas.reset_counters(database)
        yield "next batch", json.dumps(changes(session, Note, since=batch["cursor"]), sort_keys=True)
