"""``Snapshot``: a read-only transaction, in which all queries see the same state of a database."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

from flocktime._common.quoting import printable
from flocktime.cli._shared.console import CommandError, require
from flocktime.stream._table.connecting import Location
from flocktime.stream._table.database import WAIT_S, Rows, shown
from flocktime.stream._table.postgresql import connection_settings

#: A faster ``json.loads`` for text without surrounding whitespace. It runs twice for each changed row.
_scan: Final = json.JSONDecoder().raw_decode


class ReadFailed(CommandError):
    """The database has refused a query, or the connection has broken."""

    code = 3


class Dialect(NamedTuple):
    """The SQL that differs between the databases."""

    #: Returns the name of each column of the table ``{name}``, and whether its type is numeric.
    select_columns: str
    #: Returns the schema of the table ``{name}``, or no row if statements need no schema.
    select_schema: str
    #: Replaces the view ``{name}`` with ``{query}``, so that a reader sees either definition.
    replace_view: str
    #: Whether ``{0}`` and ``{1}`` are equal JSON values.
    are_equal: str
    #: The seconds from 1970 to the date ``{0}``, rounded up.
    seconds: str
    #: The quotient of ``{0}`` and the integer ``{1}``, rounded up.
    quotient: str


POSTGRESQL: Final = Dialect(
    select_columns="""SELECT attname, atttypid = 'numeric'::regtype FROM pg_attribute
        WHERE attrelid = to_regclass('"{name}"') AND attnum > 0 AND NOT attisdropped ORDER BY attnum""",
    select_schema="""SELECT nspname FROM pg_namespace
        WHERE oid = (SELECT relnamespace FROM pg_class WHERE oid = '"{name}"'::regclass)""",
    replace_view="CREATE OR REPLACE VIEW {name} AS\n{query};",
    are_equal="{0} = {1}",
    seconds="ceil(date_part('epoch', {0}))",
    quotient="ceil({0} / {1})",
)
SQLITE: Final = Dialect(
    # SQLite ignores the case of names.
    select_columns="SELECT lower(name), lower(type) = 'numeric' FROM pragma_table_info('{name}')",
    select_schema="SELECT NULL WHERE FALSE",
    replace_view="BEGIN IMMEDIATE;\nDROP VIEW {name};\nCREATE VIEW {name} AS\n{query};\nCOMMIT;",
    are_equal="CASE WHEN {0} = {1} THEN TRUE ELSE equal_json({0}, {1}) END",
    # SQLite's functions keep only milliseconds, so the fraction is read from the text.
    seconds="(strftime('%s', substr({0}, 1, 19)) + (substr({0}, 21, 6) > '000000'))",
    # Some builds of SQLite lack ``ceil``.
    quotient="((CAST({0} AS integer) + ({0} > CAST({0} AS integer)) + {1} - 1) / {1})",
)


class Snapshot:
    def __init__(self, connection: Any, dialect: Dialect, location: Location) -> None:
        self._connection = connection
        self.dialect = dialect
        self._location = location

    def reopen(self) -> AbstractContextManager[Snapshot]:
        """Open another snapshot, which shows the database as it is now."""
        return snapshot_of(self._location)

    def select(self, sql: str) -> Rows:
        try:
            return list(self._connection.execute(sql))
        except self._connection.Error as error:
            raise ReadFailed(f"cannot read the database: {_first_line(error)}") from None


@contextmanager
def snapshot_of(location: Location) -> Iterator[Snapshot]:
    """Raises ``CommandError`` if the database cannot be opened. No message contains a password."""
    opened = _postgresql if location.is_postgresql else _sqlite
    with opened(location) as snapshot:
        yield snapshot


@contextmanager
def _postgresql(location: Location) -> Iterator[Snapshot]:
    require("psycopg")
    import psycopg

    try:
        connection = psycopg.connect(**connection_settings(location.address), prepare_threshold=None)
    except ValueError as error:
        raise CommandError(str(error)) from None
    except psycopg.Error as error:
        raise CommandError(f"cannot connect to the database, so check its URL: {_first_line(error)}") from None
    with closing(connection):
        connection.read_only = True
        connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        snapshot = Snapshot(connection, POSTGRESQL, location)
        # These settings decide how the times in a view's definition are written. They end with the transaction.
        snapshot.select("SELECT set_config('TimeZone', 'UTC', true), set_config('DateStyle', 'ISO', true)")
        yield snapshot


@contextmanager
def _sqlite(location: Location) -> Iterator[Snapshot]:
    path = location.address
    if not Path(path).is_file():
        raise CommandError(f"there is no file {shown(path)}. Pass the path of an SQLite file, or a postgresql:// URL")
    with ExitStack() as stack:
        try:
            connection = sqlite3.connect(f"{Path(path).resolve().as_uri()}?mode=ro", timeout=WAIT_S, uri=True)
            stack.callback(connection.close)
            connection.execute("BEGIN")
            connection.execute("SELECT count(*) FROM sqlite_master")  # Only a read shows that the file is no database.
        except sqlite3.Error as error:
            raise CommandError(f"cannot open {shown(path)}: {error}") from None
        connection.create_function("equal_json", 2, _are_equal_json, deterministic=True)
        yield Snapshot(connection, SQLITE, location)


def _are_equal_json(one: str | None, other: str | None) -> bool:
    """As in PostgreSQL's ``jsonb``, the order of the aggregates does not matter, and 7 equals 7.0."""
    if one is None or other is None:
        return False
    return bool(_scan(one)[0] == _scan(other)[0])


def _first_line(error: Exception) -> str:
    return printable(str(error).partition("\n")[0])
