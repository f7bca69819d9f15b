"""Timestamps in real databases, which sort them as Python does."""

# pytest: slow

from __future__ import annotations

import json
import sqlite3
import warnings
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random
from typing import ClassVar

import psycopg
import pytest
import sqlalchemy
from sqlalchemy import (
    Column,
    Engine,
    MetaData,
    String,
    Table,
    collate,
    create_engine,
    func,
    insert,
    literal,
    select,
    type_coerce,
)
from sqlalchemy.exc import SAWarning, StatementError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from flocktime import Clock, InvalidTimestamp, Timestamp
from flocktime.integrations.psycopg import register
from flocktime.integrations.sqlalchemy import TimestampType
from flocktime.testing import SkewedSource
from tests.databases import samples
from tests.interpreters import run_python


def test_sqlite(rng: Random) -> None:
    """``sqlite3`` stores and compares timestamps without an adapter, and a converter returns them."""
    stamps = samples(rng, 3_000)
    low, high = sorted(stamps)[1_000], sorted(stamps)[2_000]
    sqlite3.register_converter("flocktime", Timestamp.from_bytes)
    with closing(sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)) as db:
        db.execute("CREATE TABLE events (at flocktime PRIMARY KEY)")
        db.executemany("INSERT INTO events VALUES (?)", [(stamp,) for stamp in stamps])
        assert [at for (at,) in db.execute("SELECT at FROM events ORDER BY at")] == sorted(stamps)
        between = db.execute("SELECT at FROM events WHERE at >= ? AND at < ? ORDER BY at DESC", (low, high)).fetchall()
        assert [at for (at,) in between] == sorted(stamps)[1_999:999:-1]
        assert db.execute("SELECT max(at), typeof(min(at)) FROM events").fetchone() == (bytes(Timestamp.MAX), "blob")


def test_other_drivers_are_not_answered() -> None:
    """A driver that asks for an object of its own with ``__conform__``, such as psycopg2, gets none."""
    assert Timestamp(5).__conform__(sqlite3.PrepareProtocol) == Timestamp(5).to_bytes()
    for protocol in (bytes, None, "PrepareProtocol"):
        assert Timestamp(5).__conform__(protocol) is None


@pytest.fixture
def connection(postgres: str) -> Iterator[psycopg.Connection]:
    with psycopg.connect(host=postgres, user="postgres") as connection:
        connection.execute("CREATE TEMPORARY TABLE events (at bytea PRIMARY KEY, paid bytea)")
        yield connection
        connection.rollback()


@pytest.mark.parametrize("binary", [False, True])
@pytest.mark.parametrize("placeholder", ["%s", "%t", "%b"])
def test_psycopg(connection: psycopg.Connection, rng: Random, placeholder: str, binary: bool) -> None:
    """psycopg stores, compares and returns timestamps, as text and in binary form."""
    register(connection, load=True)
    stamps = samples(rng, 2_000)
    low, high = sorted(stamps)[500], sorted(stamps)[1_000]
    with connection.cursor(binary=binary) as cursor:
        cursor.executemany(f"INSERT INTO events VALUES ({placeholder})", [(stamp,) for stamp in stamps])
        assert [at for (at,) in cursor.execute("SELECT at FROM events ORDER BY at")] == sorted(stamps)
        query = f"SELECT at, paid FROM events WHERE at >= {placeholder} AND at < {placeholder} ORDER BY at"
        assert cursor.execute(query, (low, high)).fetchall() == [(at, None) for at in sorted(stamps)[500:1_000]]


def test_psycopg_copies_and_quotes(connection: psycopg.Connection, rng: Random) -> None:
    """``COPY`` in both formats, arrays, and cursors that write the parameters into the query accept timestamps."""
    register(connection)
    stamps = samples(rng, 500)
    for form, some in (("text", stamps[:250]), ("binary", stamps[250:])):
        with connection.cursor().copy(f"COPY events (at) FROM STDIN (FORMAT {form})") as copy:
            for stamp in some:
                copy.write_row((stamp,))
    for kind in (psycopg.Cursor, psycopg.ClientCursor):
        rows = kind(connection).execute("SELECT at FROM events WHERE at = ANY(%s) ORDER BY at", (stamps,)).fetchall()
        assert [Timestamp.from_bytes(at) for (at,) in rows] == sorted(stamps)


@pytest.mark.parametrize("form", ["text", "binary"])
def test_psycopg_copies_by_type(connection: psycopg.Connection, form: str) -> None:
    """If ``set_types`` selects the dumper for ``bytea``, that dumper accepts both timestamps and ordinary bytes."""
    register(connection)
    stamp = Clock().now()
    connection.execute("CREATE TEMPORARY TABLE files (content bytea)")
    with connection.cursor().copy(f"COPY files FROM STDIN (FORMAT {form})") as copy:
        copy.set_types(["bytea"])
        copy.write_row([stamp])
        copy.write_row([b"%PDF"])
    assert connection.execute("SELECT content FROM files").fetchall() == [(stamp.to_bytes(),), (b"%PDF",)]


def test_inserts_change_few_pages(postgres: str, rng: Random) -> None:
    """Timestamps of several clocks go to the end of an index. Random ids change pages everywhere, which the log repeats."""
    clocks = [Clock(source=SkewedSource(rng.uniform(-0.005, 0.005))) for _ in range(16)]
    written = {}
    with psycopg.connect(host=postgres, user="postgres", autocommit=True) as connection:
        for kind, make in {
            "timestamps": lambda: bytes(rng.choice(clocks).now()),
            "random": lambda: rng.randbytes(16),
        }.items():
            connection.execute(f"CREATE TABLE {kind} (id bytea PRIMARY KEY)")
            for count in (50_000, 2_000):
                connection.execute("CHECKPOINT")
                (before,) = connection.execute("SELECT pg_current_wal_lsn()").fetchone()
                with connection.cursor().copy(f"COPY {kind} FROM STDIN") as copy:
                    for _ in range(count):
                        copy.write_row((make(),))
            (written[kind],) = connection.execute("SELECT pg_current_wal_lsn() - %s::pg_lsn", (before,)).fetchone()
    assert written["random"] > 3 * written["timestamps"], written


def test_psycopg_refuses_other_bytes(connection: psycopg.Connection) -> None:
    """Bytes that are no timestamp raise ``InvalidTimestamp``, and only where timestamps are to be returned."""
    with connection.cursor() as cursor:
        register(cursor, load=True)
        for binary in (False, True):
            with pytest.raises(InvalidTimestamp):
                cursor.execute("SELECT 'abc'::bytea", binary=binary).fetchone()
    assert connection.execute("SELECT 'abc'::bytea").fetchone() == (b"abc",)


class Base(DeclarativeBase):
    type_annotation_map: ClassVar = {Timestamp: TimestampType}


class Event(Base):
    __tablename__ = "events"

    at: Mapped[Timestamp] = mapped_column(primary_key=True)
    paid: Mapped[Timestamp | None] = mapped_column(index=True)
    number: Mapped[int] = mapped_column(server_default="7")


@pytest.fixture(params=["sqlite", "postgresql", "mariadb"])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    if request.param == "sqlite":
        engine = create_engine("sqlite://")
    elif request.param == "postgresql":
        engine = create_engine(f"postgresql+psycopg://postgres@/?host={request.getfixturevalue('postgres')}")
    else:
        engine = create_engine(f"mariadb+pymysql://root@/test?unix_socket={request.getfixturevalue('mariadb')}")
    with warnings.catch_warnings():
        warnings.simplefilter("error", SAWarning)
        Base.metadata.create_all(engine)
        yield engine
        Base.metadata.drop_all(engine)
    engine.dispose()


def test_sqlalchemy(engine: Engine, rng: Random) -> None:
    """The database sorts, compares and indexes timestamps in their order, and a missing one is ``None``."""
    stamps = samples(rng, 3_000)
    low, high = sorted(stamps)[1_000], sorted(stamps)[2_000]
    with Session(engine) as session:
        session.add_all(Event(at=stamp, paid=stamp if stamp < high else None) for stamp in stamps)
        session.commit()
        assert session.scalars(select(Event.at).order_by(Event.at)).all() == sorted(stamps)
        between = select(Event.at).where(Event.paid.between(low, high)).order_by(Event.paid.desc())
        assert session.scalars(between).all() == sorted(stamps)[1_999:999:-1]
        assert set(session.scalars(select(Event.at).where(Event.paid.is_(None)))) == set(sorted(stamps)[2_000:])
        assert len(session.scalars(select(Event).where(Event.at.in_(stamps[:9]))).all()) == 9
        event = session.get_one(Event, low)
        assert (event.paid, event.number) == (low, 7)


def test_sqlalchemy_beside_psycopg(postgres: str) -> None:
    """Columns also have timestamps on a connection that returns them instead of bytes."""
    engine = create_engine(f"postgresql+psycopg://postgres@/?host={postgres}")
    with engine.connect() as connection:
        register(connection.connection.driver_connection, load=True)  # type: ignore[arg-type]
        assert connection.scalar(select(literal(Timestamp(5), TimestampType))) == Timestamp(5)
    engine.dispose()


def test_sqlalchemy_wrong_values(engine: Engine) -> None:
    """A value that is no timestamp is refused before the database sees it; one in the database is not returned."""
    with Session(engine) as session:
        for wrong in (5, "2026", Timestamp(5).to_bytes(), Timestamp(5).to_str()):
            with pytest.raises(
                StatementError, match=f"must be a Timestamp or None, not {type(wrong).__name__}"
            ) as refused:
                session.execute(insert(Event).values(at=wrong))
            assert isinstance(refused.value.orig, TypeError)
            session.rollback()
        with pytest.raises(InvalidTimestamp):
            session.execute(select(type_coerce(func.nullif(b"short", b""), TimestampType))).all()


def test_sqlalchemy_columns(engine: Engine) -> None:
    """Each column has 16 bytes, and the type says in Python what it contains."""
    names = {"sqlite": "BLOB", "postgresql": "BYTEA", "mariadb": "BINARY(16)"}
    (at, *_) = sqlalchemy.inspect(engine).get_columns("events")
    assert str(at["type"]) == names[engine.dialect.name]
    assert Event.__table__.c.at.type.python_type is Timestamp
    assert repr(Event.__table__.c.at.type) == "TimestampType()", "Alembic writes it into migrations"


def test_text(engine: Engine, rng: Random) -> None:
    """A column with the text of the timestamps has their order too, whatever the language of the database."""
    stamps = samples(rng, 1_000)
    collations = {"postgresql": ["C", "en-US-x-icu", "de-x-icu"], "mariadb": ["latin1_german2_ci", "latin1_bin"]}
    with engine.connect() as connection:
        texts = Table("texts", MetaData(), Column("at", String(51)), prefixes=["TEMPORARY"])
        texts.create(connection)
        connection.execute(insert(texts), [{"at": str(stamp)} for stamp in stamps])
        for collation in [None, *collations.get(engine.dialect.name, [])]:
            order = texts.c.at if collation is None else collate(texts.c.at, collation)
            assert connection.scalars(select(texts.c.at).order_by(order)).all() == [
                str(stamp) for stamp in sorted(stamps)
            ]


@pytest.mark.parametrize("vendor", ["sqlite3", "postgresql", "mysql"])
def test_django(vendor: str, request: pytest.FixtureRequest, tmp_path: Path) -> None:
    """In a Django project, migrations, queries, fixtures, forms and the admin work with timestamps on each database."""
    database = {"ENGINE": f"django.db.backends.{vendor}", "NAME": ":memory:"}
    if vendor == "postgresql":
        database |= {"NAME": "postgres", "USER": "postgres", "HOST": request.getfixturevalue("postgres")}
    elif vendor == "mysql":
        database |= {"NAME": "test", "USER": "root", "HOST": request.getfixturevalue("mariadb")}
    command = ["-P", "-m", "tests.integrations.django_shop", json.dumps(database)]
    run_python(*command, cwd=tmp_path)
