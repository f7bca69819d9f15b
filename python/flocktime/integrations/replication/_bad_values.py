"""Turns the error about a value that a database cannot store or load into a ``ReplicationError`` that names the row.

The limits differ between engines, drivers and ORMs, and the model may not declare them. So no value is refused in advance.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, Final

from flocktime import ClockError
from flocktime._common.errors import error_line
from flocktime.integrations.replication._batch import ReplicationError

if TYPE_CHECKING:
    from flocktime.integrations.replication._rules import Table

#: Data exceptions, and exceeded limits such as the size of an index entry.
_SQLSTATE_CLASSES: Final = ("22", "54")
#: An invalid time, invalid or too deep JSON, and a violated CHECK, which is how MariaDB validates JSON.
_MYSQL_CODES: Final = (1292, 3140, 3157, 3819, 4025)
#: MySQL's drivers refuse NaN and infinity with a ``ProgrammingError`` that has no code.
_MYSQL_NOT_FINITE: Final = "can not be used with MySQL"


def is_bad_value(table: Table, error: Exception) -> bool:
    """Whether an error from a read or a write is caused by a value, so that a retry would fail again."""
    if isinstance(error, ReplicationError | ClockError):
        return False
    cause = _driver_error(error)
    if isinstance(error, table.value_errors) or isinstance(cause, ArithmeticError | RecursionError | ValueError):
        return True
    if table.vendor == "mysql":
        return any(code in _MYSQL_CODES for code in cause.args[:1]) or str(cause).endswith(_MYSQL_NOT_FINITE)
    sqlstate = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or ""
    return sqlstate.startswith(_SQLSTATE_CLASSES)


def reason_of(error: Exception) -> str:
    """What the driver reports, without the statement and its other values."""
    cause = _driver_error(error)
    first_line = error_line(str(cause).partition("\n")[0])
    return f"{type(cause).__name__}: {first_line}"


def raise_if_unreadable(table: Table, keys: Sequence[Any]) -> None:
    """Load these rows one by one, and raise a ``ReplicationError`` for the first row with a bad value."""
    for key in keys:
        try:
            table.read_keys([key])
        except Exception as error:
            if is_bad_value(table, error):
                raise unsendable(table, _key_text(key), error) from error
            raise


def unsendable(table: Table, key: str, error: Exception) -> ReplicationError:
    """The error for a stored row. To skip that row would make the databases diverge."""
    return as_replication_error(
        error,
        f"the row {key} of {table.name} contains a value that cannot be sent ({reason_of(error)}). "
        "Overwrite the value with the ORM's update(), which does not load the row",
    )


def as_replication_error(error: Exception, message: str) -> ReplicationError:
    """A ``ReplicationError`` that also has the type and attributes of ``error``, because programs catch either type."""
    kind: type = type(error)
    combined = Exception.__new__(_combined_type(kind))
    vars(combined).update(vars(error), _original=error, _message=message)
    combined.args = error.args
    return combined


class _BadValue(ReplicationError):
    _original: Exception
    _message: str

    def __str__(self) -> str:
        return self._message

    def __repr__(self) -> str:
        return f"ReplicationError({self._message!r})"

    def __reduce__(self) -> tuple[Any, ...]:
        notes = {"__notes__": self.__notes__} if hasattr(self, "__notes__") else None
        return as_replication_error, (self._original, self._message), notes


@cache
def _combined_type(kind: type) -> type[_BadValue]:
    return type("ReplicationError", (_BadValue, kind), {"__module__": ReplicationError.__module__})


def _driver_error(error: Exception) -> BaseException:
    """Both ORMs raise their own error from the driver's error."""
    return getattr(error, "orig", None) or error.__cause__ or error


def _key_text(key: Any) -> str:
    """SQLAlchemy returns each key as a row, and Django returns only a composite key as a tuple."""
    is_row = isinstance(key, Sequence) and not isinstance(key, str | bytes | memoryview)
    return ", ".join(map(str, key)) if is_row else str(key)
