"""The options that mark a statement whose tombstones are hidden. ``hiding.py`` acts on them."""

from __future__ import annotations

from typing import Any

from sqlalchemy.orm.interfaces import ORMOption
from sqlalchemy.sql.cache_key import HasCacheKey


class SkipTombstones(HasCacheKey, ORMOption):
    """Marks a statement. It is part of the cache key, so the SQL with and without the filter is cached separately."""

    _cache_key_traversal = []  # noqa: RUF012


class SkipTombstonesInSubqueries(HasCacheKey, ORMOption):
    """Marks a query that looks for tombstones in the way of a write, and contains the subqueries of that write."""

    _cache_key_traversal = []  # noqa: RUF012


def has_mark(statement: Any, mark: type = SkipTombstones) -> bool:
    """Whether a statement has an option of this class."""
    return any(isinstance(option, mark) for option in getattr(statement, "_with_options", ()))


def options_for_checks(write: Any) -> list[Any]:
    """The options with which a query computes the subqueries of a write as the write does."""
    criteria = [option for option in write._with_options if option._is_criteria_option]
    return [*criteria, SkipTombstonesInSubqueries()] if has_mark(write) else criteria
