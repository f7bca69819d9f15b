"""The timestamp of an outgoing message, for ``inject`` and for integrations that know the type of their headers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flocktime import FlockError, HeaderError, LeaseExpired
from flocktime.integrations._shared.carriers import FLOCK_HEADER, HEADER
from flocktime.integrations._shared.context import response
from flocktime.integrations._shared.standstill import warn_if_ahead

if TYPE_CHECKING:
    from flocktime import Clock, Flock, Timestamp
    from flocktime.integrations._shared.receiving import Received


def issue(clock: Clock, flock: Flock | None, to: str | None, reply_to: Received | None) -> tuple[Timestamp, str | None]:
    """Return the timestamp of a message that is about to leave, and the flock's header if the message gets one.

    The arguments are those of ``inject``. Call ``count_sent`` when the message has its headers.
    """
    try:
        timestamp = clock._now_automatic()
    except LeaseExpired:
        # The answer to a message that was handled must go out, and the latest timestamp is after all that led to it.
        if reply_to is None or clock.last is None:
            raise
        timestamp = clock.last
    if timestamp.logical:  # only a clock that is not behind its source needs the counter
        warn_if_ahead(clock)
    if reply_to is not None:
        response.set(timestamp)
    if flock is None:
        return timestamp, None
    try:
        if reply_to is not None:
            return timestamp, None if reply_to.flock_header is None else flock.reply(reply_to.flock_header)
        return timestamp, None if to is None else flock.header(to)
    except FlockError as error:
        if isinstance(error, HeaderError) and error.reason == "receiver_name":
            raise  # a mistake of the caller
        return timestamp, None  # too late for a reply, or the flock is closed: the plain header suffices


def count_sent(clock: Clock, signed: str | None) -> None:
    """Count a message that has received the result of ``issue``."""
    clock._count("injected")
    if signed is not None:
        clock._count("flock_injected")


def inject_http(
    clock: Clock, flock: Flock | None, headers: Any, to: str | None, reply_to: Received | None
) -> Timestamp:
    """``inject`` for the headers of an HTTP library: a mapping of text that ignores case, and so needs no search."""
    if HEADER in headers:
        del headers[HEADER]
    if FLOCK_HEADER in headers:
        del headers[FLOCK_HEADER]
    timestamp, signed = issue(clock, flock, to, reply_to)
    headers[HEADER] = timestamp.to_hex()
    if signed is not None:
        headers[FLOCK_HEADER] = signed
    count_sent(clock, signed)
    return timestamp
