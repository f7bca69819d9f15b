"""The order of rows in ``min`` and ``max``. A row is a tuple or a list of several values, such as ``(price, bidder)``.

Python cannot order rows with missing values: a comparison with NaN is always false, and a comparison with ``None`` raises an
exception. Here, a missing value loses against any other value in its position, in both ``min`` and ``max``. But ``None`` after
equal values still raises, as for ``(1, None)`` and ``(1, 2)``, as the docstring of ``min`` states.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import InvalidOperation
from typing import Any, Final

from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._columns import plain

ROWS: Final = (tuple, list)

IsBefore = Callable[[Any, Any], Any]


def winner(earlier: Any, later: Any, is_before: IsBefore) -> Any:
    """Return the minimum (or maximum) of two values that may be rows. In a tie, return ``earlier``.

    Raises:
        TypeError, ValueError: The values cannot be compared.
    """
    # Python's own comparison is much faster, and it finds an order only if no missing value is involved.
    try:
        if is_before(earlier, later):
            return earlier
        if is_before(later, earlier):
            return later
        if _is_tie(earlier, later):
            return earlier
    except (TypeError, InvalidOperation) as error:
        raise_interrupt(error)
        if not _begins_with_missing(earlier) and not _begins_with_missing(later):
            raise
    if isinstance(earlier, ROWS) and isinstance(later, ROWS):
        return later if _row_is_before(later, earlier, is_before) else earlier
    return later if is_before(later, earlier) else earlier


def _is_tie(earlier: Any, later: Any) -> Any:
    """Whether two values, of which neither is before the other, need no comparison item by item.

    Only plain rows are tested with ``==``. Another class may define nothing but its order, and its ``==`` may raise.
    """
    kind = type(earlier)
    if kind in ROWS:
        return earlier == later
    if any(kind.__lt__ is row.__lt__ and kind.__gt__ is row.__gt__ for row in ROWS):  # such as a named tuple
        return False
    return not _begins_with_missing(earlier) and not _begins_with_missing(later)


def _begins_with_missing(value: Any) -> bool:
    return isinstance(value, ROWS) and len(value) > 0 and plain(value[0]) is None


def _row_is_before(row: Sequence[Any], other: Sequence[Any], is_before: IsBefore) -> Any:
    for end, (value, other_value) in enumerate(zip(row, other, strict=False), start=1):
        is_missing = plain(value) is None
        other_is_missing = plain(other_value) is None
        if is_missing and other_is_missing:
            try:
                return _row_is_before(row[end:], other[end:], is_before)
            except (TypeError, ValueError) as error:
                raise_interrupt(error)
                return False  # Rows such as ``(NaN, record)`` are a tie, so no record is rejected.
        if is_missing or other_is_missing:
            return other_is_missing
        if value is not other_value and value != other_value:
            break
    return is_before(row, other)
