"""Converts times. Within this package, a time is an integer number of microseconds since 1970."""

from __future__ import annotations

import math
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Final

from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime.stream._columns import EXACT
from flocktime.stream._table.cells import time_text
from flocktime.stream.times import UNITS

MILLISECOND: Final = 1000
SECOND: Final = 1000 * MILLISECOND
MINUTE: Final = 60 * SECOND
_MICROSECOND: Final = timedelta(microseconds=1)
_LATEST: Final = (datetime.max.replace(tzinfo=UTC) - UNIX_EPOCH) // _MICROSECOND

#: A time as a database returns it.
Cell = datetime | str | float | Decimal | None


def time_of(cell: Cell, unit: str | None = None) -> int:
    """Convert a date, or a number in ``unit``, and round up. NULL becomes 0."""
    if cell is None:
        return 0
    if unit is not None:
        return math.ceil(EXACT.divide(EXACT.multiply(Decimal(str(cell)), SECOND), UNITS[unit]))
    date = cell if isinstance(cell, datetime) else datetime.fromisoformat(str(cell))
    if date.tzinfo is None:  # SQLite's ``CURRENT_TIMESTAMP`` has no offset.
        date = date.replace(tzinfo=UTC)
    return (date - UNIX_EPOCH) // _MICROSECOND


def literal(time: int, unit: str | None) -> str:
    """Format a time for SQL, exactly as a window's bound is stored. SQLite compares dates as text."""
    if unit is None:
        return f"'{time_text(_date_of(time))}'"
    return f"{EXACT.divide(time * UNITS[unit], SECOND):f}"


def text_of(time: int) -> str:
    """Format a time for people, in a form that ``--at`` accepts without quotes."""
    return _date_of(time).isoformat().replace("+00:00", "Z")


def _date_of(time: int) -> datetime:
    # A Kafka message with a wrong timestamp can put a time beyond the range of ``datetime``.
    return UNIX_EPOCH + min(max(time, 0), _LATEST) * _MICROSECOND
