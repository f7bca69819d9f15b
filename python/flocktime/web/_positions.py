"""Positions in a feed, and how a server recognises that a reader comes from another log.

A position is a timestamp as hexadecimal digits. During a rolling deployment, two processes have different events at the same
times, so a time alone does not prove what a reader has received. An event's id is such a proof if this log contains the event.
A watermark's id contains a checksum of the preceding id, so that every client returns the proof, including ``EventSource``.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Final

from flocktime._backend import Timestamp
from flocktime._parsing.timestamps import parse_timestamp

#: The position of a reader whose feed was still empty.
START: Final = b"0" * 32
#: The id of a watermark consists of the epoch and time (17 digits), this mark, and the checksum (8 digits).
_MARK: Final = b"ffffeed"
_EPOCH_DIGITS: Final = 4
_TIME_DIGITS: Final = 17
_MICROSECOND: Final = 1 << 60


class Unverified(bytes):
    """A position that may belong to another log. Its reader gets a gap if this log passes it without containing it."""


class SentByServer(Unverified):
    """A position that a server has sent to the reader, as opposed to a time that the application has chosen."""


def requested(query: Mapping[str, str], headers: Mapping[str, str]) -> bytes:
    """Where a reader continues. An ``EventSource`` that reconnects repeats its first query, and adds the header."""
    chosen = query.get("after")
    after = _last_event_id(headers) or chosen
    if not after:
        return b""
    position = parse_timestamp(after).to_hex().encode()
    if after != chosen or query.get("resume") == "1" or is_watermark(position):
        return SentByServer(position)
    return position


def resumes(query: Mapping[str, str], headers: Mapping[str, str]) -> bool:
    """Whether a reader has shown that it reconnects when a response ends. ``after`` alone may be a saved start position."""
    return query.get("resume") == "1" or bool(_last_event_id(headers))


def _last_event_id(headers: Mapping[str, str]) -> str | None:
    return next((value for name, value in headers.items() if name.lower() == "last-event-id"), None)


def moved(position: bytes, steps: int) -> bytes:
    """The position so many steps later, within the range of timestamps."""
    return b"%032x" % min(max(0, int(position, 16) + steps), Timestamp.MAX.to_int())


def later(position: bytes, us: int) -> bytes:
    """The position this many microseconds later, within the range of timestamps."""
    return moved(position, us * _MICROSECOND)


def without_epoch(position: bytes) -> bytes:
    """The digits after the epoch, by which the times of different epochs can be compared."""
    return position[_EPOCH_DIGITS:]


def in_epoch_of(other: bytes, position: bytes) -> bytes:
    """The position with its epoch replaced by the epoch of ``other``."""
    return other[:_EPOCH_DIGITS] + without_epoch(position)


def watermark_id(watermark: bytes, previous: bytes) -> bytes:
    """The id for a watermark after the message ``previous``. It is rounded down, so that its promise still holds."""
    rounded = later(watermark, -1)[:_TIME_DIGITS] + _suffix(previous)
    return rounded if previous < rounded <= watermark else previous


def is_watermark(position: bytes) -> bool:
    """Whether the position contains a checksum."""
    return position.startswith(_MARK, _TIME_DIGITS)


def follows(position: bytes, previous: bytes) -> bool:
    """Whether ``previous`` is the last message, apart from watermarks, that the reader at this position has received."""
    return position == previous or position.endswith(_suffix(previous))


def _suffix(previous: bytes) -> bytes:
    return _MARK + blake2b(previous, digest_size=4).hexdigest().encode()
