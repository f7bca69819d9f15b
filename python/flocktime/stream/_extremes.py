"""The states of ``min`` and ``max``.

Text is ambiguous: ``"100"`` is a number in a CSV file, and a code beside ``"A17"``. So the state of text has both readings, and
the other values of the window decide between them. The state of any other single value is that value.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import cache
from typing import Any, Final, NamedTuple

from flocktime.stream.columns import number, unlimited

#: Some exports write this instead of a number. It is no reason to compare the numbers of a column as text.
DASH: Final = "-"

IsBefore = Callable[[Any, Any], Any]


class Readings(NamedTuple):
    """The state of text, or of collections such as tuples and bytes."""

    #: The first value in the order of Python.
    value: Any
    #: The first of the numbers that the texts show; ``None`` if they show none.
    number: Any
    #: Whether each value is text that shows a number or a missing one.
    is_numeric: bool


def state_of(value: Any, state: Any, is_before: IsBefore) -> Any:
    """The state of one value that is about to be merged into ``state``.

    Raises:
        TypeError: the value is no number, and cannot be compared with the values of ``state``.
    """
    value = unlimited(value)
    try:
        found = number(value)
    except TypeError:
        if not _is_comparable(value, state, is_before):
            raise
        return Readings(value, None, is_numeric=False)
    return Readings(value, found, is_numeric=True) if isinstance(value, str) else found


def _is_comparable(value: Any, state: Any, is_before: IsBefore) -> bool:
    """Whether a value that is no number belongs in the result. Otherwise it is a fault in a column of numbers."""
    if state is not None and not isinstance(state, Readings):
        return False
    if isinstance(value, str):
        is_text = state is not None and not state.is_numeric
        return is_text or value.strip() != DASH
    try:
        bool(is_before(value, value if state is None else state.value))
    except (TypeError, ValueError):  # a dictionary has no order, and the comparison of arrays no truth value
        return False
    return True


def merged(earlier: Any, later: Any, is_before: IsBefore) -> Any:
    """The state of two parts of a window. If only one part consists of numbers, the other values are skipped."""
    if earlier is None or later is None:
        return later if earlier is None else earlier
    first_number = _first(_number(earlier), _number(later), is_before)
    if isinstance(earlier, Readings) and isinstance(later, Readings):
        is_same_kind = isinstance(earlier.value, str) == isinstance(later.value, str)
        if is_same_kind or first_number is None:
            value = _first(earlier.value, later.value, is_before)
            return Readings(value, first_number, earlier.is_numeric and later.is_numeric)
    for state in (earlier, later):
        if isinstance(state, Readings) and not state.is_numeric:
            warn_skipped(type(state.value).__name__)
    return first_number


@cache
def warn_skipped(kind: str) -> None:
    """Log once for each type that its values were skipped. Their records are already counted, so ``aside`` cannot get them."""
    logging.getLogger("flocktime.stream").warning(
        "a column has numbers and values of type %s in one window, so sum, mean, min and max skip the latter: "
        "convert all values to one type, by passing a function as the column",
        kind,
    )


@cache
def warn_compared_as_text() -> None:
    """Log once that numbers were compared as text. That is right for codes, and wrong for a CSV column with a faulty cell."""
    logging.getLogger("flocktime.stream").warning(
        "a column has both numeric and non-numeric strings in one window, so min and max compare all of it as text. "
        "If the column should contain numbers, pass a function that converts it, so that other strings go to aside"
    )


def result_of(state: Any) -> Any:
    """The value in the pane."""
    if not isinstance(state, Readings):
        return state
    if state.is_numeric:
        return state.number
    if state.number is not None:
        warn_compared_as_text()
    return state.value


def _number(state: Any) -> Any:
    return state.number if isinstance(state, Readings) else state


def _first(one: Any, two: Any, is_before: IsBefore) -> Any:
    return two if one is None or (two is not None and is_before(two, one)) else one
