"""The clocks that the formats use, and how a reader reports what it has read."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import date, time, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import Any
from uuid import UUID

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource

Results = Iterator[tuple[str, object]]

START_US = 1_772_366_400_000_000  # 2026-03-01 12:00 UTC


@dataclass
class Raised:
    """The result of a call that has raised an error: the name of its class, and the built-in classes that catch it."""

    error: Exception

    def __repr__(self) -> str:
        own, *bases = type(self.error).__mro__[:-3]  # All errors end with Exception, BaseException and object.
        built_in = sorted(base.__name__ for base in bases if base.__module__ == "builtins")
        return " < ".join([f"raises {own.__name__}", *built_in])


def attempt(function: Callable[..., object], *arguments: object, **options: object) -> object:
    """Return the result of a call, or the error that it raises."""
    try:
        return function(*arguments, **options)
    except Exception as error:
        return Raised(error)


def describe(value: object) -> str:
    """A value as text that shows its type, and that is the same with all versions of Python and of other packages."""
    kind = type(value)
    if value is None or kind in (bool, int, float, str, bytes, Raised):
        return repr(value)
    if kind is list:
        return f"[{_contents(value)}]"
    if kind is tuple:
        return f"({_contents(value)})"
    if kind is dict:
        return f"{{{_contents(value)}}}"
    return f"{kind.__name__}({_contents(value)})"


def _contents(value: object) -> str:
    if isinstance(value, Mapping):
        return ", ".join(f"{describe(key)}: {describe(each)}" for key, each in value.items())
    if isinstance(value, list | tuple):
        return ", ".join(map(describe, value))
    if isinstance(value, set | frozenset):
        return ", ".join(sorted(map(describe, value)))
    if isinstance(value, Timestamp | Decimal | Fraction | UUID | str | date | time | timedelta):
        return str(value)
    if hasattr(value, "tolist"):  # An array or a number of NumPy.
        return describe(value.tolist())
    return "..."  # Other objects may get more attributes, so a reader yields each attribute that it relies on.


def manual_clock(**options: Any) -> Clock:
    """A clock of node 1 that stands at ``START_US``."""
    return Clock(node=1, source=ManualSource(start_us=START_US), **options)


def later_clock() -> Clock:
    """A clock of node 2 that stands a quarter of a second after ``START_US``."""
    return Clock(node=2, source=ManualSource(start_us=START_US + 250_000))


def at(seconds: float, node: int = 2, epoch: int = 0) -> Timestamp:
    """A timestamp so many seconds after ``START_US``."""
    return Timestamp(START_US + round(seconds * 1_000_000), node=node, epoch=epoch)
