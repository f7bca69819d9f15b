"""``DamagedState``: the error for a checkpoint, commit metadata or progress that cannot be read."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from json import JSONDecodeError
from typing import Any

from flocktime._common.errors import InvalidTimestamp, short_repr
from flocktime.stream._saving.format import InvalidState


class Damage(ValueError):
    """Describes a stored value that is wrong. The code that knows the store converts this error to ``DamagedState``."""


class DamagedState(
    InvalidState, JSONDecodeError, InvalidTimestamp, TypeError, KeyError, IndexError, AttributeError, OverflowError
):
    """The ``InvalidState`` for damaged data in Redis, Kafka or a table. The message names the place and the remedy.

    Up to version 0.12.0, such data raised the other base classes, so programs may catch any of them.
    """

    def __init__(self, message: str) -> None:
        JSONDecodeError.__init__(self, message, "", 0)
        self.args = (message,)

    def __str__(self) -> str:
        return str(self.args[0])  # ``KeyError`` would add quotes.

    def __reduce__(self) -> tuple[Any, ...]:
        return DamagedState, self.args, vars(self)


def damaged_state_like(kind: type[Exception], message: str) -> DamagedState:
    """Return a ``DamagedState`` that is also of the class ``kind``, because programs may catch a client's own error."""

    def reduce(error: DamagedState) -> tuple[Any, ...]:
        return damaged_state_like, (kind, message), vars(error)

    both = type(DamagedState.__name__, (kind, DamagedState), {"__module__": __name__, "__reduce__": reduce})
    error: DamagedState = both(message)
    return error


def checked_field(stored: Mapping[str, Any], name: str, is_valid: Callable[[Any], object], expected: str) -> Any:
    """Return the value of a stored field. Raise ``Damage`` if the field is missing or invalid."""
    if name not in stored:
        raise Damage(f"the field {name} is missing")
    if not is_valid(stored[name]):
        raise Damage(f"the field {name} must be {expected}, but is {short_repr(stored[name])}")
    return stored[name]


def is_number(value: object) -> bool:
    """Whether a value is a number that fits into a database's 64-bit integer. NaN does not fit."""
    return isinstance(value, int | float) and abs(value) < 2**63
