"""An empty database of either kind, which tests read through a connection of their own."""

import json
import sqlite3
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta

import pytest

import flocktime.stream as fs

START = datetime(2026, 1, 1, tzinfo=UTC)
DISCONNECT_OTHERS = """SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()"""


def pane(key, minute=0, **value):
    start = START + timedelta(minutes=minute)
    return fs.Pane(key, start, start + timedelta(minutes=1), 0, value, "on-time", 0, ())


class Database:
    def __init__(self, kind, url, connection):
        self.kind, self.url, self.connection = kind, url, connection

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
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO PUBLIC")
        yield Database("postgresql", url, connection)


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.processes)])
def database(request, tmp_path):
    if request.param == "postgresql":
        pytest.importorskip("psycopg")  # Skip before the server starts: Wine would find the programs of Linux.
    opened = in_sqlite(tmp_path) if request.param == "sqlite" else in_postgresql(request.getfixturevalue("postgres"))
    with opened as database:
        yield database
