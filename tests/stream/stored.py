"""Queries over stored records, in real databases."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import duckdb
import psycopg

import flocktime.stream as fs

Results = dict[tuple[Any, ...], tuple[Any, ...]]


def in_databases(query: fs.Query, columns: dict[str, str], rows: list[Any], postgres: str) -> Iterator[Results]:
    """The results of ``query.sql()`` in DuckDB, then in PostgreSQL, as ``results`` returns them.

    Args:
        columns: the names and types of the table.
        rows: a sequence of values for each record.
        postgres: the fixture.
    """
    create = ", ".join(f'unnest({{0}}::{kind}[]) AS "{name}"' for name, kind in columns.items())
    create = f"CREATE TEMPORARY TABLE records AS SELECT {create}"
    values = [list(column) for column in zip(*rows, strict=True)]
    keys = 1 + len(query.windowed._key_columns)
    with duckdb.connect() as database:
        database.execute(create.format("?"), values)
        yield _by_window(database.execute(query.sql()).fetchall(), keys)
    with psycopg.connect(host=postgres, user="postgres") as connection:
        psycopg.ClientCursor(connection).execute(create.format("%s"), values)
        yield _by_window(connection.execute(query.sql().replace("time_bucket", "date_bin")).fetchall(), keys)


def _by_window(rows: list[tuple[Any, ...]], keys: int) -> Results:
    found = {row[:keys]: row[keys:] for row in rows}
    assert len(found) == len(rows)
    return found


def results(query: fs.Query, panes: list[fs.Pane]) -> Results:
    """The values by key, if there is one, and start."""
    has_key = query.windowed.by is not None
    return {(pane.key, pane.start)[not has_key :]: tuple(pane.value.values()) for pane in panes}
