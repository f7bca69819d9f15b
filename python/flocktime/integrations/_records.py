"""The timestamp of a log record.

Programs read a ``Timestamp`` from ``record.flocktime``. Formats and exporters read ``vars(record)`` instead, and most exporters
take only text and numbers, so the text is there. A record that gets a timestamp also gets a class that tells them apart.

A record without a timestamp has ``None``. Its text is that of ``Timestamp.MIN``, so the line keeps its columns and sorts first.
"""

from __future__ import annotations

import copy
import logging
import threading
from collections.abc import Callable
from functools import cache
from typing import Any, Final

from flocktime import Timestamp

#: How long the reader of a ``Draft`` waits at most. In a forked child, the thread that formats the text may not exist.
_WAIT_S: Final = 5.0


class TimestampText(str):
    """``str(timestamp)`` that formats like the timestamp, also with ``"{flocktime.node:x}"`` and ``"%(flocktime)d"``."""

    __slots__ = ("message", "timestamp")
    message: tuple[Any, Any, str] | None  # of the record, which has no other place that exporters do not read
    timestamp: Timestamp

    def __new__(cls, timestamp: Timestamp, message: tuple[Any, Any, str] | None = None) -> TimestampText:
        text = super().__new__(cls, timestamp)
        text.message, text.timestamp = message, timestamp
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


class Draft:
    """The text of a record, to be formatted with the record's timestamp.

    An event buffer issues the timestamp together with the record's place, so other threads may take the record out before its
    text is formatted. They then wait for the text as soon as they read any attribute.

    The thread that logs puts ``record`` into the buffer and calls ``finish``, and holds ``lock`` meanwhile.

    Args:
        source: the record that was logged, after ``stamp``.
        prepare: makes the final record of it.
        early: call ``prepare`` at once too. Its result may be something else than a record, and then stays as it is.
    """

    def __init__(self, source: logging.LogRecord, prepare: Callable[[logging.LogRecord], Any], early: bool) -> None:
        self.lock = threading.RLock()
        self._source, self._prepare, self._begun = source, prepare, False
        # The message is made only once, because its arguments may need a database query.
        vars(source)["flocktime"].message = source.msg, source.args, source.getMessage()
        self.record: Any = prepare(source) if early else copy.copy(source)
        self._kind = type(self.record)
        if isinstance(self.record, logging.LogRecord):
            if not early:  # readable, should the formatter fail
                self.record.msg, self.record.args = source.getMessage(), None
            vars(self.record)["_draft"] = self
            self.record.__class__ = _waiting(self._kind)  # type: ignore[arg-type]  # classes are hashable

    def finish(self, timestamp: Timestamp | None) -> None:
        """Format the text. Only the first call does."""
        if self._begun or not isinstance(self.record, logging.LogRecord):
            return
        self._begun = True
        attributes = vars(self.record)
        try:
            stamp(self._source, timestamp)
            attributes.update(vars(self._prepare(self._source)))
        finally:
            del attributes["_draft"]
            self.record.__class__ = self._kind


@cache
def _waiting(kind: Any) -> Any:
    """A subclass whose records let other threads read them when their text is finished."""

    def read(self: logging.LogRecord, name: str) -> Any:
        draft = object.__getattribute__(self, "__dict__").get("_draft")
        if draft is not None and draft.lock.acquire(timeout=_WAIT_S):
            draft.lock.release()
        return kind.__getattribute__(self, name)

    return type(kind.__name__, (kind,), {"__slots__": (), "__getattribute__": read})
