"""Columns that are added while old and new processes run. The models of the sites play the old processes."""

from __future__ import annotations

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session, declarative_base

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes, pull
from tests.orms.tables import MOMENT

ADD_COLUMN = "ALTER TABLE notes ADD COLUMN stars integer"


class NewNote(Replicated, declarative_base()):
    __tablename__, sync_clock = "notes", Clock()
    id = sa.Column(sa.String(40), primary_key=True)
    text = sa.Column(sa.Text, nullable=False)
    touched = sa.Column(MOMENT, nullable=False, default=sa.func.now())
    stars = sa.Column(sa.Integer)


def test_old_processes_pause_until_the_deployment_ends(new_site):
    """Neither an old sender nor an old receiver copies the row without its new value."""
    eu, us = new_site(), new_site()
    eu.put("a", "old")
    us.pull(eu)
    eu.put("b", "in flight")
    in_flight = eu.changes(us.cursor(eu.name))
    for site in (eu, us):
        site.sql(ADD_COLUMN)
    with Session(eu.engine) as there, Session(us.engine) as here:
        there.add(NewNote(id="c", text="new", stars=5))
        there.commit()
        for attempt in (lambda: us.pull(eu), lambda: us.apply(in_flight, eu.name)):
            with pytest.raises(ReplicationError, match=r"new column 'stars'.*sync_local_columns = \['stars'\]"):
                attempt()
        pull(here, [NewNote], lambda model, since: changes(there, model, since), eu.name)
    assert us.sql("SELECT id, stars FROM notes ORDER BY id") == [("a", None), ("b", None), ("c", 5)]


def test_unmapped_columns_keep_replicating(new_site, monkeypatch):
    """A column that was there from the start needs no declaration. A later one does, and keeps its local values."""
    eu, us = new_site(), new_site()
    for site in (eu, us):
        site.sql("ALTER TABLE notes ADD COLUMN search integer")
    eu.put("a", "first")
    us.pull(eu)
    for site in (eu, us):
        site.sql(ADD_COLUMN)
        site.sql("UPDATE notes SET stars = 3")
    monkeypatch.setattr(eu.model("Note"), "sync_local_columns", ["stars"])
    eu.put("a", "second")
    us.pull(eu)
    assert us.sql("SELECT text, stars FROM notes") == [("second", 3)]


def test_a_queue_survives_the_migration(open_site, orm):
    """Old messages reach old and new consumers, and do not erase the new column."""
    shop, search = open_site(orm, "sqlite"), open_site(orm, "sqlite")
    messages = []
    for text in ("first", "second", "third"):
        shop.put("a", text)
        messages.append(shop.changes())
    search.apply(messages[0])
    search.sql(ADD_COLUMN)
    search.sql("UPDATE notes SET stars = 3")
    search.apply(messages[1])
    with Session(search.engine) as session:
        with pytest.raises(ReplicationError, match="only this database has the column 'stars'"):
            apply(session, NewNote, messages[2], source="shop")
        apply(session, NewNote, messages[2])
        session.commit()
    assert search.sql("SELECT text, stars FROM notes") == [("third", 3)]


def test_a_queued_row_gets_the_defaults_of_new_columns(open_site):
    """The default is that of the model, or else that of the database."""

    class Price(Replicated, declarative_base()):
        __tablename__, sync_clock = "prices", Clock()
        id = sa.Column(sa.String(40), primary_key=True)
        currency = sa.Column(sa.String(3), nullable=False, default="EUR")
        tax = sa.Column(sa.Integer, nullable=False, server_default="19")

    site = open_site("sqlalchemy", "sqlite")
    Price.metadata.create_all(site.engine)
    row = {"id": "lamp", "deleted": False, "sync_version": str(site.clock.now())}
    with site.transaction():
        apply(site.session, Price, {"format": 1, "table": "prices", "rows": [row]})
    assert site.sql("SELECT currency, tax FROM prices") == [("EUR", 19)]


def test_retired_and_generated_columns_pause_nothing(new_site):
    """Here the sites' model is the later one, which no longer maps the stars."""
    eu, us = new_site(), new_site()
    for site in (eu, us):
        site.sql(ADD_COLUMN)
    with Session(eu.engine) as there, Session(us.engine) as here:
        there.add(NewNote(id="a", text="first", stars=5))
        there.commit()
        pull(here, [NewNote], lambda model, since: changes(there, model, since), eu.name)
    storage = "STORED" if eu.url.get_backend_name() == "postgresql" else "VIRTUAL"
    for site in (eu, us):
        site.sql(f"ALTER TABLE notes ADD COLUMN size integer GENERATED ALWAYS AS (length(text)) {storage}")
    for text in ("second", "third"):
        eu.put("a", text)
        us.pull(eu)
    assert us.sql("SELECT text, stars FROM notes") == [("third", 5)]


def test_an_old_process_does_not_retire_the_column_of_its_successor(open_site, orm):
    """It stays paused after the new model has run."""
    site = open_site(orm, "sqlite")
    site.put("a", "old")
    site.changes()
    site.sql(ADD_COLUMN)
    with Session(site.engine) as session:
        changes(session, NewNote, 0)
    with pytest.raises(ReplicationError, match="new column 'stars'"):
        site.changes()
