"""The database of one trial. ``read`` executes its statements in one snapshot, or returns ``None`` if it is too early."""

import re
import sqlite3
from contextlib import closing
from uuid import uuid4

import psycopg

from tests.kafka.sweep.collector import TABLE

#: What SQLite reports while a collector creates the database, or locks it.
_NOT_READY = re.compile("unable to open|no such table|database is locked")


class InSQLite:
    def __init__(self, folder):
        self._path = folder / "results.sqlite"
        self.url = str(self._path)

    def read(self, *statements):
        try:
            with closing(sqlite3.connect(f"{self._path.as_uri()}?mode=rw", uri=True)) as database:
                database.execute("BEGIN")
                return [database.execute(statement).fetchall() for statement in statements]
        except sqlite3.OperationalError as error:
            if _NOT_READY.search(str(error)):
                return None
            raise

    def close(self):
        """No connection stays open."""


class InPostgreSQL:
    """Each trial has its own schema."""

    def __init__(self, host):
        schema = f"trial_{uuid4().hex}"
        self.url = f"postgresql://postgres@/postgres?host={host}&options=-csearch_path%3D{schema}"
        self._connection = psycopg.connect(self.url, autocommit=True)
        self._connection.execute(f"CREATE SCHEMA {schema}")
        self._connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ

    def read(self, *statements):
        try:
            with self._connection.transaction():
                return [self._connection.execute(statement).fetchall() for statement in statements]
        except psycopg.errors.UndefinedTable:
            return None

    def has_shared_a_transaction(self):
        [rows] = self.read(f"SELECT 1 FROM {TABLE} GROUP BY CAST(xmin AS text) HAVING count(DISTINCT partition) > 1")
        return bool(rows)

    def close(self):
        self._connection.close()


Storage = InSQLite | InPostgreSQL
