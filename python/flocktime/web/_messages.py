"""Server-sent events: what ``EventFeed`` sends, as bytes."""

from __future__ import annotations

import json
from datetime import date
from hashlib import blake2b
from typing import Any, Final

from flocktime.stream.outcomes import Aside, Pane

#: The longest JSON text of an event, in bytes.
MAX_DATA: Final = 1 << 16
#: The content of a message that says: all later events have greater ids.
WATERMARK: Final = b"event: watermark\ndata: null\n"
#: Readers ignore it. It shows that the connection works.
COMMENT: Final = b":\n\n"
#: Begins a response. An ``EventSource`` waits so many milliseconds before it reconnects.
OPENING: Final = b"retry: 1000\n\n"
#: Ends a response that has reached its time limit. Nothing has failed, so the reader reconnects sooner.
RECONNECT: Final = b"retry: 250\n: reconnect\n\n"


def content(event: Any) -> bytes:
    """An event, pane or aside without its id.

    Raises:
        ValueError: it has more than ``MAX_DATA`` bytes as JSON.
        Exception: it cannot be written as JSON.
    """
    if isinstance(event, Pane):
        return _lines("pane", _pane(event))
    if isinstance(event, Aside):
        error = None if event.error is None else f"{type(event.error).__name__}: {event.error}"
        return _lines("aside", {"reason": event.reason, "record": event.record, "lead": event.lead, "error": error})
    return _lines("event", event)


def gap(after: bytes, until: bytes) -> bytes:
    """Says that events after one position and up to another one may be missing."""
    return message(until, _lines("gap", {"after": after.decode(), "until": until.decode()}))


def message(position: bytes, lines: bytes) -> bytes:
    """The message at a position: 32 hexadecimal digits."""
    return b"id: %b\n%b\n" % (position, lines)


def id_of(message: bytes) -> bytes:
    """The position of a message."""
    return message[4:36]


def _pane(pane: Pane) -> dict[str, Any]:
    names = {"window": _window(pane), "series": _digest(_typed.encode([pane.key, *pane.value]))}
    return pane._asdict() | names | {"replaces": [_window(old) for old in pane.replaces]}


def _window(pane: Pane) -> str:
    """A short text that identifies the key and window of a pane, also after a restart."""
    return _digest(_json([pane.key, pane.epoch, pane.start, pane.end, *pane.value]))


def _digest(text: str) -> str:
    return blake2b(text.encode(), digest_size=12).hexdigest()


def _lines(kind: str, value: Any) -> bytes:
    text = _json(value)
    if len(text) > MAX_DATA:
        raise ValueError(f"it has {len(text)} bytes as JSON; the limit is {MAX_DATA}. Publish a reference to it")
    return f"event: {kind}\ndata: {text}\n".encode()


def _json(value: Any) -> str:
    """JSON in one line of ASCII. Browsers refuse NaN and infinity, so that these become ``null``."""
    try:
        return _strict.encode(value)
    except ValueError:
        return _strict.encode(json.loads(json.dumps(value, default=_text), parse_constant=lambda _: None))


def _text(value: Any) -> str:
    return value.isoformat() if isinstance(value, date) else str(value)


_strict: Final = json.JSONEncoder(default=_text, allow_nan=False)
#: Tells an object from its text: a ``UUID`` is another key.
_typed: Final = json.JSONEncoder(default=lambda value: [type(value).__name__, _text(value)])
