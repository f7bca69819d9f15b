"""The SQL for ``flocktime_states``, in which a scan on Kafka keeps one row for each key.

Only a scan creates the table, so the roles of other collectors need no access to it.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from flocktime.stream._table.statements import Statement

#: The number of a row, and the pickle of its key and its state.
StateRow = tuple[int, bytes]


class StateChanges(NamedTuple):
    """The rows to insert and to update, and the numbers of the rows to delete."""

    new: list[StateRow]
    changed: list[StateRow]
    deleted: list[int]


TABLE: Final = "flocktime_states"
CREATE: Final = (
    "CREATE TABLE flocktime_states (table_name text, number bigint, state bytea, PRIMARY KEY (table_name, number))"
)
#: One query loads so many rows, so that it stays within a ``statement_timeout`` and the lease.
PAGE_ROWS: Final = 5_000
SELECT_PAGE: Final = """SELECT number, state FROM flocktime_states WHERE table_name = :name AND number > :after
    ORDER BY number LIMIT :rows"""
DELETE_ALL: Final = "DELETE FROM flocktime_states WHERE table_name = :name"
#: The placeholder is for the rows.
INSERT: Final = "INSERT INTO flocktime_states (table_name, number, state) {}"
#: An upsert finds each row through the primary key, whereas the planner might scan the whole table for an ``UPDATE``.
UPSERT: Final = INSERT + " ON CONFLICT (table_name, number) DO UPDATE SET state = excluded.state"
#: These statements change nothing, but fail if a privilege or a column is missing.
PROBES: Final[tuple[Statement, ...]] = (
    (UPSERT.format("SELECT table_name, number, state FROM flocktime_states WHERE 0 = 1"), {}),
    ("DELETE FROM flocktime_states WHERE 0 = 1", {}),
)
