"""What replicated rows cost: for each write, for a pull, for a batch from a large table, and for writers beside a reader.

Takes 4 min. Needs PostgreSQL.
"""

from __future__ import annotations

import json
import sys
import time
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from threading import Event
from typing import TYPE_CHECKING, Any

import sqlalchemy as sa
from benches.common.command import run
from sqlalchemy.dialects.sqlite import insert
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from tests.campaigns.common.figures import Table
from tests.databases import postgres_primary

from flocktime import Clock
from flocktime.integrations.replication.sqlalchemy import Replicated, changes, pull

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["measure"]

WRITERS = 8
#: Each writer keeps its transaction open for so long after its write, as one that waits for other services does.
OPEN_S = 0.05
POLL_S = 0.1
PULLED_ROWS = 2000


class Base(DeclarativeBase):
    pass


class Columns:
    id: Mapped[int] = mapped_column(primary_key=True)
    text: Mapped[str]


class Plain(Columns, Base):
    __tablename__ = "plain"


class Note(Columns, Replicated, Base):
    __tablename__, sync_clock = "notes", Clock()


class Merged(Columns, Replicated, Base):
    __tablename__, sync_clock, sync_by_column = "merged", Note.sync_clock, True


class Pulled(Columns, Replicated, Base):
    __tablename__, sync_clock, sync_disjoint_keys = "pulled", Note.sync_clock, True


def measure(*, rows: int = 3_000_000, seconds: float = 10.0) -> Table:
    """Measure on a PostgreSQL server without fsync. ``rows`` is the size of the large table."""
    table = Table("replicated_rows", "replicated rows on PostgreSQL", {"rows": rows, "seconds": seconds})
    with postgres_primary() as host:
        engine = sa.create_engine(f"postgresql+psycopg://postgres@/postgres?host={host}", pool_size=WRITERS + 1)
        Base.metadata.create_all(engine)
        for name in ("plain", "notes", "merged"):
            _fill(engine, name, 0, 100)
        table.add("SQLAlchemy: CPU time of get, update, commit / plain", _with_sqlalchemy(engine, Note), "x", most=1.2)
        table.add("… by column", _with_sqlalchemy(engine, Merged), "x", most=1.6)
        table.add("Django: the same", _with_django(engine.url, Note), "x", most=1.2)
        table.add("… by column in Django", _with_django(engine.url, Merged), "x", most=1.6)
        table.add("SQLAlchemy on SQLite: CPU time of pull / select, JSON, upsert", _pull_ratio(), "x")
        alone, beside = (_commits_per_s(engine, seconds, has_reader=each) for each in (False, True))
        table.add(f"commits a second of {WRITERS} writers", alone)
        table.add("… beside a reader / without", beside / alone, "x", least=0.9)
        _add_batches(table, engine, rows)
        engine.dispose()
    return table


def _fill(engine: sa.Engine, name: str, first: int, end: int) -> None:
    with engine.begin() as connection:
        values = f"SELECT id, repeat('x', 200) FROM generate_series({first}, {end - 1}) AS id"
        connection.exec_driver_sql(f"INSERT INTO {name} (id, text) {values}")
        connection.exec_driver_sql(f"ANALYZE {name}")


def _cpu_ratio(write: Callable[[Any, int], None], replicated: Any, plain: Any) -> float:
    """The median of alternating runs."""

    def cpu_s(model: Any) -> float:
        begin = time.process_time()
        for key in range(100):
            write(model, key)
        return time.process_time() - begin

    return median(cpu_s(replicated) / cpu_s(plain) for _ in range(31))


def _with_sqlalchemy(engine: sa.Engine, replicated: Any) -> float:
    def write(model: Any, key: int) -> None:
        with Session(engine) as session:
            session.get_one(model, key).text = str(time.monotonic_ns())
            session.commit()

    return _cpu_ratio(write, replicated, Plain)


def _pull_ratio() -> float:
    """Copy rows to an empty database. The databases are in memory, so the CPU time includes all their work."""

    def database() -> Session:
        engine = sa.create_engine("sqlite://")
        Base.metadata.create_all(engine)
        return Session(engine)

    def with_pull(target: Session) -> None:
        pull(target, [Pulled], lambda model, since: json.loads(json.dumps(changes(source, model, since))), source="eu")

    def by_hand(target: Session) -> None:
        plain = Base.metadata.tables["plain"]
        rows = [dict(row) for row in source.execute(sa.select(plain)).mappings()]
        source.commit()
        statement = insert(plain)
        upsert = statement.on_conflict_do_update(["id"], set_={"text": statement.excluded.text})
        target.execute(upsert, json.loads(json.dumps(rows)))
        target.commit()

    def cpu_s(copy: Callable[[Session], None]) -> float:
        with database() as target:
            begin = time.process_time()
            copy(target)
            return time.process_time() - begin

    with database() as source:
        source.add_all(model(id=key, text="x" * 50) for model in (Plain, Pulled) for key in range(PULLED_ROWS))
        source.commit()
        return median(cpu_s(with_pull) / cpu_s(by_hand) for _ in range(7))


def _with_django(url: sa.URL, like: Any) -> float:
    from tests.orms import django_project  # configures Django

    # isort: split
    from django.db import models

    from flocktime.integrations.replication.django import ReplicatedModel

    def model_of(name: str, base: type) -> Any:
        meta = type("Meta", (), {"app_label": f"benches_{like.__tablename__}", "db_table": name})
        fields = {"__module__": __name__, "Meta": meta, "sync_clock": Note.sync_clock, "text": models.TextField()}
        return type(name, (base,), {**fields, "sync_by_column": like is Merged})

    def write(model: Any, key: int) -> None:
        row = model.objects.using(alias).get(pk=key)
        row.text = str(time.monotonic_ns())
        row.save()

    alias = django_project.add_database(url)
    try:
        return _cpu_ratio(write, model_of(like.__tablename__, ReplicatedModel), model_of("plain", models.Model))
    finally:
        django_project.remove_database(alias)


def _commits_per_s(engine: sa.Engine, seconds: float, *, has_reader: bool) -> float:
    ended = Event()

    def write(key: int) -> int:
        commits = 0
        while not ended.is_set():
            with Session(engine) as session:
                session.get_one(Note, key).text = str(time.monotonic_ns())
                session.flush()
                time.sleep(OPEN_S)
                session.commit()
            commits += 1
        return commits

    def read() -> None:
        since = 0
        while has_reader and not ended.wait(POLL_S):
            with Session(engine) as session:
                since = changes(session, Note, since)["cursor"]

    with ThreadPoolExecutor(WRITERS + 1) as pool:
        reader, writers = pool.submit(read), [pool.submit(write, key) for key in range(WRITERS)]
        time.sleep(seconds)
        ended.set()
        reader.result()
        return sum(writer.result() for writer in writers) / seconds


def _add_batches(table: Table, engine: sa.Engine, rows: int) -> None:
    """All rows are waiting, as after the migration of an existing table."""
    times_ms, peaks, since, filled = [], [], 0, 100
    for size in (rows // 10, rows):
        _fill(engine, "notes", filled, size)
        filled, each_ms = size, []
        with Session(engine) as session:
            for _ in range(21):
                begin = time.perf_counter()
                since = changes(session, Note, since)["cursor"]
                each_ms.append((time.perf_counter() - begin) * 1e3)
            tracemalloc.start()
            since = changes(session, Note, since)["cursor"]
            peaks.append(tracemalloc.get_traced_memory()[1] / 1e6)
            tracemalloc.stop()
        times_ms.append(median(each_ms))
        table.add(f"a batch of 500 from {size:,} rows", times_ms[-1], "ms")
        table.add("… its memory", peaks[-1], "MB")
    table.add("time of a batch, large table / small table", times_ms[1] / times_ms[0], "x", most=2)
    table.add("memory of a batch, large table / small table", peaks[1] / peaks[0], "x", most=2)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print the table."""
    return run("replicated_rows", __doc__, measure, arguments, rows=3_000_000, seconds=10.0)


if __name__ == "__main__":
    sys.exit(main())
