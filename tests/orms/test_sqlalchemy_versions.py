"""Versions in SQLAlchemy: of cells, under ``Session.merge``, and beside MariaDB's snapshot isolation."""

from __future__ import annotations

from datetime import timedelta

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session, mapped_column

from flocktime import Clock, Timestamp
from flocktime.integrations._shared.refusals import RefusalLog
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication._sqlalchemy import mariadb
from flocktime.integrations.replication.sqlalchemy import apply, changes
from flocktime.integrations.sqlalchemy import NowAfter, TimestampType
from tests.orms.tables import Account, Clocked, Comment, Note


def versions(session, table=Account.__table__, key="a"):
    """The versions of a row's cells. That of the row has the name ``""``."""
    row = session.execute(table.select().filter_by(id=key)).one()._asdict()
    return {name[len("sync_version_") :]: value for name, value in row.items() if name.startswith("sync_version")}


def raised(before, after):
    assert all(after[name] >= before[name] for name in before)
    return {name for name in before if after[name] > before[name]}


LOGINS = {
    "attribute": lambda session, new: setattr(session.get(Account, "a"), "login", new),
    "expression": lambda session, new: setattr(session.get(Account, "a"), "login", Account.login + "!"),
    "merge": lambda session, new: session.merge(Account(id="a", login=new, password="same")),
    "update": lambda session, new: session.execute(sa.update(Account).values(login=new)),
    "ordered": lambda session, new: session.execute(sa.update(Account).ordered_values((Account.login, new))),
    "query": lambda session, new: session.query(Account).update({"login": new}),
    "by key": lambda session, new: session.execute(sa.update(Account), [{"id": "a", "login": new}]),
    "core": lambda session, new: session.connection().execute(Account.__table__.update(), {"login": new}),
    "mappings": lambda session, new: session.bulk_update_mappings(Account, [{"id": "a", "login": new}]),
}


def test_a_write_raises_the_versions_of_its_cells(open_site, engine_name) -> None:
    """Each way to write raises only the assigned cell and the row, also above a clock that is an hour ahead."""
    ahead, site = open_site("sqlalchemy", "sqlite", offset_s=3600), open_site("sqlalchemy", engine_name)
    for each in (ahead, site):
        each.create("Account")
    ahead.save("Account", id="a", password="same", login="first")
    site.pull(ahead, "Account")
    session = site.session
    for name, write in LOGINS.items():
        before = versions(session)
        write(session, name)
        session.commit()
        assert raised(before, versions(session)) == {"", "login"}, name
    account, before = session.get(Account, "a"), versions(session)
    session.commit()
    account.password = "same"  # the commit has expired the loaded value
    session.commit()
    assert versions(session) == before
    account.password, account.deleted = "same", True
    session.commit()
    assert raised(before, versions(session)) == {"", "deleted"}
    with pytest.raises(ReplicationError, match=r"sets accounts\.sync_version_login"):
        session.execute(Account.__table__.update().values(sync_version_login=Timestamp(1)))


def test_the_cells_of_one_write_share_its_version(open_site, engine_name) -> None:
    """Otherwise two concurrent writes of the same columns could each win a part of them."""
    site = open_site("sqlalchemy", engine_name)
    site.create("Account")
    session = site.session
    session.add_all([Account(id="a"), Account(id="b", sync_version=Timestamp(1))])
    session.execute(sa.insert(Account), [{"id": "c"}, {"id": "d"}])
    session.execute(sa.insert(Account).values([{"id": "e"}, {"id": "f"}]))
    session.execute(sa.insert(Account).from_select(["id"], sa.select(sa.literal("g"))))
    for _ in range(2):
        for key in "abcdefg":
            (version,) = set(versions(session, key=key).values())
            assert version > Timestamp(1)
        session.execute(sa.update(Account).values(login="new", password="new", deleted=False))


def test_which_columns_have_cell_versions(base, new_session) -> None:
    """Renamed, self-updating and inherited columns have them, computed columns do not, and the model maps none."""

    class Thing(Clocked, base):
        __tablename__, sync_by_column = "things", True
        id = mapped_column(sa.String(9), primary_key=True)
        kind = mapped_column("sort", sa.String(9))
        edits = mapped_column(sa.Integer, default=0, onupdate=sa.literal_column("edits + 1"))
        twice = mapped_column(sa.Integer, sa.Computed("edits * 2"))
        __mapper_args__ = {"polymorphic_on": kind}  # noqa: RUF012

    class Lamp(Thing):
        watts = mapped_column("power", sa.Integer)
        __mapper_args__ = {"polymorphic_identity": "lamp"}  # noqa: RUF012

    session = new_session(base)
    session.add(Lamp(id="a"))
    session.flush()
    before = versions(session, Thing.__table__)
    assert set(before) == {"", "sort", "edits", "power", "deleted"}
    session.execute(sa.update(Lamp).values(watts=9))
    assert raised(before, versions(session, Thing.__table__)) == {"", "edits", "power"}
    assert not [key for key in sa.inspect(Lamp).attrs.keys() if key.startswith("sync_version_")]  # noqa: SIM118
    with pytest.raises(ReplicationError, match="has 64 bytes. The limit is 63"):
        Thing.long = mapped_column("x" * 51, sa.Integer)


def test_merge_never_moves_a_column_back(base, new_session, engine_name) -> None:
    """A greater merged value is kept unless the row has passed it meanwhile. An assignment still takes precedence."""
    clock = Clock()

    class Order(base):
        __tablename__ = "orders"
        id = mapped_column(sa.Integer, primary_key=True)
        count = mapped_column(sa.Integer)
        changed = mapped_column(TimestampType, default=clock.now, onupdate=NowAfter(clock))

    session, old = new_session(base, engine_name), clock.now()
    order = session.merge(Order(id=1, count=0, changed=old))
    session.commit()
    assert order.changed == old
    for count, stale in enumerate([old, old, None], 1):
        before = order.changed
        session.merge(Order(id=1, count=count, changed=stale))
        session.commit()
        assert (order.count, order.changed > before) == (count, True)
    later, latest = (clock.now() + timedelta(days=days) for days in (1, 3))
    session.merge(Order(id=1, changed=later))
    session.commit()
    assert order.changed == later
    session.connection().execute(Order.__table__.update().values(changed=latest))
    session.merge(Order(id=1, changed=later + timedelta(days=1)))
    session.commit()
    assert order.changed > latest
    order.changed = old
    session.commit()
    assert order.changed == old


@pytest.fixture
def snapshots(open_site):
    """A MariaDB site with a note, and a writer's session with the default of MariaDB 11.6.2."""
    site = open_site("sqlalchemy", "mariadb")
    options = {"init_command": "SET SESSION innodb_snapshot_isolation = ON"}
    with Session(sa.create_engine(site.url, connect_args=options, poolclass=sa.NullPool)) as writer:
        yield site, writer


def test_changes_aborts_no_writer_on_mariadb(snapshots, open_site) -> None:
    """``changes`` numbers a row between a writer's snapshot and its lock on that row."""
    site, writer = snapshots
    sender = open_site("sqlalchemy", "sqlite", offset_s=3600)
    sender.put("a", "received")
    writes = [
        lambda: setattr(writer.get(Note, "a"), "text", "new"),
        lambda: writer.execute(sa.update(Note).values(text="new")),
        lambda: writer.execute(sa.update(Note), [{"id": key, "text": "new"} for key in "ab"]),
        lambda: writer.get(Note, "a", with_for_update=True),
        lambda: writer.add(Comment(note_id="a", number=1)),
        lambda: writer.execute(sa.insert(Comment), [{"note_id": "a", "number": number} for number in (2, 3)]),
        lambda: apply(writer, Note, sender.changes()),
    ]
    for number, write in enumerate(writes):
        for key in "ab":
            site.put(key, f"{number}")
        writer.scalars(sa.select(Note)).all()
        site.changes()
        write()
        writer.flush()
        assert writer.scalar(sa.text("SELECT @@innodb_snapshot_isolation")) == 1
        writer.commit()
    assert site.notes()["a"] == "received"


def test_other_statements_keep_snapshot_isolation(snapshots, caplog, monkeypatch) -> None:
    """Raw SQL can still be aborted, and a warning then gives the remedy."""
    monkeypatch.setattr(mariadb, "_warnings", RefusalLog())
    site, writer = snapshots
    site.put("a", "old")
    writer.get(Note, "a")
    changes(site.session, Note)
    with pytest.raises(sa.exc.OperationalError, match="1020"):
        writer.execute(sa.text("SELECT id, text FROM notes FOR UPDATE"))
    assert 'isolation_level="READ COMMITTED"' in caplog.text


def test_a_pending_edit_follows_the_batch(open_site, engine_name) -> None:
    """``apply`` flushes the session after the clock has merged the batch, so the later edit wins against a fast clock."""
    sender, receiver = open_site("sqlalchemy", "sqlite", offset_s=0.45), open_site("sqlalchemy", engine_name)
    receiver.put("a", "first")
    with receiver.transaction():
        note = receiver.session.get(receiver.model("Note"), "a")
        sender.put("a", "remote")
        batch = sender.changes()
        note.text = "local and later"
        receiver.apply(batch, "eu")
    assert receiver.notes() == {"a": "local and later"}
