"""The values with which a row can leave its place in a unique constraint, for local writes and for received rows."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, Final
from uuid import UUID, uuid4

from flocktime.integrations.replication._batch import Column

#: A random value may be taken, or violate a CHECK. So many are tried.
_TRIES: Final = 20


def spare_cells(columns: Sequence[Column]) -> Iterator[tuple[str, Any]]:
    """The name of a column and a value to try in it, NULL first. The database decides whether the value fits."""
    for column in columns:
        if column.is_nullable:
            yield column.name, None
    for column in sorted(columns, key=has_wide_range, reverse=True):
        for _ in range(_TRIES):
            if (value := _random_value(column)) is not None:
                yield column.name, value


def has_wide_range(column: Column) -> bool:
    """Whether a random value is likely to fit. Dates and small integers have fewer values, and often a CHECK."""
    return column.kind in (str, int, UUID) and not column.is_small and _takes_random_values(column)


def _takes_random_values(column: Column) -> bool:
    return not (column.is_restricted or column.is_array or column.choices)


def _random_value(column: Column) -> Any:
    if not _takes_random_values(column):
        return None
    if column.kind is str:
        return secrets.token_hex(16)[: column.max_length]
    if column.kind is int:
        bits = 14 if column.is_small else 30
        return 2**bits + secrets.randbits(bits)  # far above counted values
    if column.kind is UUID:
        return uuid4()
    return _random_time(column)


def _random_time(column: Column) -> date | time | None:
    if column.kind is date:
        return date(1000, 1, 1) + timedelta(days=secrets.randbits(18))
    # MySQL's TIMESTAMP begins in 1970.
    moment = datetime(1970, 1, 2, tzinfo=UTC if column.is_aware else None) + timedelta(seconds=secrets.randbits(29))
    if column.kind is datetime:
        return moment
    return moment.time() if column.kind is time else None
