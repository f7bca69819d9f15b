"""What only SQLAlchemy has: its ways to write, its mappings, asyncio and Alembic."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from uuid import UUID, uuid4

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import mysql, postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import (
    DeclarativeBase,
    Mapped,
    MappedAsDataclass,
    Session,
    aliased,
    mapped_column,
    relationship,
    scoped_session,
    sessionmaker,
)

from flocktime import Clock, Timestamp
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes, cursor
from flocktime.integrations.sqlalchemy import NowAfter, TimestampType, fill_timestamps
from flocktime.testing import SkewedSource
from tests.docs.pages import source
from tests.interpreters import run_python
from tests.orms.sites import exchange
from tests.orms.tables import Clocked, Note


def _set_attribute(session):
    session.get(Note, "key").text = "new"


def _merge_stale_copy(session):
    session.merge(Note(id="key", text="new", sync_version=Timestamp(1), sync_position=1))


WRITES = {
    "attribute": _set_attribute,
    "merge": _merge_stale_copy,
    "update": lambda session: session.execute(sa.update(Note).values(text="new")),
    "query": lambda session: session.query(Note).update({"text": "new"}),
    "by key": lambda session: session.execute(sa.update(Note), [{"id": "key", "text": "new"}]),
    "core": lambda session: session.connection().execute(Note.__table__.update().values(text="new")),
    "mappings": lambda session: session.bulk_update_mappings(Note, [{"id": "key", "text": "new"}]),
}


def test_each_way_to_write_is_replicated(open_site, engine_name) -> None:
    """The write wins against the row of a clock that is an hour ahead."""
    ahead, site = open_site("sqlalchemy", engine_name, offset_s=3600), open_site("sqlalchemy", engine_name)
    for name, write in WRITES.items():
        ahead.put("key", name)
        exchange(site, ahead)
        with site.transaction():
            site.model("Note")
            write(site.session)
        exchange(ahead, site)
        assert ahead.notes() == site.notes() == {"key": "new"}, name
    with site.transaction():
        site.session.add(Note(id="copy", text="", sync_version=Timestamp(1), sync_position=1))
    assert ahead.pull(site) == 1


def test_writes_that_are_refused(open_site, engine_name) -> None:
    """Each raises an error with the remedy, and changes nothing."""
    site = open_site("sqlalchemy", engine_name)
    site.put("key", "old")
    before, session, row = site.versions(), site.session, {"id": "key", "text": "new"}
    if engine_name in ("mysql", "mariadb"):
        upsert = mysql.insert(Note).values(row).on_duplicate_key_update(text="new")
    else:
        insert = (postgresql if engine_name == "postgresql" else sqlite).insert(Note).values(row)
        upsert = insert.on_conflict_do_update(index_elements=["id"], set_={"text": "new"})
        with site.transaction():
            session.execute(insert.on_conflict_do_nothing())
    for message, write in [
        ("Set deleted = True", lambda: session.delete(session.get(Note, "key"))),
        ("Set deleted = True", lambda: session.execute(sa.delete(Note))),
        ("Set deleted = True", lambda: session.execute(Note.__table__.delete())),
        ("Set deleted = True", lambda: session.query(Note).delete()),
        ("cannot change", lambda: setattr(session.get(Note, "key"), "id", "other")),
        ("cannot change", lambda: session.execute(sa.update(Note).values(id="other"))),
        ("upsert", lambda: session.execute(upsert)),
        (
            "Set deleted = True",
            lambda: session.execute(sa.select(Note).from_statement(sa.delete(Note).returning(Note))),
        ),
        ("Set deleted = True", lambda: session.execute(sa.delete(aliased(Note)))),
        ("an alias", lambda: session.execute(sa.update(aliased(Note)).values(text="new"))),
        ("cannot change", lambda: session.execute(Note.__table__.update(), {"id": "other"})),
        ("cannot change", lambda: session.execute(sa.update(Note).ordered_values((Note.id, "other")))),
        ("sets notes.sync_position", lambda: session.execute(sa.insert(Note).values([{**row, "sync_position": 1}]))),
        ("sets notes.sync_version", lambda: session.execute(sa.update(Note).values(sync_version=Timestamp(1)))),
        ("sets notes.sync_position", lambda: session.execute(sa.update(Note), [{**row, "sync_position": 1}])),
        (
            "sets notes.sync_position",
            lambda: session.execute(sa.insert(Note), [{**row, "id": "new", "sync_position": 1}]),
        ),
    ]:
        with pytest.raises(ReplicationError, match=message), site.transaction():
            write()
    assert site.versions() == before


def _cascading(base):
    sa.Table("owners", base.metadata, sa.Column("id", sa.Integer, primary_key=True))
    return {"owner": mapped_column(sa.ForeignKey("owners.id", ondelete="SET NULL"))}


def _many_to_many(base):
    class Tag(base):
        __tablename__ = "tags"
        id: Mapped[int] = mapped_column(primary_key=True)

    links = sa.Table(
        "links", base.metadata, sa.Column("a", sa.ForeignKey("things.id")), sa.Column("b", sa.ForeignKey("tags.id"))
    )
    return {"tags": relationship(Tag, secondary=links)}


def _model(base, mixin=Clocked, **attributes):
    key = mapped_column(sa.Uuid, primary_key=True, default=uuid4)
    return type("Thing", (mixin, base), {"__tablename__": "things", "id": key, **attributes})


@pytest.mark.parametrize(
    ("attributes", "message"), [(_cascading, "SET NULL on things.owner"), (_many_to_many, "viewonly")]
)
def test_mappings_that_change_rows_unseen(base, attributes, message) -> None:
    """They are refused before the first use."""
    _model(base, **attributes(base))
    with pytest.raises(ReplicationError, match=message):
        base.registry.configure()


def test_a_model_needs_a_valid_clock_and_one_table(base, new_session) -> None:
    """Single-table inheritance works."""
    key = mapped_column(sa.Uuid, primary_key=True)
    with pytest.raises(ReplicationError, match="sync_clock must be a Clock or a Flock, not str"):
        type("Other", (Replicated, base), {"__tablename__": "others", "sync_clock": "clock", "id": key})
    thing = _model(base, kind=mapped_column(sa.String(9)), __mapper_args__={"polymorphic_on": "kind"})
    lamp = type(
        "Lamp", (thing,), {"watts": mapped_column(sa.Integer), "__mapper_args__": {"polymorphic_identity": "lamp"}}
    )
    sender, receiver = new_session(base), new_session(base)
    sender.add(lamp(watts=9))
    sender.commit()
    apply(receiver, thing, changes(sender, lamp))
    assert receiver.query(lamp).one().watts == 9
    with pytest.raises(ReplicationError, match="several tables"):

        class Chair(thing):
            __tablename__, __mapper_args__ = "chairs", {"polymorphic_identity": "chair"}
            id = mapped_column(sa.ForeignKey("things.id"), primary_key=True)


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        (lambda: {"id": mapped_column(sa.Integer, primary_key=True)}, "auto-incremented"),
        (lambda: {"line": mapped_column(sa.Integer, sa.Sequence("lines"), primary_key=True)}, "auto-incremented"),
        (lambda: {"email": mapped_column(sa.Text, unique=True)}, "the unique email"),
        (lambda: {"email": mapped_column(sa.Text, unique=True, index=True)}, "the unique email"),
        (lambda: {"parent": mapped_column(sa.ForeignKey("things.id"))}, "leads back to it"),
    ],
)
def test_tables_that_only_send(base, new_session, attributes, message) -> None:
    """``apply`` refuses them."""
    thing = _model(base, **attributes())
    session = new_session(base, "postgresql")
    session.add(thing())
    session.commit()
    batch = changes(session, thing)
    assert len(batch["rows"]) == 1
    with pytest.raises(ReplicationError, match=message):
        apply(session, thing, batch)


class Reversed(sa.TypeDecorator):
    """Stands for an encrypted column."""

    impl, cache_ok = sa.Text, True

    def process_bind_param(self, value, dialect):
        return value[::-1]

    def process_result_value(self, value, dialect):
        return value[::-1]


def test_custom_types_arrays_and_schemas(base, new_session) -> None:
    """Custom types travel as they are stored. A type without a form in JSON is refused by name."""
    sa.event.listen(base.metadata, "before_create", sa.DDL("CREATE SCHEMA shop"))
    columns = {"secret": Reversed, "pickled": sa.PickleType, "keys": sa.ARRAY(sa.Uuid), "tree": postgresql.JSONB}
    columns["tags"] = sa.JSON().with_variant(sa.ARRAY(sa.Text), "postgresql")
    attributes = {name: mapped_column(kind, nullable=False) for name, kind in columns.items()}
    thing = _model(base, **attributes, range=mapped_column(postgresql.INT4RANGE), __table_args__={"schema": "shop"})
    sender, receiver = new_session(base, "postgresql"), new_session(base, "postgresql")
    values = {"secret": "abc", "pickled": {1, 2}, "keys": [uuid4(), None], "tree": None, "tags": ["a"]}
    sender.add(thing(**values))
    sender.commit()
    batch = changes(sender, thing)
    assert batch["rows"][0]["secret"] == "cba"
    apply(receiver, thing, batch, "sender")
    assert {name: getattr(receiver.query(thing).one(), name) for name in values} == values
    sender.query(thing).one().range = postgresql.Range(1, 5)
    sender.commit()
    with pytest.raises(ReplicationError, match="things has a value of the type Range"):
        changes(sender, thing)


def test_a_dataclass(new_session) -> None:
    """The columns of the mixin are no arguments of its constructor."""

    class Base(MappedAsDataclass, DeclarativeBase):
        pass

    class Thing(Clocked, Base):
        __tablename__ = "things"
        id: Mapped[UUID] = mapped_column(primary_key=True)

    session = new_session(Base)
    session.add(Thing(uuid4()))
    session.commit()
    assert [row["deleted"] for row in changes(session, Thing)["rows"]] == [False]


def test_kinds_of_sessions(open_site, engine_name) -> None:
    """Those of Flask-SQLAlchemy, of engines with autocommit, and of tests that roll back all work."""
    site = open_site("sqlalchemy", engine_name)
    site.put("key", "text")
    assert len(changes(scoped_session(sessionmaker(site.engine)), Note)["rows"]) == 1
    site.put("key", "text")
    assert len(changes(Session(site.engine.execution_options(isolation_level="AUTOCOMMIT")), Note)["rows"]) == 1
    with site.engine.connect() as connection, connection.begin():
        assert len(changes(Session(connection, join_transaction_mode="create_savepoint"), Note)["rows"]) == 1
        with pytest.raises(ReplicationError, match="without a transaction"):
            changes(Session(connection), Note)
    with pytest.raises(TypeError, match="session must be a Session, not Engine"):
        changes(site.engine, Note)
    with pytest.raises(TypeError, match="derives from Replicated"):
        changes(site.session, "notes")


def test_a_writer_at_repeatable_read(open_site) -> None:
    """On PostgreSQL, numbering a row is an update that such a writer must retry after."""
    site = open_site("sqlalchemy", "postgresql")
    site.put("key", "old")
    with Session(site.engine.execution_options(isolation_level="REPEATABLE READ")) as writer:
        note = writer.get(Note, "key")
        since = site.changes()["cursor"]
        note.text = "new"
        with pytest.raises(sa.exc.OperationalError, match="serialize"):
            writer.commit()
        writer.rollback()
        note.text = "new"
        writer.commit()
    assert [row["text"] for row in site.changes(since)["rows"]] == ["new"]


@pytest.mark.parametrize("driver", ["sqlite+aiosqlite", "postgresql+asyncpg", "postgresql+psycopg", "mysql+asyncmy"])
def test_asyncio(open_site, driver) -> None:
    """The functions work through ``run_sync``, and the error says so."""
    ahead, site = open_site("sqlalchemy", "sqlite", offset_s=3600), open_site("sqlalchemy", driver.partition("+")[0])
    ahead.put("key", "old")
    batch = ahead.changes()

    async def work():
        url = site.url.difference_update_query(["ssl_disabled"])  # Only PyMySQL has this option.
        engine = create_async_engine(url.set(drivername=driver))
        try:
            async with AsyncSession(engine) as session:
                await session.run_sync(apply, site.model("Note"), batch, "ahead")
                (await session.get(Note, "key")).text = "new"
                assert await session.run_sync(cursor, Note, "ahead") == batch["cursor"]
                await session.commit()
                with pytest.raises(TypeError, match="run_sync"):
                    changes(session, Note)
                return await session.run_sync(changes, Note)
        finally:
            await engine.dispose()

    ahead.apply(asyncio.run(work()))
    assert ahead.notes() == {"key": "new"}


def test_a_column_that_sets_itself(base, new_session, engine_name) -> None:
    """It follows the clock, or rises by one count if the row is ahead. Models can share it through a mixin."""
    clock = Clock()

    class Changed:
        changed: Mapped[Timestamp | None] = mapped_column(
            "at", TimestampType, default=clock.now, onupdate=NowAfter(clock)
        )

    class Order(Changed, base):
        __tablename__ = "orders"
        id: Mapped[int] = mapped_column(primary_key=True)
        count: Mapped[int] = mapped_column(default=0)

    _model(base, Changed)
    session, future = new_session(base, engine_name), clock.now() + timedelta(days=9000)
    session.add_all(orders := [Order(), Order(changed=future), Order(changed=sa.null())])
    session.commit()
    for _ in range(3):
        before, now = [order.changed or Timestamp.MIN for order in orders], clock.now()
        orders[0].count += 1
        session.execute(sa.update(Order).where(Order.id != orders[0].id).values(count=Order.count + 1))
        session.commit()
        assert all(order.changed > max(old, now) for order, old in zip(orders, before, strict=True))
    assert (orders[0].changed.node, orders[1].changed.physical_us) == (clock.node, future.physical_us)
    assert "now_after()" in str(sa.update(Order).values(count=1))
    with pytest.raises(sa.exc.CompileError, match="must be the onupdate"):
        session.execute(sa.update(Order).values(changed=NowAfter(clock)))


@pytest.mark.parametrize("engine_name", ["postgresql", "mariadb", "mysql"])
def test_the_audit_trail(new_session, engine_name) -> None:
    """Four instances with wrong clocks run the documented recipe at once. The entries sort in the order of their transactions."""
    recipe = {"__name__": "__recipe__"}
    code = source("guide/databases.md", "with_for_update").partition("\nengine = ")[0]
    exec(compile(code, "guide/databases.md", "exec", dont_inherit=True), recipe)
    entry, session = recipe["Entry"], new_session(recipe["Base"], engine_name)
    session.add(recipe["Account"](id=1))
    session.commit()
    order = []

    def work(offset_s):
        clock = Clock(source=SkewedSource(offset_s))
        with Session(session.bind) as own:
            for number in range(25):
                recipe["record"](own, clock, 1, action := f"{offset_s} {number}")
                order.append(action)  # under the lock
                own.commit()

    with ThreadPoolExecutor() as pool:
        list(pool.map(work, [-0.2, 0, 0.4, 3600]))
    assert session.scalars(sa.select(entry.action).order_by(entry.at)).all() == order


def test_old_rows_keep_their_order(new_database, engine_name, rng) -> None:
    """Equal times are ordered by key, and a missing time comes first. Filled cells and other columns stay."""
    engine, start = sa.create_engine(new_database(engine_name), poolclass=sa.NullPool), datetime(2024, 3, 31, 1)
    default = sa.text("CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP") if engine_name in ("mysql", "mariadb") else None
    columns = [sa.Column("shop", sa.Uuid, primary_key=True), sa.Column("id", sa.Integer, primary_key=True)]
    columns += [sa.Column("created", sa.DateTime, server_default=default), sa.Column("at", TimestampType)]
    table = sa.Table("orders", sa.MetaData(), *columns)
    times = [None, *(start + timedelta(seconds=second) for second in range(40))]
    rows = [{"shop": UUID(int=key % 3), "id": key, "created": rng.choice(times), "at": None} for key in range(1200)]
    rows.append({"shop": UUID(int=0), "id": -1, "created": times[-1], "at": Timestamp.MAX})
    with engine.begin() as connection:
        table.create(connection)
        connection.execute(table.insert(), rows)
        assert [fill_timestamps(connection, "orders", "at", source="created") for _ in range(2)] == [1200, 0]
        found = connection.execute(table.select().order_by(table.c.at)).all()
        for arguments, error in [(("nothing", "created"), ValueError), (("at", "id"), TypeError)]:
            with pytest.raises(error, match=r"orders"):
                fill_timestamps(connection, "orders", arguments[0], source=arguments[1])
    expected = sorted(rows[:-1], key=lambda row: (row["created"] or datetime.min, row["shop"], row["id"]))
    assert [(row.id, row.created) for row in found] == [(row["id"], row["created"]) for row in [*expected, rows[-1]]]
    assert len({row.at for row in found}) == len(rows)
    assert found[-2].at.to_datetime() == times[-1].replace(tzinfo=UTC)


MODEL = """
from datetime import datetime
from sqlalchemy import String
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column
from flocktime import Clock, Timestamp
from flocktime.integrations.replication.sqlalchemy import Replicated
from flocktime.integrations.sqlalchemy import NowAfter, TimestampType
class Base(DeclarativeBase): ...
class Order({bases}):
    __tablename__, sync_clock = "orders", Clock()
    id: Mapped[str] = mapped_column(String(9), primary_key=True)
    created_at: Mapped[datetime]
    {column}
"""
MIGRATE = """
import re, sys, sqlalchemy as sa
from pathlib import Path
from sqlalchemy.orm import Session
from flocktime.integrations.replication.sqlalchemy import changes
from alembic import command, config  # after flocktime, which must notice it nevertheless

def edit(path, old, new):
    Path(path).write_text(Path(path).read_text().replace(old, new))

def generate(model):
    Path("model.py").write_text(model)
    command.revision(settings, autogenerate=True)
    command.upgrade(settings, "head")

url, old_model, new_model, fill = sys.argv[1:]
command.init(config.Config("alembic.ini"), "migrations")
settings = config.Config("alembic.ini")
settings.set_main_option("sqlalchemy.url", url.replace("%", "%%"))
edit("migrations/env.py", "target_metadata = None", "import runpy; target_metadata = runpy.run_path('model.py')['Base'].metadata")
generate(old_model)
with sa.create_engine(url).begin() as connection:
    connection.exec_driver_sql("INSERT INTO orders VALUES ('b', '2024-01-01 00:00:00'), ('a', '2025-01-01 00:00:00')")
generate(new_model)
with open(command.revision(settings).path, "a") as file:
    file.write(fill)
command.upgrade(settings, "head")
command.check(settings)
new_model += '''
    sync_by_column = True
class Line(Replicated, Base):
    __tablename__, sync_clock, sync_by_column = "lines", Clock(), True
    at: Mapped[Timestamp] = mapped_column(TimestampType, primary_key=True)
'''
generate(new_model)
command.check(settings)
exec(new_model)
assert changes(Session(sa.create_engine(url)), Line)["rows"] == []
rows = changes(Session(sa.create_engine(url)), Order)["rows"]
assert [(row["id"], row["changed"][6:10], row["deleted"]) for row in rows] == [("a", "2025", False), ("b", "2024", False)], rows
"""


def test_alembic(new_database, engine_name, tmp_path) -> None:
    """With the default template, generated migrations add replication, a column and cell versions to a table with rows.

    They also create a replicated table. The documented migration fills the new column.
    """
    column = "changed: Mapped[Timestamp | None] = mapped_column(TimestampType, default=NowAfter(), onupdate=NowAfter())"
    models = [MODEL.format(bases="Base", column=""), MODEL.format(bases="Replicated, Base", column=column)]
    command = [
        "-c",
        MIGRATE,
        str(new_database(engine_name)),
        *models,
        source("guide/databases.md", "op.get_bind()"),
    ]
    run_python(*command, cwd=tmp_path)
