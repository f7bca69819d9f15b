"""Adds a condition to a WHERE or ON clause. SQLAlchemy puts no parentheses around text, which may contain OR."""

from __future__ import annotations

from typing import Any

import sqlalchemy as sa
from sqlalchemy.ext.compiler import compiles


class _Enclosed(sa.Grouping[Any]):
    inherit_cache = True
    operator = None  # With the operator of its contents, and_() would remove the parentheses again.


@compiles(_Enclosed)
def _compile_enclosed(condition: _Enclosed, compiler: Any, **options: Any) -> str:
    """The line break ends a comment at the end of the text. SQLAlchemy omits an empty condition."""
    sql = compiler.process(condition.element, **options)
    return f"({sql}\n)" if sql else ""


def enclosed(condition: Any) -> Any:
    """A condition to which AND can add another."""
    return _Enclosed(condition) if _has_bare_text(condition) else condition


def restricted(statement: Any, *conditions: Any) -> Any:
    """The statement with its WHERE clause ``enclosed``, and followed by these conditions."""
    criteria = statement._where_criteria
    if any(map(_has_bare_text, criteria)):
        criteria = (_Enclosed(statement.whereclause),)
    elif not conditions:
        return statement
    copy = statement._generate()
    copy._where_criteria = (*criteria, *conditions)
    return copy


def _has_bare_text(part: Any) -> bool:
    if isinstance(part, sa.ColumnClause):
        return part.is_literal
    if isinstance(part, sa.BindParameter | sa.ScalarSelect | _Enclosed):
        return False
    return isinstance(part, sa.TextClause) or any(map(_has_bare_text, part.get_children()))
