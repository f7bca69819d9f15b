"""Log records whose text contains their timestamp.

An event buffer issues the timestamp together with the record's place, so the text can only be formatted when other threads may
already have taken the record out. They then wait for the text as soon as they read any attribute.

A ``prepare`` of the program must run once, and before that, because its result need not be a record. It gets a provisional
timestamp, which is replaced in the result afterwards.
"""

from __future__ import annotations

import copy
import logging
import threading
from functools import cache
from typing import Any, Final

from flocktime import Timestamp
from flocktime.integrations._records import TimestampText, keep_message, stamp

#: How long a reader waits at most. In a forked child, the thread that formats the text may not exist.
_WAIT_S: Final = 5.0


class Draft:
    """The text of a record, to be formatted with the record's timestamp.

    The thread that logs puts ``record`` into the buffer and calls ``finish``, and holds ``lock`` meanwhile.

    Args:
        source: the record that was logged.
        handler: its ``prepare`` makes the final record of ``source``.
        early: call ``prepare`` at once. Its result may be something else than a record, and then stays as it is.
    """

    def __init__(self, source: logging.LogRecord, handler: Any, early: bool) -> None:
        self.lock = threading.RLock()
        self._source, self._handler, self._begun = source, handler, False
        keep_message(source)
        self._provisional: TimestampText | None = None
        if early:
            self._provisional = provisional = vars(source)["flocktime"]
            provisional.lines = []
        self.record: Any = handler.prepare(source) if early else copy.copy(source)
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
            if self._provisional is None:
                attributes.update(vars(self._handler.prepare(self._source)))
            else:
                self._correct(attributes, self._provisional, vars(self._source)["flocktime"])
        finally:
            del attributes["_draft"]
            self.record.__class__ = self._kind

    def _correct(self, attributes: dict[str, Any], provisional: TimestampText, final: TimestampText) -> None:
        """Replace the provisional timestamp in the attributes of the prepared record."""
        lines, provisional.lines = provisional.lines or [], None
        for record, line in lines:  # a format may show only a part of the timestamp
            stamp(record, final.timestamp)
            correct = logging.Handler.format(self._handler, record)
            for name in ("msg", "message"):
                if type(attributes.get(name)) is str:
                    attributes[name] = attributes[name].replace(line, correct)
        digits, final_digits = provisional.timestamp.to_hex(), final.timestamp.to_hex()
        for name, value in attributes.copy().items():
            if value is provisional:
                attributes[name] = final
            elif value is provisional.timestamp:
                attributes[name] = final.timestamp
            elif type(value) is str:
                attributes[name] = value.replace(provisional, str(final)).replace(digits, final_digits)


def formatted(handler: logging.Handler, record: logging.LogRecord) -> str:
    """``Handler.format``. If the timestamp of the record is provisional, the draft can format the line again later."""
    text = getattr(record, "__dict__", {}).get("flocktime")
    if not isinstance(text, TimestampText) or text.lines is None:
        return logging.Handler.format(handler, record)
    before = copy.copy(record)  # a formatter may change the record
    line = logging.Handler.format(handler, record)
    text.lines.append((before, line))
    return line


@cache
def _waiting(kind: Any) -> Any:
    """A subclass whose records let other threads read them when their text is finished."""

    def read(self: logging.LogRecord, name: str) -> Any:
        draft = object.__getattribute__(self, "__dict__").get("_draft")
        if draft is not None and draft.lock.acquire(timeout=_WAIT_S):
            draft.lock.release()
        return kind.__getattribute__(self, name)

    return type(kind.__name__, (kind,), {"__slots__": (), "__getattribute__": read})
