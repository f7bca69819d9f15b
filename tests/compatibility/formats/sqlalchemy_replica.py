"""A replicated SQLAlchemy model: its Alembic migration, its database and a batch."""

from __future__ import annotations

import json
import re
import runpy
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata, produce_migrations, render_python_code
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy.orm import DeclarativeBase, Session

from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes, cursor
from flocktime.integrations.sqlalchemy import TimestampType
from tests.compatibility.formats import replicas
from tests.compatibility.formats.common import Results, later_clock, manual_clock

MIGRATION = """\
import sqlalchemy as sa
from alembic import op

import flocktime.integrations.sqlalchemy


def upgrade():
    {}
"""


class Base(DeclarativeBase): ...


class Note(Replicated, Base):
    __tablename__ = "notes"
    sync_clock = manual_clock()
    id = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    text = sa.Column(sa.Text)
    ratio = sa.Column(sa.Float)
    price = sa.Column(sa.Numeric(6, 2))
    data = sa.Column(sa.LargeBinary)
    owner = sa.Column(sa.Uuid)
    seen = sa.Column(TimestampType)
    written = sa.Column(sa.DateTime)
    day = sa.Column(sa.Date)
    alarm = sa.Column(sa.Time)
    took = sa.Column(sa.Interval)
    tags = sa.Column(sa.JSON)


@contextmanager
def empty_database() -> Iterator[tuple[sqlite3.Connection, Session]]:
    with (
        closing(sqlite3.connect(":memory:")) as database,
        Session(sa.create_engine("sqlite://", creator=lambda: database)) as session,
    ):
        replicas.stop_clock(database)
        yield database, session


def write_migration(folder: Path, context: MigrationContext, metadata: sa.MetaData) -> None:
    steps = render_python_code(produce_migrations(context, metadata).upgrade_ops, migration_context=context)
    # With version 0.1.0, Alembic writes an argument that is not valid Python, so users have had to delete its line.
    steps = re.sub(r" *info=\{'flocktime': Table.*\n", "", steps)
    (folder / "migration.txt").write_text(MIGRATION.format(steps))


def migrate(folder: Path, context: MigrationContext) -> None:
    with Operations.context(context):
        runpy.run_path(str(folder / "migration.txt"))["upgrade"]()


def write(folder: Path) -> None:
    with empty_database() as (database, session):
        context = MigrationContext.configure(session.connection())
        write_migration(folder, context, Base.metadata)
        migrate(folder, context)
        session.add_all([Note(id=1, **replicas.VALUES), Note(id=2, deleted=True)])
        session.commit()
        replicas.reset_counters(database)
        batch = changes(session, Note)
        apply(session, Note, batch, source="us")  # The peer has sent the same rows back, which stores its cursor.
        session.add(Note(id=3))  # This row has not been sent yet.
        session.commit()
        replicas.store(folder, database, batch)


def read(folder: Path) -> Results:
    Note.sync_clock = later_clock()
    batch = json.loads((folder / "batch.json").read_text())
    yield "raw batch", batch
    yield "raw imports", replicas.names_in_migration(folder)
    with empty_database() as (_, session):
        context = MigrationContext.configure(session.connection())
        migrate(folder, context)
        yield "missing migrations", compare_metadata(context, Base.metadata)
        apply(session, Note, batch, source="eu")
        notes = session.query(Note).order_by(Note.id)
        yield "applied", [[getattr(note, name) for name in replicas.COLUMNS] for note in notes]

    with empty_database() as (database, session):
        yield from replicas.restore(folder, database)
        yield "cursor", cursor(session, Note, "us")
        session.get(Note, 1).text = "edited"
        session.commit()
        replicas.reset_counters(database)
        yield "next batch", json.dumps(changes(session, Note, since=batch["cursor"]), sort_keys=True)
