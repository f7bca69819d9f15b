"""Restricts the classes that a checkpoint can load.

Producers can often overwrite a stored checkpoint, and loading an unrestricted pickle can execute arbitrary code.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Iterable
from enum import EnumType
from typing import Final
from zoneinfo import ZoneInfo

from flocktime._backend import Timestamp
from flocktime._common.errors import short_repr
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._open_windows.saved_outcomes import Loads
from flocktime.stream._saving.format import InvalidState

#: The classes that any checkpoint may contain, by module. If a built-in fold (aggregate) starts to store another class, add
#: that class here.
_STANDARD: Final = {
    "builtins": {"bool", "complex", "dict", "float", "frozendict", "frozenset", "int", "list", "set", "str", "tuple"},
    "collections": {"Counter", "OrderedDict", "defaultdict", "deque"},
    "datetime": {"date", "datetime", "time", "timedelta", "timezone"},
    "decimal": {"Decimal"},
    "flocktime": {"Timestamp"},
    "fractions": {"Fraction"},
    "pydantic_core._pydantic_core": {"TzInfo"},
    "uuid": {"UUID"},
    "zoneinfo": {"ZoneInfo"},
}
_GETATTR: Final = ("builtins", "getattr")


class _Refused(Exception):
    """A pickle refers to a class that is neither standard nor listed. The arguments are its module and its name."""


def restricted_loader(classes: Iterable[type]) -> Loads:
    """A replacement for ``pickle.loads`` that accepts only standard values and these classes."""
    try:
        listed = {(each.__module__, each.__qualname__): each for each in classes}
    except (AttributeError, TypeError):
        raise TypeError(f"classes must be a list of classes, such as [Order], not {short_repr(classes)}") from None

    def is_accepted(module: str, name: str) -> bool:
        return (module, name) in listed or (module, name) == _GETATTR or name in _STANDARD.get(module, ())

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> object:
            if not is_accepted(module, name):
                raise _Refused(module, name)
            if (module, name) in listed:
                return listed[module, name]
            if (module, name) == _GETATTR:
                return _restricted_getattr
            return super().find_class(module, name)

    def loads(data: bytes | memoryview) -> object:
        try:
            return Unpickler(io.BytesIO(data)).load()
        except _Refused as first:
            found = {first.args, *_classes_in(data)}
        missing = sorted(f"{module}.{name}" for module, name in found if not is_accepted(module, name))
        raise InvalidState(
            f"the checkpoint contains classes that are not standard values: {', '.join(missing)}. "
            "If your keys, folds or states use them, or the records that wait for a scan's window to close, "
            "list them in classes=, or convert the values, for example with float()"
        )

    return loads


class _StandIn:
    """Replaces every class and function of a pickle, and ignores everything that unpickling does with an object."""

    def __init__(self, *_arguments: object, **_keywords: object) -> None:
        pass

    def __call__(self, *_arguments: object) -> _StandIn:
        return self

    __setstate__ = __setitem__ = append = extend = add = __call__


def _classes_in(data: bytes | memoryview) -> set[tuple[str, str]]:
    """Return the module and the name of each class or function in a pickle, without importing or calling any of them."""
    found = set()

    class Lister(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> object:
            found.add((module, name))
            return _StandIn

    # The caller refuses this pickle anyway. If it is also malformed, the list is only incomplete.
    try:
        Lister(io.BytesIO(data)).load()
    except Exception as error:
        raise_interrupt(error)
    return found


def _restricted_getattr(owner: object, name: str) -> object:
    is_member = isinstance(owner, EnumType) and name in owner.__members__
    if is_member or (owner, name) in ((Timestamp, "from_bytes"), (ZoneInfo, "_unpickle")):
        return getattr(owner, name)
    raise InvalidState(
        f"the checkpoint refers to the attribute {name!r} of {short_repr(owner)}: convert that value in a column function"
    )
