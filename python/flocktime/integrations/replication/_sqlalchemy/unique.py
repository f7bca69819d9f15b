"""The unique constraints of a SQLAlchemy table, as conditions that find the rows in the way of a write."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import sqlalchemy as sa
from sqlalchemy.sql import visitors

#: The values or expressions that a row is about to have, by the keys of their columns.
Values = Mapping[str, Any]


@dataclass(frozen=True, eq=False)
class Unique:
    """The primary key, a unique constraint or a unique index."""

    expressions: Sequence[Any]
    #: The columns that the expressions read.
    columns: Sequence[Any]
    #: The condition of a partial index.
    condition: Any = True
    #: The columns that the condition reads.
    condition_columns: Sequence[Any] = ()
    is_deferred: bool = False

    @property
    def inputs(self) -> list[Any]:
        """The columns whose change can make a row collide with a tombstone."""
        return [*self.columns, *(each for each in self.condition_columns if each.key != "deleted")]

    def excludes(self, connection: sa.Connection, values: Values) -> bool:
        """Whether these values are known to keep a row out of a partial index."""
        columns = self.condition_columns
        if not columns or any(each.key not in values for each in columns):
            return False
        # The condition may be plain text, so the values are also offered as a row under the table's name.
        typed: Any = sa.cast if connection.dialect.name == "postgresql" else sa.type_coerce
        cells = [typed(values[each.key], each.type).label(each.name) for each in columns]
        row = sa.select(*cells).subquery(columns[0].table.name)
        return connection.scalar(sa.select(1).select_from(row).where(_with_values(self.condition, values))) is None

    def applies_to(self, values: Values) -> bool:
        return all(values.get(column.key) is not None for column in self.columns)

    def collision(self, values: Values) -> Any:
        """The condition for stored rows that collide with these values."""
        return sa.and_(self.condition, *(each == _with_values(each, values) for each in self.expressions))


def _with_values(expression: Any, values: Values) -> Any:
    """An expression with these values in place of its columns."""

    def new_value(part: Any, **_: Any) -> Any:
        if not isinstance(part, sa.Column):
            return None
        return sa.type_coerce(values[part.key], part.type)

    traverse: Any = visitors.replacement_traverse  # its annotations do not allow a callback that returns None
    return traverse(expression, {}, new_value)


def uniques_of(table: Any, dialect: sa.Dialect) -> list[Unique]:
    """The unique constraints and indexes, without the primary key."""
    uniques = [
        Unique(list(each), list(each), is_deferred=(each.initially or "").upper() == "DEFERRED")
        for each in table.constraints
        if isinstance(each, sa.UniqueConstraint)
    ]
    return uniques + [_described(index, dialect) for index in table.indexes if index.unique and len(index.columns)]


def _described(index: Any, dialect: sa.Dialect) -> Unique:
    condition = dict(index.dialect_kwargs).get(f"{dialect.name}_where")
    # A unary expression with a modifier is a sort direction.
    expressions = [each.element if getattr(each, "modifier", None) else each for each in index.expressions]
    parts = [part for each in expressions for part in visitors.iterate(each)]
    columns = [part for part in parts if isinstance(part, sa.Column)]
    if condition is None:
        return Unique(expressions, columns)
    condition = sa.text(condition) if isinstance(condition, str) else condition
    return Unique(expressions, columns, condition, named_columns(index.table, condition))


def named_columns(table: Any, condition: Any) -> list[Any]:
    """The columns that a condition names, as objects or in plain text."""
    parts = [part for part in visitors.iterate(condition) if isinstance(part, sa.TextClause | sa.ColumnClause)]
    text = " ".join(part.text if isinstance(part, sa.TextClause) else part.name for part in parts)
    return [each for each in table.c if re.search(rf"(?<!\w){re.escape(each.name)}(?!\w)", text, re.IGNORECASE)]
