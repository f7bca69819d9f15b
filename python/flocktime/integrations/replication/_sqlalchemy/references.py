"""``sync_hide_deleted`` in SQLAlchemy: refuses a new reference to a tombstone, which the database would accept."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any

import sqlalchemy as sa

from flocktime.integrations.replication._batch import ReplicationError
from flocktime.integrations.replication._sqlalchemy.hiding import hides
from flocktime.integrations.replication._sqlalchemy.statements import bound, chunks, plain_table
from flocktime.integrations.replication._sqlalchemy.unique import Values


def check_inserted(connection: sa.Connection, table: Any, rows: Sequence[Values]) -> None:
    """Raise ``IntegrityError`` if a new live row refers to a tombstone."""
    if found := next(_deleted_parents(connection, table, rows), None):
        raise _refusal(*found)


def check_updated(connection: sa.Connection, update: Any, parameters: Values, assigned: Values) -> None:
    """The same for an UPDATE. A row may keep the deleted parent that it has."""
    table = plain_table(update)
    for reference, parent in _deleted_parents(connection, table, [assigned]):
        differs = [each.parent.is_distinct_from(value) for each, value in zip(reference.elements, parent, strict=True)]
        moved = sa.select(table.c.deleted).where(sa.or_(*differs))
        if "deleted" not in assigned:
            moved = moved.where(table.c.deleted == sa.false())
        if update.whereclause is not None:
            moved = moved.where(bound(update.whereclause, parameters))
        if connection.execute(moved.limit(1)).first():
            raise _refusal(reference, parent)


def _deleted_parents(connection: sa.Connection, table: Any, rows: Sequence[Values]) -> Iterator[tuple[Any, Any]]:
    """Each foreign key through which a live row refers to a tombstone, with the values that it refers to."""
    for reference in table.foreign_key_constraints:
        parent = reference.referred_table
        # With a deferred key, a correct program may write the child before it recreates the parent.
        if not hides(parent) or reference.deferrable or (reference.initially or "").upper() == "DEFERRED":
            continue
        live = [row for row in rows if not _constant(row.get("deleted"))]
        targets = [each.column for each in reference.elements]
        wanted = _constants(live, [each.parent for each in reference.elements])
        if parent is table:
            wanted -= _constants(live, targets)  # the statement itself replaces these tombstones
        for group in chunks(list(wanted)):
            parents = [values[0] for values in group] if len(targets) == 1 else group
            for values in connection.execute(_tombstones_query(reference), {"parents": parents}).all():
                yield reference, values


@lru_cache(maxsize=1000)
def _tombstones_query(reference: Any) -> Any:
    """Building this query for each write would cost as much as running it."""
    targets = [each.column for each in reference.elements]
    target = targets[0] if len(targets) == 1 else sa.tuple_(*targets)
    is_wanted = target.in_(sa.bindparam("parents", expanding=True))
    return sa.select(*targets).where(reference.referred_table.c.deleted == sa.true(), is_wanted)


def _constants(rows: Sequence[Values], columns: Sequence[Any]) -> set[tuple[Any, ...]]:
    found = {tuple(_constant(row.get(column.key)) for column in columns) for row in rows}
    return {values for values in found if None not in values}


def _constant(value: Any) -> Any:
    """The value of a parameter, or ``None`` if the database computes it."""
    if isinstance(value, sa.BindParameter):
        return value.value
    return None if isinstance(value, sa.ClauseElement) else value


def _refusal(reference: Any, parent: Any) -> Exception:
    problem = ReplicationError(
        f"a row of {reference.table} cannot refer to the deleted row {parent} of {reference.referred_table}. "
        "Refer to a live row, or restore the deleted row first"
    )
    return sa.exc.IntegrityError(None, None, problem)
