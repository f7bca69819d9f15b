"""The timestamp of a log record.

Programs read a ``Timestamp`` from ``record.flocktime``. Formats and exporters read ``vars(record)`` instead, and most exporters
take only text and numbers, so the text is there. A record that gets a timestamp also gets a class that tells them apart.

A record without a timestamp has ``None``. Its text is that of ``Timestamp.MIN``, so the line keeps its columns and sorts first.
"""

from __future__ import annotations

import logging
from functools import cache
from typing import Any

from flocktime import Timestamp


class TimestampText(str):
    """``str(timestamp)`` that formats like the timestamp, also with ``"{flocktime.node:x}"`` and ``"%(flocktime)d"``."""

    __slots__ = ("lines", "message", "timestamp")
    lines: list[tuple[logging.LogRecord, str]] | None  # what was formatted with it, if it is provisional
    message: tuple[Any, Any, str] | None  # of the record, which has no other place that exporters do not read
    timestamp: Timestamp

    def __new__(cls, timestamp: Timestamp, message: tuple[Any, Any, str] | None = None) -> TimestampText:
        text = super().__new__(cls, timestamp)
        text.lines, text.message, text.timestamp = None, message, timestamp
        return text

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # protocols, of which text has its own
            raise AttributeError(name)
        return getattr(self.timestamp, name)

    def __eq__(self, other: object) -> bool:
        return self.timestamp == other if isinstance(other, Timestamp) else super().__eq__(other)

    __hash__ = str.__hash__

    def __int__(self) -> int:
        return int(self.timestamp)

    def __repr__(self) -> str:
        return repr(self.timestamp)

    def __copy__(self) -> TimestampText:
        return self

    def __deepcopy__(self, memo: object) -> TimestampText:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self.timestamp),)  # for a log server without flocktime


def stamp(record: Any, timestamp: Timestamp | None) -> None:
    """Set ``record.flocktime``."""
    if not isinstance(record, logging.LogRecord):
        record.flocktime = timestamp
        return
    if not isinstance(getattr(type(record), "flocktime", None), property):
        record.__class__ = _stamped(type(record))  # type: ignore[arg-type]  # classes are hashable
    message = getattr(vars(record).get("flocktime"), "message", None)
    vars(record)["flocktime"] = TimestampText(Timestamp.MIN if timestamp is None else timestamp, message)


def keep_message(record: logging.LogRecord) -> None:
    """Format the message of a stamped record and keep it, because formatting its arguments may query a database."""
    vars(record)["flocktime"].message = record.msg, record.args, record.getMessage()


@cache
def _stamped(kind: Any) -> Any:
    """The subclass for records of a class that have a timestamp. All other records stay as they are."""

    def read(self: logging.LogRecord) -> Any:
        value = vars(self).get("flocktime")
        timestamp = getattr(value, "timestamp", value)
        return None if timestamp == Timestamp.MIN else timestamp

    def write(self: Any, value: object) -> None:
        if value is None or isinstance(value, Timestamp):
            stamp(self, value)
        else:
            self.__class__ = kind
            self.flocktime = value

    def delete(self: Any) -> None:
        self.__class__ = kind
        del self.flocktime

    def get_message(self: logging.LogRecord) -> Any:
        msg, args, message = getattr(vars(self).get("flocktime"), "message", None) or (None, None, None)
        # A formatter that hides passwords sets others.
        return message if message is not None and msg is self.msg and args is self.args else kind.getMessage(self)

    def reduce(self: logging.LogRecord, protocol: Any) -> Any:
        make, arguments, *state = kind.__reduce_ex__(self, max(2, protocol))
        return (_restored, (kind,), *state) if arguments == (type(self),) else (make, arguments, *state)

    def restore(self: Any, state: Any) -> None:
        attributes, slots = state if isinstance(state, tuple) else (state, {})
        vars(self).update(attributes)
        for name, value in slots.items():
            setattr(self, name, value)
        if type(text := attributes.get("flocktime")) is str:
            stamp(self, Timestamp.from_str(text))

    methods = {"getMessage": get_message, "__reduce_ex__": reduce, "__setstate__": restore}
    return type(kind.__name__, (kind,), {"__slots__": (), "flocktime": property(read, write, delete), **methods})


def _restored(kind: Any) -> Any:
    """A copy of a record, still without its attributes."""
    return kind.__new__(_stamped(kind))
