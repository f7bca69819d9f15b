"""Converts a rejected record and its error to ASCII text, which every database accepts.

No record may raise an exception here, because it would stop the collector again after each restart. On Kafka, the text of a
record is a part of its aside's identity, so the text must be the same in every process and in later versions.
"""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Mapping, Set
from dataclasses import fields, is_dataclass
from datetime import date, time
from enum import Enum
from typing import Any, Final

from flocktime._process.interrupts import raise_interrupt


def record_json(record: object) -> str:
    """Encode a record as JSON. If JSON cannot represent the record, for example because of a cycle, encode its ``repr``."""
    try:
        return _encode(record)
    except Exception as error:
        raise_interrupt(error)
        return _encode(described(record))


def described(value: object) -> str:
    """Return the ``repr`` of a value without memory addresses, or the name of its class if ``repr`` fails."""
    try:
        text = ascii(value)
    except Exception as error:
        raise_interrupt(error)
        text = ascii(type(value))
    return re.sub(" at 0x[0-9a-fA-F]+>", ">", text).replace("\0", r"\x00")


def _standard_form(value: Any) -> object:  # noqa: PLR0911  # one return for each type
    if isinstance(value, bytes | bytearray):
        return value.decode(errors="surrogateescape")
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, deque):
        return list(value)
    if isinstance(value, Set):
        return sorted(value, key=described)  # The order of a set differs between processes.
    # A field that a dataclass or a pydantic model hides from its ``repr`` may be a secret.
    if is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in fields(value) if field.repr}
    if hasattr(value, "__repr_args__"):
        return dict(value.__repr_args__())
    if hasattr(value, "tolist"):  # The text of a long array is abbreviated.
        return value.to_dict() if hasattr(value, "to_dict") else value.tolist()
    text = str(value)
    if text == object.__repr__(value):
        return vars(value) if hasattr(value, "__dict__") else described(value)
    return text


_encode: Final = json.JSONEncoder(default=_standard_form).encode
