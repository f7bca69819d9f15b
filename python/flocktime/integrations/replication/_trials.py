"""Finds the received value that a database has refused, by trial writes that are rolled back."""

from __future__ import annotations

import reprlib
from collections.abc import Mapping, Sequence
from datetime import timedelta
from decimal import Decimal
from typing import Any

from flocktime.integrations.replication._bad_values import as_replication_error, is_bad_value, reason_of
from flocktime.integrations.replication._batch import Column, ReplicationError
from flocktime.integrations.replication._rules import VERSION, Row, Table, key_text
from flocktime.integrations.replication._writing import Writer


class _Undo(Exception):
    """Rolls a trial back."""


def unstorable(received: Mapping[Table, Sequence[Row]], error: Exception) -> ReplicationError:
    """The error for rows whose write has failed because of a value. That write must have been rolled back."""
    problem = f"a received row of {' or '.join(table.name for table in received)} cannot be stored"
    for table, rows in received.items():
        if table.ignores_rollback():  # It would keep the altered rows of the trials.
            continue
        if row := _refused_row(table, rows):
            problem = _describe(table, row)
            break
    return as_replication_error(
        error, f"{problem} ({reason_of(error)}). Correct the row on the sender, or change the column's type"
    )


def _refused_row(table: Table, rows: Sequence[Row]) -> Row | None:
    while len(rows) > 1:
        first, second = rows[: len(rows) // 2], rows[len(rows) // 2 :]
        rows = first if _has_bad_value(table, first) else second
    return rows[0] if rows and _has_bad_value(table, rows) else None


def _describe(table: Table, row: Row) -> str:
    """Name the cell without which the row has no bad value, if there is such a cell."""
    key = key_text(table, row)
    for column in table.columns:
        name = column.name
        if name not in row or name in (*table.keys, VERSION):
            continue
        if not _has_bad_value(table, [row | {name: _harmless_value(column, row[name])}]):
            return f"{table.name}.{name} cannot be {reprlib.repr(row[name])} in the row {key}"
    return f"the row {key} of {table.name} cannot be stored"


def _harmless_value(column: Column, received: Any) -> Any:
    """NULL, zero or an empty value. If the column has no such value, the received value stays."""
    if column.is_nullable:
        return None
    if column.is_array:
        return []
    if column.kind in (int, float, Decimal, timedelta, str, bytes) and not column.choices:
        return column.kind()
    return received


def _has_bad_value(table: Table, rows: Sequence[Row]) -> bool:
    writer = Writer(table)
    try:
        with table.all_or_nothing() as can_undo:
            if can_undo:
                writer.write(writer.plan(rows))
            raise _Undo
    except _Undo:
        return False
    except Exception as error:
        if is_bad_value(table, error):
            return True
        if table.is_refusal(error):  # A constraint may need rows that are not part of the trial.
            return False
        raise
