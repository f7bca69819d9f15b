"""On SQLite, a replicated write waits for another writer. A transaction that has read first would fail at once instead."""

import sqlite3
from contextlib import closing, contextmanager, nullcontext

import pytest
import sqlalchemy as sa
from django.db import OperationalError, connections, models, transaction
from sqlalchemy.orm import mapped_column

from tests.orms.django_music import REPLICATED, Album, Artist, Clerk, Click, Hiding, Label, Review
from tests.orms.django_project import routed
from tests.orms.sqlalchemy_music import Synced, declare, fill


@contextmanager
def locks_before_reading(driver, path):
    """Check that the block writes, and holds the write lock at each SELECT inside a transaction."""
    unlocked, changes = [], driver.total_changes

    def probe(sql):
        if sql.startswith("SELECT") and driver.in_transaction and not is_locked(path):
            unlocked.append(sql)

    driver.set_trace_callback(probe)
    yield
    assert not unlocked and driver.total_changes > changes


def is_locked(path):
    with closing(sqlite3.connect(path, timeout=0)) as other:
        try:
            other.execute("BEGIN IMMEDIATE")
        except sqlite3.OperationalError:
            return True
    return False


@contextmanager
def another_writer(driver, path):
    driver.execute("PRAGMA busy_timeout = 1")
    with closing(sqlite3.connect(path)) as other:
        other.execute("BEGIN IMMEDIATE")
        yield


@contextmanager
def read_only(driver, _path):
    driver.execute("PRAGMA query_only = ON")
    yield
    driver.execute("PRAGMA query_only = OFF")


SQLALCHEMY_WRITES = {
    "add a child": lambda session, m: session.add(m.Book(by=1)),
    "add a key": lambda session, m: session.add(m.Book(id=9)),
    "add a unique value": lambda session, m: session.add(m.Author(name="cy")),
    "add a link": lambda session, m: session.add(m.Loan(book=1, reader=1)),
    "insert many": lambda session, m: session.execute(sa.insert(m.Book), [{"id": 8}, {"id": 9}]),
    "update": lambda session, m: session.execute(sa.update(m.Author).values(stars=1)),
    "update a unique value": lambda session, m: session.execute(sa.update(m.Author), [{"id": 1, "name": "cy"}]),
    "update a reference": lambda session, m: session.execute(sa.update(m.Book).values(by=2)),
    "assign an expired attribute": lambda _, m: setattr(m.ann, "stars", 1),
    "delete": lambda session, m: session.execute(sa.delete(m.Author).filter_by(id=2)),
    "delete a plain parent": lambda session, m: session.execute(m.shelves.delete()),
}


@pytest.mark.parametrize("begin", ["BEGIN", "SAVEPOINT first"])
@pytest.mark.parametrize("write", SQLALCHEMY_WRITES)
def test_sqlalchemy_locks_before_it_reads(base, new_session, write, begin):
    """The checks of a write run under the lock, even if the application has begun the transaction."""
    m = declare(base, by_column=True)
    m.shelves = sa.Table("shelves", base.metadata, sa.Column("id", sa.Integer, primary_key=True))

    class Order(Synced, base):
        __tablename__ = "order"  # This name needs quotes.
        id = mapped_column(sa.Integer, primary_key=True)
        shelf = mapped_column(sa.ForeignKey("shelves.id"))

    session = new_session(base)
    session.execute(m.shelves.insert())
    fill(session, m)
    m.ann = session.get(m.Author, 1)
    session.expire(m.ann, ["stars"])
    session.execute(sa.text(begin))
    with locks_before_reading(session.connection().connection.driver_connection, session.bind.url.database):
        SQLALCHEMY_WRITES[write](session, m)
        session.flush()


@pytest.mark.parametrize("first", ["SELECT 1", "BEGIN"])
@pytest.mark.parametrize("obstacle", [another_writer, read_only])
def test_sqlalchemy_needs_no_lock_for_an_unchanged_value(base, new_session, obstacle, first):
    """The assignment of an expired attribute fails only if its value differs."""
    m = declare(base, by_column=True)
    session = new_session(base)
    fill(session, m)
    ann, path = session.get(m.Author, 1), session.bind.url.database

    def assign(stars):
        session.expire(ann, ["stars"])
        ann.stars = stars
        session.flush()

    assign(ann.stars)
    assert not is_locked(path)
    session.execute(sa.text(first))
    with obstacle(session.connection().connection.driver_connection, path):
        assign(ann.stars)
        with pytest.raises(sa.exc.OperationalError, match=r"locked|readonly"):
            assign(99)


@pytest.mark.parametrize("write", ["add a key", "add a unique value", "insert many", "update a unique value"])
def test_sqlalchemy_looks_for_tombstones_without_the_lock(base, new_session, write):
    """Before the driver has begun a transaction, the search for tombstones blocks no other writer."""
    m = declare(base)
    session, locked = new_session(base), []
    fill(session, m)

    @sa.event.listens_for(session.bind, "before_cursor_execute")
    def probe(_connection, _cursor, sql, *_):
        if sql.startswith("SELECT"):
            locked.append(is_locked(session.bind.url.database))

    SQLALCHEMY_WRITES[write](session, m)
    session.flush()
    assert locked and not any(locked)


def test_sqlalchemy_keeps_a_write_that_is_still_returning_rows(base, new_session):
    """The driver begins no transaction for a statement with a CTE."""
    m = declare(base)
    jobs = sa.Table("jobs", base.metadata, sa.Column("id", sa.Integer, primary_key=True))
    session = new_session(base)
    session.execute(jobs.insert(), [{"id": key} for key in range(5)])
    session.commit()
    first = sa.select(jobs).order_by(jobs.c.id).limit(4).cte()
    for key in session.scalars(jobs.delete().where(jobs.c.id.in_(sa.select(first))).returning(jobs.c.id)):
        session.execute(sa.insert(m.Author).values(name=str(key)))
    session.commit()
    assert session.scalars(sa.select(jobs)).all() == [4]


def test_sqlalchemy_writes_while_another_connection_reads(base, new_session):
    """With a rollback journal, only the application's own commit must wait for readers."""
    m = declare(base)
    session = new_session(base)
    session.execute(sa.text("PRAGMA journal_mode = DELETE"))
    fill(session, m)
    with session.bind.connect() as reader:
        for name in reader.scalars(sa.select(m.Author.name)):
            session.execute(sa.insert(m.Author).values(name=f"copy of {name}"))
    session.commit()
    assert "copy of ann" in session.scalars(sa.select(m.Author.name)).all()


@pytest.mark.parametrize(("kind", "value"), [(sa.String(40), "a"), (sa.Boolean, True)])
def test_sqlalchemy_takes_a_key_from_another_connection(base, new_session, kind, value):
    """A column's default can write in a transaction of its own."""

    def next_key():
        with session.bind.begin() as connection:
            return connection.execute(counter.insert()).lastrowid

    class Product(Synced, base):
        __tablename__ = "products"
        id = mapped_column(sa.Integer, primary_key=True, default=next_key)
        code = mapped_column(kind, unique=True, nullable=False)

    counter = sa.Table("counter", base.metadata, sa.Column("id", sa.Integer, primary_key=True))
    session = new_session(base)
    session.add(Product(code=value))
    assert session.scalars(sa.select(Product.id)).all() == [1]


def test_sqlalchemy_locks_after_a_begin_of_the_application(base, new_session):
    """That also holds if the engine is in autocommit mode."""
    m, locked = declare(base), []
    url = new_session(base).bind.url
    engine = sa.create_engine(url, isolation_level="AUTOCOMMIT", poolclass=sa.NullPool)
    sa.event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))

    @sa.event.listens_for(engine, "before_cursor_execute")
    def probe(_connection, _cursor, sql, *_):
        if sql.startswith("SELECT"):
            locked.append(is_locked(url.database))

    with sa.orm.Session(engine) as session:
        SQLALCHEMY_WRITES["add a key"](session, m)
        session.flush()
    assert locked and all(locked)


def test_sqlalchemy_locks_a_table_with_a_renamed_column(base, new_session):
    """The inherited columns can have other names in the database."""

    class Product(Synced, base):
        __tablename__ = "products"
        id = mapped_column(sa.Integer, primary_key=True)
        deleted = mapped_column("is_gone", sa.Boolean, key="deleted", default=False)
        sync_position = mapped_column("feed position", sa.BigInteger, key="sync_position")

    session = new_session(base)
    session.add(Product(id=1))
    assert session.execute(sa.delete(Product)).rowcount == 1


@pytest.mark.usefixtures("apps")
def test_django_locks_a_table_with_renamed_columns(new_alias):
    """The inherited fields can have other names in the database."""

    class Renamed(Hiding):
        deleted = models.BooleanField(default=False, db_column="is gone")
        sync_position = models.BigIntegerField(null=True, db_column="feed position")

    rows = Renamed.objects.using(new_alias(Renamed))
    rows.bulk_create([Renamed(pk=1)], ignore_conflicts=True)
    assert rows.count() == 1


@pytest.mark.usefixtures("apps")
def test_django_prepares_values_without_the_lock(new_alias):
    """A field's ``pre_save`` can write through another connection. If it reads through Django's, the lock is taken first."""
    locked = []

    class Serial(models.IntegerField):
        def pre_save(self, *_, **__):
            locked.append(is_locked(path))
            number = Ticket.objects.using(alias).count()
            locked.append(is_locked(path))
            return number

    class Ticket(Hiding):
        number = Serial(unique=True)

    alias = new_alias(Ticket)
    path = connections[alias].settings_dict["NAME"]
    Ticket.objects.using(alias).bulk_create([Ticket()], ignore_conflicts=True)
    assert locked[:2] == [False, True]


class Depot(models.Model):
    pass


class Crate(Hiding):
    depot = models.ForeignKey(Depot, models.DO_NOTHING)


DJANGO_WRITES = {
    "create": lambda: Label.objects.create(name="new"),
    "create with a tombstone's value": lambda: Label.objects.create(name="gone"),
    "update to a tombstone's value": lambda: Label.objects.update(name="gone"),
    "ignore conflicts": lambda: Label.objects.bulk_create([Label(name="new")], ignore_conflicts=True),
    "bulk update": lambda: Label.objects.bulk_update([Label(pk=1, name="new")], ["name"]),
    "save": lambda: Artist(pk=1, name="ann").save(),
    "save a fixture": lambda: models.Model.save_base(Artist(pk=1), raw=True),
    "delete an object": lambda: Label(pk=1).delete(),
    "delete a queryset": lambda: Review.objects.all().delete(),
    "delete a plain parent": lambda: Depot(pk=1).delete(),
    "remove a link": lambda: Album(pk=1).labels.remove(1),
    "clear links": lambda: Album(pk=1).labels.clear(),
}


@pytest.fixture
def database(new_alias):
    alias = new_alias(Clerk, *REPLICATED, Click, Depot, Crate)
    with routed(alias, alias):
        Album.objects.create(artist=Artist.objects.create()).labels.create(name="live")
        Label.objects.create(name="gone").delete()
        Depot.objects.create()
        yield connections[alias]


@pytest.mark.parametrize("block", [nullcontext, transaction.atomic])
@pytest.mark.parametrize("write", DJANGO_WRITES)
def test_django_locks_before_it_reads(database, write, block):
    """The checks of a write run under the lock, whether the application, Django or flocktime has begun the transaction."""
    Review.objects.create()
    with locks_before_reading(database.connection, database.settings_dict["NAME"]), block(database.alias):
        DJANGO_WRITES[write]()


def test_django_blocks_no_writer_without_a_change(database):
    """An unchanged object and an empty queryset of parents are only read."""
    review = Review.objects.create()
    with transaction.atomic(database.alias):
        review.save()
        Review.objects.update_or_create(pk=review.pk)
        Artist.objects.filter(pk=99).delete()
        assert not is_locked(database.settings_dict["NAME"])


@pytest.mark.parametrize("obstacle", [another_writer, read_only])
def test_django_deletes_nothing_without_the_lock(database, obstacle):
    """A deletion that matches no row succeeds where a write would fail."""
    with obstacle(database.connection, database.settings_dict["NAME"]), transaction.atomic(database.alias):
        assert Crate.objects.all().delete() == (0, {})


def test_a_timeout_raises_djangos_error(database):
    """The application catches the same exception as for a plain model."""
    database.connection.execute("PRAGMA busy_timeout = 1")
    with closing(sqlite3.connect(database.settings_dict["NAME"])) as other:
        other.execute("BEGIN IMMEDIATE")
        with pytest.raises(OperationalError, match="locked"):
            Album(pk=1).labels.clear()
