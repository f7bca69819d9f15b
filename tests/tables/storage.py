"""An empty database of either kind, which tests read through a connection of their own."""

import json
import shutil
import sqlite3
import subprocess
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import flocktime.stream as fs
from tests.databases import UNPRIVILEGED
from tests.waiting import until

START = datetime(2026, 1, 1, tzinfo=UTC)
#: The tables that ``follow`` writes.
FOLLOWED = "results", "flocktime_progress", "flocktime_checkpoints", "flocktime_asides"
#: A further parameter of the fixture ``database``: PostgreSQL, in which even a single row takes the path for many rows.
AT_ONCE = "postgresql-at-once"
DISCONNECT_OTHERS = """SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()"""


def pane(key, minute=0, **value):
    start = START + timedelta(minutes=minute)
    return fs.Pane(key, start, start + timedelta(minutes=1), 0, value, "on-time", 0, ())


class Database:
    def __init__(self, kind, url, connection):
        self.kind, self.url, self.connection = kind, url, connection
        #: For each backup, the name of each table's copy.
        self._backups = []

    def table(self, run="test"):
        return fs.Table(self.url, "results", run=run)

    def sql(self, statement):
        cursor = self.connection.execute(statement)
        return cursor.fetchall() if cursor.description else []

    def rows(self):
        rows = self.sql("SELECT key, CAST(value AS text) FROM results ORDER BY window_start, key")
        return [(key, json.loads(value)) for key, value in rows]

    def keys(self):
        return [key for key, _ in self.rows()]

    def counts(self):
        return self.sql("SELECT records, late, bad FROM flocktime_progress ORDER BY partition")

    def followed(self):
        """The tables of ``follow`` that exist. With ``aside=``, it creates no table of asides."""
        found = self.sql(
            "SELECT name FROM sqlite_master" if self.kind == "sqlite" else "SELECT tablename FROM pg_tables"
        )
        return [name for name in FOLLOWED if (name,) in found]

    def back_up(self):
        """Copy the tables of ``follow`` while it does not write, and return the argument for ``restore``."""
        copies = {name: f"backup_{len(self._backups)}_{name}" for name in self.followed()}
        for name, copy in copies.items():
            self.sql(f"CREATE TABLE {copy} AS SELECT * FROM {name}")
        self._backups.append(copies)
        return copies

    def restore(self, backup):
        for name in self.followed():
            self.sql(f"DELETE FROM {name}")
            if name in backup:
                self.sql(f"INSERT INTO {name} SELECT * FROM {backup[name]}")

    def drop_backups(self):
        while self._backups:
            for copy in self._backups.pop().values():
                self.sql(f"DROP TABLE {copy}")


@contextmanager
def in_sqlite(folder):
    path = str(folder / "results.db")
    with closing(sqlite3.connect(path, isolation_level=None, timeout=60)) as connection:
        yield Database("sqlite", path, connection)


@contextmanager
def in_postgresql(host):
    import psycopg

    with (
        psycopg.connect(host=host, user="postgres", autocommit=True) as admin,
        suppress(psycopg.errors.DuplicateDatabase),
    ):
        admin.execute("CREATE DATABASE tables")
    url = f"postgresql://postgres@/tables?host={host}"
    with psycopg.connect(url, autocommit=True, options="-c TimeZone=UTC") as connection:
        connection.execute(DISCONNECT_OTHERS)
        # A schema of an earlier test would appear in this test's dumps.
        schemas = "SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)'"
        for (schema,) in connection.execute(schemas).fetchall():
            connection.execute(f"DROP SCHEMA {schema} CASCADE")
        connection.execute("CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO PUBLIC")
        yield Database("postgresql", url, connection)


@contextmanager
def through_pgbouncer(database, host):
    """Yield the URL of a PgBouncer in transaction mode."""
    import psycopg

    if not shutil.which("pgbouncer"):
        pytest.skip("PgBouncer is not installed")
    settings = Path(host, "pgbouncer.ini")
    settings.write_text(
        f"[databases]\n* = host={host} user=postgres\n"
        f"[pgbouncer]\nunix_socket_dir={host}\nauth_type=any\npool_mode=transaction\ndefault_pool_size=2\n"
    )
    url = f"{database.url}&port=6432"
    with subprocess.Popen(["pgbouncer", settings], cwd="/", **UNPRIVILEGED) as bouncer:
        try:
            until(lambda: psycopg.pq.PGconn.ping(url.encode()) == psycopg.pq.Ping.OK)
            yield url
        finally:
            bouncer.kill()


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.processes)])
def database(request, tmp_path, monkeypatch):
    if request.param == AT_ONCE:
        monkeypatch.setattr("flocktime.stream._table.postgresql_bulk.MANY_ROWS", 1)
    if request.param != "sqlite":
        pytest.importorskip("psycopg")  # Skip before the server starts: Wine would find the programs of Linux.
    opened = in_sqlite(tmp_path) if request.param == "sqlite" else in_postgresql(request.getfixturevalue("postgres"))
    with opened as database:
        yield database
