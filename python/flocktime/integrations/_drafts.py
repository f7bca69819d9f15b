"""Log records whose text contains their timestamp.

An event buffer issues the timestamp together with the record's place, so the text can only be formatted when other threads may
already have taken the record out. They then wait for the text as soon as they read any attribute.
"""

from __future__ import annotations

import copy
import logging
import threading
from collections.abc import Callable
from functools import cache
from typing import Any, Final

from flocktime import Timestamp
from flocktime.integrations._records import keep_message, stamp

#: How long a reader waits at most. In a forked child, the thread that formats the text may not exist.
_WAIT_S: Final = 5.0


class Draft:
    """The text of a record, to be formatted with the record's timestamp.

    The thread that logs puts ``record`` into the buffer and calls ``finish``, and holds ``lock`` meanwhile.

    Args:
        source: the record that was logged.
        prepare: makes the final record of it.
        early: call ``prepare`` at once too. Its result may be something else than a record, and then stays as it is.
    """

    def __init__(self, source: logging.LogRecord, prepare: Callable[[logging.LogRecord], Any], early: bool) -> None:
        self.lock = threading.RLock()
        self._source, self._prepare, self._begun = source, prepare, False
        keep_message(source)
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
