"""The JSON of an event, and its limits."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Final
from uuid import UUID

from flocktime._backend import Timestamp
from flocktime._common.errors import short_repr
from flocktime._common.interrupts import raise_interrupt
from flocktime.stream.columns import is_missing

MAX_EVENT_BYTES: Final = 1024 * 1024
#: ``pickle`` fails at a smaller depth than ``json``, so a deeper value in a window could prevent every checkpoint.
MAX_DEPTH: Final = 100
_ONLY_BRACKETS: Final = dict.fromkeys(range(128)) | str.maketrans("[]{}", "[][]")


def to_json(event: Mapping[str, object]) -> str:
    """An event as one line of ASCII."""
    if type(event) is not dict:
        if not isinstance(event, Mapping):
            raise TypeError(f"event must be a dict, such as {_example_for(event)}, not {type(event).__name__}")
        event = dict(event)
    try:
        text = _encode(event)
    except (TypeError, ValueError, RecursionError) as error:
        raise_interrupt(error)
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(
            f"JSON cannot represent the event ({error}): convert that value, for example with str(), and use None for NaN"
        ) from None
    if len(text) > MAX_EVENT_BYTES:
        raise ValueError(
            f"the event has {len(text):,} bytes as JSON, but the limit is {MAX_EVENT_BYTES:,}: "
            "store the large part elsewhere, and push its key"
        )
    check_depth(text)
    return text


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
    raise ValueError(f"the event is nested more than {MAX_DEPTH} levels deep: store the nested part as a string")


def _example_for(event: object) -> str:
    if is_dataclass(event):
        return "dataclasses.asdict(event)"
    if hasattr(event, "model_dump"):  # pydantic
        return "event.model_dump(mode='json')"
    return "{'order': 7}"


def _standard_form(value: object) -> object:
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, date | time) and not is_missing(value):
        return value.isoformat()
    if isinstance(value, UUID | Timestamp) or (isinstance(value, Decimal) and value.is_finite()):
        return str(value)
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in fields(value)}
    raise TypeError(f"the {type(value).__name__} {short_repr(value)}")


_encode: Final = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=_standard_form).encode
