"""The unique constraints of a SQLAlchemy table, as conditions that find the rows in the way of a write."""

from __future__ import annotations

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
    is_deferred: bool = False

    def applies_to(self, values: Values) -> bool:
        return all(values.get(column.key) is not None for column in self.columns)

    def collision(self, values: Values) -> Any:
        """The condition for stored rows that collide with these values."""
        return sa.and_(self.condition, *(each == with_values(each, values) for each in self.expressions))


def with_values(expression: Any, values: Values) -> Any:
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
    condition = sa.text(condition) if isinstance(condition, str) else condition
    return Unique(expressions, columns, True if condition is None else condition)
