"""Restricts the classes that a checkpoint can load.

Producers can often write to every key in Redis, and loading an unrestricted pickle can execute arbitrary code.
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
from flocktime.stream._open_windows.saved_outcomes import Loads
from flocktime.stream._saving.format import InvalidState

#: The classes that any checkpoint may contain, by module. If a built-in fold (aggregate) starts to store another class, add
#: that class here.
_STANDARD: Final = {
    "builtins": {"bool", "complex", "dict", "float", "frozenset", "int", "list", "set", "tuple"},
    "collections": {"Counter", "OrderedDict", "defaultdict", "deque"},
    "datetime": {"date", "datetime", "time", "timedelta", "timezone"},
    "decimal": {"Decimal"},
    "flocktime": {"Timestamp"},
    "fractions": {"Fraction"},
    "uuid": {"UUID"},
    "zoneinfo": {"ZoneInfo"},
}


def restricted_loader(classes: Iterable[type]) -> Loads:
    """A replacement for ``pickle.loads`` that accepts only standard values and these classes."""
    try:
        listed = {(each.__module__, each.__qualname__): each for each in classes}
    except (AttributeError, TypeError):
        raise TypeError(f"classes must be a list of classes, such as [Order], not {short_repr(classes)}") from None

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> object:
            if (module, name) in listed:
                return listed[module, name]
            if (module, name) == ("builtins", "getattr"):
                return _restricted_getattr
            if name in _STANDARD.get(module, ()):
                return super().find_class(module, name)
            raise InvalidState(
                f"the checkpoint contains {module}.{name}, which is not a standard value: "
                "if your keys, folds or states use it, list it in classes=, or convert the value, for example with float()"
            )

    return lambda data: Unpickler(io.BytesIO(data)).load()


def _restricted_getattr(owner: object, name: str) -> object:
    is_member = isinstance(owner, EnumType) and name in owner.__members__
    if is_member or (owner, name) in ((Timestamp, "from_bytes"), (ZoneInfo, "_unpickle")):
        return getattr(owner, name)
    raise InvalidState(
        f"the checkpoint refers to the attribute {name!r} of {short_repr(owner)}: convert that value in a column function"
    )
