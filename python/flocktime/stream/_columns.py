"""Reads the columns of a record (its key, values and times) in the formats that common data sources produce.

CSV files have text in all columns, pandas marks missing values as NaN, NumPy has integers that overflow, and databases return
``Decimal``. The functions here handle these differences for the engine and the folds.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from decimal import Context, Decimal, InvalidOperation
from enum import Enum
from operator import itemgetter
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._common.errors import short_repr
from flocktime._common.unix_epoch import UNIX_EPOCH

Column = str | Callable[[Any], Any]
#: The source of a record's key: one column, or the names of several columns.
KeyColumns = Column | tuple[str, ...]

#: The most common numeric types. They need no conversion before arithmetic.
NUMBERS: Final = frozenset((int, float))
#: The common built-in types. ``unlimited`` returns values of these types unchanged.
_BUILT_IN: Final = NUMBERS | {str, bool, dict, list, tuple, type(None)}
#: The types whose values ``plain`` and ``plain_key`` always return unchanged. ``plain`` adds the types that it meets.
PLAIN_TYPES: Final[set[type]] = {str, int, bool, bytes, type(None), Timestamp}
#: The size at which ``learn_if_atomic`` stops adding to a set. It matters only if a program keeps creating enums.
_MOST_TYPES: Final = 1_000
#: The modules whose classes are all atomic. They are listed by name, because ``uuid`` is slow to import.
_ATOMIC_MODULES: Final = frozenset(("datetime", "ipaddress", "uuid"))
#: How many parts of a key appear in a message.
_SHOWN_PARTS: Final = 8
#: A private context for ``Decimal`` arithmetic, so that results do not depend on the precision that the program has set.
#: Results are exact up to 1,000 digits. That limit bounds memory use.
EXACT: Final = Context(prec=1_000)
#: The strings that mean a missing number. These are the empty string and the markers that pandas and Arrow recognise in CSV
#: files. Strings that parse as NaN, such as "nan", are not listed.
MISSING: Final = frozenset(
    (
        "",
        "#N/A",
        "#N/A N/A",
        "#NA",
        "-1.#IND",
        "-1.#QNAN",
        "1.#IND",
        "1.#QNAN",
        "<NA>",
        "N/A",
        "NA",
        "NULL",
        "None",
        "n/a",
        "null",
    )
)


def check_column(name: str, column: Any) -> None:
    """Raise ``TypeError`` unless ``column`` is a name or a function."""
    if not isinstance(column, str) and not callable(column):
        wrong = f"{name} must be the name of a column or a function of a record, not {type(column).__name__}"
        if isinstance(column, list | tuple):
            wrong += ". For several columns, use lambda row: (row['shop'], row['day'])"
        raise TypeError(wrong)


def check_key_columns(by: Any) -> None:
    """Raise ``TypeError`` or ``ValueError`` unless ``by`` is a column, or a tuple of different names."""
    if isinstance(by, str) or callable(by):
        return
    if not isinstance(by, tuple):
        raise TypeError(
            f"by must be the name of a column, a tuple of names or a function of a record, not {type(by).__name__}"
        )
    if not by:
        raise ValueError("by is empty: name at least one column, or omit by to give all records the same key")
    for name in by:
        if not isinstance(name, str):
            raise TypeError(
                f"several columns in by must all be names, not {short_repr(name)}. To calculate a part of the key, pass one "
                "function, such as lambda row: (row['shop'], row['city'].lower())"
            )
        if by.count(name) > 1:
            raise ValueError(f"by contains the column {short_repr(name)} more than once: remove the repetition")


def getter(column: KeyColumns | None, stamped: bool = False) -> Callable[[Any], Any]:
    """Return a function that reads a column from a record. If ``column`` is ``None``, the function always returns ``None``.

    Args:
        column: A name, which is read as ``record[name]``, or a function that takes the record. A tuple of names is read as a
            tuple of values.
        stamped: Whether the returned function receives ``(timestamp, record)`` pairs instead of records.
    """
    get = _record_getter(column)
    return (lambda pair: get(pair[1])) if stamped else get


def _record_getter(column: KeyColumns | None) -> Callable[[Any], Any]:
    if column is None:
        return lambda _: None
    if callable(column):
        return column
    if isinstance(column, str):
        return itemgetter(column)
    if len(column) == 1:  # With a single name, itemgetter would not return a tuple.
        [name] = column
        return lambda record: (record[name],)
    return itemgetter(*column)


def is_missing(value: Any) -> bool:
    """Whether a value is ``None``, NaN, ``pandas.NaT`` or ``pandas.NA``. Convert NumPy scalars with ``unlimited`` first."""
    if value is None or type(value).__name__ in {"NAType", "NaTType"}:
        return True
    return isinstance(value, (float, Decimal)) and bool(value != value)  # noqa: PLR0124  # This tests for NaN.


def unlimited(value: Any) -> Any:
    """Convert a NumPy or Arrow scalar to a Python value, because NumPy's numbers overflow.

    An array with one or more dimensions is returned unchanged.
    """
    if type(value) in _BUILT_IN:
        return value
    if hasattr(value, "as_py"):  # an Arrow scalar
        return value.as_py()
    # Unlike item(), tolist() returns None for a masked value.
    found = value.tolist() if hasattr(value, "tolist") and getattr(value, "ndim", None) == 0 else value
    if type(found) is int and (kind := type(value).__name__) in {"datetime64", "timedelta64"}:
        return value.astype(f"{kind}[us]").item()  # ``datetime`` and ``timedelta`` cannot store nanoseconds.
    return found


def plain(value: Any) -> Any:
    """Convert a NumPy or Arrow scalar to a Python value. Return ``None`` if the value is missing."""
    if type(value) in _BUILT_IN:
        return None if type(value) is float and value != value else value  # noqa: PLR0124  # This tests for NaN.
    if type(value) in PLAIN_TYPES:
        return value
    found = unlimited(value)
    if is_missing(found):
        return None
    if found is value:
        learn_if_atomic(type(value), PLAIN_TYPES)
    return found


def learn_if_atomic(kind: type, known: set[type]) -> None:
    """Add a type to ``known`` if its values are immutable and never missing, like enums and UUIDs."""
    if issubclass(kind, (float, Decimal, tuple)):  # Even an enum of these types can contain NaN.
        return
    is_atomic = issubclass(kind, Enum) or kind.__module__ in _ATOMIC_MODULES
    if is_atomic and len(known) < _MOST_TYPES:
        known.add(kind)


def plain_key(key: Any) -> Any:
    """Normalise a key with ``plain``. If the key is a tuple of several columns, normalise each element."""
    if not isinstance(key, tuple):
        return plain(key)
    for each in key:
        if type(each) not in PLAIN_TYPES:
            break
    else:
        return key
    found = []
    is_changed = False
    for each in key:
        part = each if type(each) in PLAIN_TYPES else plain_key(each)  # The call is slow.
        found.append(part)
        if part is not each:
            is_changed = True
    return getattr(key, "_make", tuple)(found) if is_changed else key


def short_key(key: Any) -> str:
    """Format a key for a message. Unlike ``short_repr``, this function shows the parts of a tuple."""
    if not isinstance(key, tuple):
        return short_repr(key)
    parts = [short_repr(part) for part in key[:_SHOWN_PARTS]]
    if len(key) > _SHOWN_PARTS:
        parts.append("...")
    return f"({', '.join(parts)})"


def since_1970(time: datetime) -> timedelta:
    """Return the instant of an aware time, as its distance from the Unix epoch.

    Python compares two times of the same zone by their local time, and ignores ``fold``. When summer time ends, two times that
    are an hour apart can therefore be equal, or sort in the wrong order. Their instants compare correctly.
    """
    return datetime.__sub__(time, UNIX_EPOCH)  # The subtraction of a subclass, such as pendulum's, is much slower.


def number_of_text(text: str) -> int | Decimal:
    """Parse a string as a number.

    Raises:
        ValueError: The string is not a number, or the number is too large.
    """
    try:
        found = Decimal(text if "_" not in text else "")  # Reject "1_000", although ``Decimal`` accepts it.
    except InvalidOperation:
        found = None
    if (
        found is not None and found.is_snan()
    ):  # Only ``Decimal`` reads "sNaN" as a number, and any use of it raises an error.
        found = None
    if found is not None and not found.is_finite():
        return found
    # Reject huge numbers: "1e999999" is probably part of a hash, and converting it to an int would take minutes.
    if found is None or found.adjusted() >= 308:
        raise ValueError(f"{short_repr(text)} is no number")
    whole = int(found)
    return whole if whole == found else found


def number(value: Any) -> Any:  # noqa: PLR0911  # The early returns keep this hot path fast.
    """Convert a value for a fold that does arithmetic. Return ``None`` if the value is missing.

    Raises:
        TypeError: The value is a collection, a non-numeric string, or a string with a huge number such as "1e400".
    """
    if type(value) in NUMBERS:
        return value if value == value else None  # noqa: PLR0124  # This excludes NaN.
    if value is None:
        return None
    if type(value) is not str:
        value = unlimited(value)
    elif len(value) <= 15 and value.removeprefix("-").replace(".", "", 1).isdecimal():
        # Skip ``Decimal`` for a short number, because a float preserves 15 significant digits.
        short = float(value)
        return int(short) if short.is_integer() else short
    if isinstance(value, str):
        if value.strip() in MISSING:
            return None
        try:
            found = number_of_text(value)
        except ValueError as error:
            raise TypeError(f"a value must be a number, but the text {error}") from None
        return found if isinstance(found, int) else number(float(found))
    if is_missing(value):
        return None
    if hasattr(value, "__iter__") or isinstance(value, dict):
        raise TypeError(f"a value must be a number, not {type(value).__name__}")
    return value
