"""The limits for the nesting of an event.

Checkpoints use ``pickle``, which reaches the recursion limit earlier than ``json``. Without these limits, a deeply nested value
could be parsed and added to a window, and then make every checkpoint fail.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from types import SimpleNamespace
from typing import Any, Final

MAX_DEPTH: Final = 100
#: The limit for a record from ``decode``. It is higher, because a program may use ``decode`` to read deeper events.
MAX_DECODED_DEPTH: Final = 200
_ONLY_BRACKETS: Final = dict.fromkeys(range(128)) | str.maketrans("[]{}", "[][]")
_FLAT_TYPES: Final = frozenset({str, int, float, bool, bytes, type(None)})


def check_depth(text: str) -> None:
    """Refuse valid JSON that is nested too deeply."""
    if len(text) <= 2 * MAX_DEPTH or text.count("[") + text.count("{") <= MAX_DEPTH:
        return
    without_escapes = text.replace("\\\\", "").replace('\\"', "")
    outside_strings = "".join(without_escapes.split('"')[::2])
    brackets = outside_strings.translate(_ONLY_BRACKETS)
    for _ in range(MAX_DEPTH):
        brackets = brackets.replace("[]", "")  # This removes the innermost level.
        if not brackets:
            return
    raise _too_deep(MAX_DEPTH)


def check_decoded_depth(record: object) -> None:
    """Refuse a record from ``decode`` that is nested too deeply. Like ``pickle``, this visits each object only once."""
    if type(record) is dict and _FLAT_TYPES.issuperset(map(type, record.values())):
        return  # This is the usual record, which needs no loop.
    level = {id(record): record}
    seen: dict[int, object] = {}
    for _ in range(MAX_DECODED_DEPTH):
        seen |= level
        parts = (part for each in level.values() for part in _parts_of(each))
        level = {id(part): part for part in parts if type(part) not in _FLAT_TYPES and id(part) not in seen}
        if not level:
            return
    raise _too_deep(MAX_DECODED_DEPTH)


def _parts_of(value: Any) -> Iterable[object]:
    """An object and its attributes count as two levels, as they do for ``pickle``. Other kinds of object are not searched."""
    if isinstance(value, dict):
        return value.values()
    if isinstance(value, list | tuple | set | frozenset | deque):
        return value
    kind = type(value)
    if fields := _field_names(kind):
        return [[getattr(value, name, None) for name in fields]]
    if kind is SimpleNamespace or hasattr(kind, "model_dump"):  # pydantic
        return [getattr(value, "__dict__", None), getattr(value, "__pydantic_extra__", None)]
    return ()


def _field_names(kind: type) -> Iterable[str]:
    """The fields of a dataclass, or of a class of msgspec or attrs."""
    if attributes := getattr(kind, "__attrs_attrs__", None):
        return [each.name for each in attributes]
    return getattr(kind, "__dataclass_fields__", None) or getattr(kind, "__struct_fields__", ())


def _too_deep(limit: int) -> ValueError:
    return ValueError(f"the event is nested more than {limit} levels deep: store the nested part as a string")
