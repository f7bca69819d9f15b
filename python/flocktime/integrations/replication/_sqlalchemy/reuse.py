"""``sync_hide_deleted`` in SQLAlchemy: a write may use the key or a unique value of a tombstone.

One query before the write looks for tombstones in its way. If there are none, the write runs unchanged.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy.dialects import mysql, postgresql, sqlite
from sqlalchemy.sql import visitors

from flocktime.integrations._shared.columns import random_node, vendor_of
from flocktime.integrations.replication._batch import ReplicationError
from flocktime.integrations.replication._rules import VERSION, spare_value
from flocktime.integrations.replication._sqlalchemy.statements import (
    Parameters,
    assignments,
    bound,
    chunks,
    conflict_clause,
    is_among,
    listed_rows,
    plain_table,
    with_conflict_clause,
)
from flocktime.integrations.replication._sqlalchemy.versions import VersionAbove, cell_versions, next_version

#: The values or expressions that a row is about to have, by the keys of their columns.
Values = Mapping[str, Any]

#: A random value of a short column may be taken. So many values are tried.
_SPARE_TRIES: Final = 20


@dataclass(frozen=True, eq=False)
class _Unique:
    """The primary key, a unique constraint or a unique index."""

    expressions: Sequence[Any]
    #: The columns that the expressions read.
    columns: Sequence[Any]
    #: The condition of a partial index.
    condition: Any = True

    def applies_to(self, values: Values) -> bool:
        return all(values.get(column.key) is not None for column in self.columns)

    def collision(self, values: Values) -> Any:
        """The condition for stored rows that collide with these values."""

        def new_value(part: Any, **_: Any) -> Any:
            return sa.type_coerce(values[part.key], part.type) if isinstance(part, sa.Column) else None

        traverse: Any = visitors.replacement_traverse  # its annotations do not allow a callback that returns None
        equal = [each == traverse(each, {}, new_value) for each in self.expressions]
        return sa.and_(self.condition, *equal)


def prepare_insert(connection: sa.Connection, insert: Any, parameters: Parameters) -> Any:
    """Free the unique values of the new rows. Returns the statement to run, which replaces tombstones with the same keys."""
    table = plain_table(insert)
    tombstones = _Tombstones(connection, table)
    defaults = {each.key: each.default.arg for each in table.c if getattr(each.default, "is_scalar", False)}
    rows = [defaults | row for row in listed_rows(insert) or [_assigned(insert, each) for each in parameters]]
    suspects = tombstones.suspects([tombstones.key, *tombstones.uniques], rows)
    for row in suspects:
        tombstones.free_values(tombstones.uniques, row)
    if not tombstones.suspects([tombstones.key], suspects):
        return insert
    if conflict_clause(insert) is not None or insert._prefixes:
        raise ReplicationError(
            f"an INSERT that ignores conflicts would skip a row whose key belongs to a tombstone of {table}. "
            "Use Session.merge or a plain INSERT"
        )
    return with_conflict_clause(insert, _replacing_tombstones(table, vendor_of(connection.dialect.name)))


def prepare_update(connection: sa.Connection, update: Any, parameters: Parameters) -> None:
    """Free the unique values that the updated rows are about to have."""
    table = plain_table(update)
    tombstones = _Tombstones(connection, table)
    for each in parameters:
        assigned = _assigned(update, each)
        uniques = [unique for unique in tombstones.uniques if any(column.key in assigned for column in unique.columns)]
        if not uniques:
            continue
        read = {column.key: column for unique in [tombstones.key, *uniques] for column in unique.columns}
        new = [sa.type_coerce(assigned.get(key, column), column.type).label(None) for key, column in read.items()]
        query = sa.select(*new).select_from(table)
        if update.whereclause is not None:
            query = query.where(bound(update.whereclause, each))
        rows = [dict(zip(read, row, strict=True)) for row in connection.execute(query)]
        for row in tombstones.suspects(uniques, rows):
            tombstones.free_values(uniques, row)


def take_over_tombstone(mapper: Any, connection: sa.Connection, row: Any) -> None:
    """Give a new object the key of the tombstone that holds its unique values, if that tombstone cannot give them up."""
    table = mapper.local_table
    key = next(iter(table.primary_key), None)
    is_arbitrary = key is not None and (key is table.autoincrement_column or getattr(key.default, "is_callable", False))
    if not is_arbitrary or len(table.primary_key) > 1:
        return
    tombstones = _Tombstones(connection, table)
    for unique in tombstones.uniques:
        if tombstones.changeable(unique):
            continue
        values = {each.key: getattr(row, mapper.get_property_by_column(each).key) for each in unique.columns}
        for (holder,) in tombstones.holders(unique, values):
            setattr(row, mapper.get_property_by_column(key).key, holder)


def _assigned(statement: Any, parameters: Values) -> dict[str, Any]:
    return {key: bound(value, parameters) for key, value in assignments(statement).items()} | dict(parameters)


def _replacing_tombstones(table: Any, vendor: str) -> Any:
    """An upsert that overwrites a tombstone. For a live row it sets ``deleted`` to NULL, which raises ``IntegrityError``."""
    insert: Any = {"mysql": mysql, "postgresql": postgresql, "sqlite": sqlite}[vendor].insert(table)
    # In MySQL 8, insert.inserted lacks the columns that the INSERT leaves to their defaults.
    new = {each.key: sa.func.values(each) if vendor == "mysql" else insert.excluded[each.key] for each in table.c}
    values = {each.key: new[each.key] for each in table.c if not each.primary_key and each.computed is None}
    version = VersionAbove(table.c[VERSION], next_version(table)._now(), random_node())
    values |= dict.fromkeys((VERSION, *cell_versions(table)), version)
    is_tombstone = sa.and_(table.c.deleted == sa.true(), *(each == new[each.key] for each in table.primary_key))
    values["deleted"] = sa.case((is_tombstone, new["deleted"]))
    if vendor == "mysql":
        return insert.on_duplicate_key_update(values)
    return insert.on_conflict_do_update(index_elements=list(table.primary_key), set_=values)


class _Tombstones:
    """The tombstones of a table."""

    def __init__(self, connection: sa.Connection, table: Any) -> None:
        self._connection, self._table = connection, table
        self._is_deleted = table.c.deleted == sa.true()
        self.key = _Unique(list(table.primary_key), list(table.primary_key))
        constraints = [list(each) for each in table.constraints if isinstance(each, sa.UniqueConstraint)]
        self.uniques = [_Unique(columns, columns) for columns in constraints]
        self.uniques += [self._described(index) for index in table.indexes if index.unique and len(index.columns)]

    def _described(self, index: Any) -> _Unique:
        condition = dict(index.dialect_kwargs).get(f"{self._connection.dialect.name}_where")
        # A unary expression with a modifier is a sort direction.
        expressions = [each.element if getattr(each, "modifier", None) else each for each in index.expressions]
        parts = [part for each in expressions for part in visitors.iterate(each)]
        columns = [part for part in parts if isinstance(part, sa.Column)]
        condition = sa.text(condition) if isinstance(condition, str) else condition
        return _Unique(expressions, columns, True if condition is None else condition)

    def suspects(self, uniques: Sequence[_Unique], rows: Sequence[Values]) -> list[Values]:
        """The rows that may collide with a tombstone."""
        found: list[Values] = []
        for group in chunks(rows):
            collisions = [each.collision(row) for row in group for each in uniques if each.applies_to(row)]
            if collisions and self._exists(self._is_deleted & sa.or_(*collisions)):
                found += group
        return found

    def _exists(self, condition: Any) -> bool:
        return self._connection.execute(sa.select(self._table.c.deleted).where(condition).limit(1)).first() is not None

    def holders(self, unique: _Unique, values: Values) -> Sequence[Any]:
        """The keys of the tombstones that hold these values, except for the row itself."""
        if not unique.applies_to(values):
            return []
        query = sa.select(*self.key.columns).where(self._is_deleted, unique.collision(values))
        if self.key.applies_to(values):
            query = query.where(~self.key.collision(values))
        return self._connection.execute(query).all()

    def free_values(self, uniques: Sequence[_Unique], values: Values) -> None:
        """Change one cell of each tombstone that holds these values."""
        for unique in uniques:
            for key in self.holders(unique, values):
                update = self._table.update().where(self._is_deleted, is_among(self.key.columns, [key]))
                self._connection.execute(update.values(self._spare_cell(unique, key)))

    def changeable(self, unique: _Unique) -> list[Any]:
        """The columns in which a tombstone can take another value. Nullable columns come first."""
        tables = self._table.metadata.tables.values()
        referenced = {key.column for each in tables for key in each.foreign_keys if key.references(self._table)}
        columns = [each for each in unique.columns if not each.primary_key and each not in referenced]
        columns = [each for each in columns if each.computed is None and (each.nullable or _spare(each) is not None)]
        return sorted(columns, key=lambda column: not column.nullable)

    def _spare_cell(self, unique: _Unique, key: Any) -> dict[Any, Any]:
        for column in self.changeable(unique):
            if column.nullable:
                return {column: sa.null()}
            for _ in range(_SPARE_TRIES):
                if not self._exists(column == (value := _spare(column))):
                    return {column: value}
        names = ", ".join(column.name for column in unique.columns)
        raise ReplicationError(
            f"the tombstone {key} of {self._table} holds this unique value of {names}, and has no spare value to take "
            "instead. Restore or change the tombstone with include_deleted=True, or make one of these columns nullable"
        )


def _spare(column: Any) -> Any:
    kind = getattr(column.type, "impl_instance", column.type)
    if column.foreign_keys or isinstance(kind, sa.Enum | sa.SmallInteger):
        return None
    if isinstance(kind, sa.Uuid):
        return spare_value(UUID, None) if kind.as_uuid else str(spare_value(UUID, None))
    if isinstance(kind, sa.String):
        return spare_value(str, kind.length)
    return spare_value(int, None) if isinstance(kind, sa.Integer) else None
