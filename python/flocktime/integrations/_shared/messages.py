"""The clock of ``instrument``, and what happens to each message.

The application has not asked for these timestamps. So if the clock fails, the message goes on without one, and the error is
logged.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

from flocktime import Clock, ClockError, InvalidTimestamp, Timestamp
from flocktime._common.quoting import printable
from flocktime._parsing.timestamps import parse_timestamp
from flocktime._process.callers import Address, text_of
from flocktime._process.log import is_due, logger
from flocktime.integrations._shared import notices, unconnected
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.context import counted, ignored, response, untrusted
from flocktime.integrations._shared.own_hosts import stranger, warn_of_stranger
from flocktime.integrations._shared.receiving import Received, receive
from flocktime.integrations._shared.sending import issue

#: The name of the header as ``str`` and as ``bytes``.
NAMES: Final = frozenset({HEADER, HEADER.encode()})

#: Whether the program has called ``instrument``. Until then, there is no clock.
is_active = False
clock: Clock
#: Which clock that is, in words. It is empty until there is a clock.
description = ""
_is_announced = False


def use(new_clock: Clock, new_description: str) -> None:
    """Replace the clock of the process."""
    global clock, description, is_active, _is_announced
    clock, description, _is_announced = new_clock, new_description, False
    is_active = True


def announce(*, is_last_chance: bool = False) -> None:
    """Log once which clock is used. Many programs configure logging after the call, so a server tries again later."""
    global _is_announced
    if not _is_announced and (is_last_chance or logger().isEnabledFor(logging.INFO)):
        _is_announced = True
        logger().info("logs, requests and tasks get their timestamps from %s", description)


def outgoing(existing: Iterable[object] = (), reply_to: Received | None = None) -> str | None:
    """Return the header for a message to an own host, or ``None`` if there is no timestamp.

    Args:
        existing: the values of the header that the message has already. They may come from another clock of the program, so the
            greatest timestamp is sent.
        reply_to: the result of ``accept``, if the message is a response.
    """
    if reply_to is not None:
        return _header(existing, reply_to)
    token = notices.is_in_client.set(True)
    try:
        return _header(existing, None)
    finally:
        notices.is_in_client.reset(token)


def _header(existing: Iterable[object], reply_to: Received | None) -> str | None:
    timestamps = []
    if existing:
        timestamps = [timestamp for timestamp in _parsed(existing) if timestamp not in untrusted.copy()]
    try:
        own, _ = issue(clock, None, None, reply_to)
    except ClockError as error:
        _report(error)
        return max(timestamps).to_hex() if timestamps else None
    if not timestamps or not _is_from_explicit_layer(timestamps[0]):
        clock._count("injected")
    return (max(own, *timestamps) if timestamps else own).to_hex()


def accept(
    values: Sequence[object], sender: str | None, forwarded: Iterable[str] = (), announces: bool = True
) -> Received | None:
    """Merge the header of a request. Returns ``None`` unless the response gets a timestamp. Call ``finish`` after the request.

    Args:
        values: the values of the header, usually one or none.
        sender: the caller's address.
        forwarded: the values of the headers in which proxies list earlier callers.
        announces: whether the first request logs the line of ``announce``. Tornado's tests reject any line.
    """
    if announces and not _is_announced:
        announce(is_last_chance=True)
    unconnected.is_connected = True
    if response.get() is not None:
        response.set(None)  # the previous request of this thread had no access line
    if values and (address := stranger(sender, forwarded)) is not None:
        ignore(values, address)
        return None
    received = _merge(values, sender, takes_epochs=False)
    return received if values else None


def ignore(values: Sequence[object], address: Address) -> None:
    """Report the header of a request from a public address, and keep it from our propagator and from outgoing messages."""
    if not is_own(values):
        warn_of_stranger(address)
    ignored.set(tuple(map(text_of, values)))
    timestamps = _parsed(values)
    if not untrusted or timestamps != [untrusted[-1]]:  # ``instrument`` and a middleware may both see the request
        untrusted.extend(timestamps)


def is_own(values: Sequence[object]) -> bool:
    """Whether a request comes from this clock, as in a test. It loses no order, so there is nothing to report."""
    return any(timestamp.node == clock.node for timestamp in _parsed(values))


def is_from_another_clock(values: Sequence[object]) -> bool:
    """Whether a request has a valid timestamp that this clock has not issued."""
    return any(timestamp.node != clock.node for timestamp in _parsed(values))


def finish() -> None:
    """End a request, so that the next request of this thread is counted even if it looks the same."""
    counted.set(None)


def is_merged(outer: object) -> bool:
    """Whether an explicit middleware around the application has merged the request into our clock, with this result."""
    return isinstance(outer, Received) and outer.timestamp.node == clock.node


def merge_response(values: Sequence[object], sender: str | None) -> None:
    """Merge the values of the header in a response from an own server."""
    counted.set(None)
    token = notices.is_in_client.set(True)
    try:
        _merge(values, sender, takes_epochs=True)
    finally:
        notices.is_in_client.reset(token)


def values_in(headers: Iterable[tuple[Any, Any]]) -> list[Any]:
    """Return the values of the header among pairs of ``str`` or ``bytes``."""
    return [value for name, value in headers if name.lower() in NAMES]


def with_timestamp(
    headers: Iterable[tuple[Any, Any]], encode: Callable[[str], Any], reply_to: Received | None = None
) -> list[Any]:
    """Return a copy of these pairs with the result of ``outgoing``. ``encode`` converts text to their type."""
    others, existing = [], []
    for pair in headers:
        if pair[0].lower() in NAMES:
            existing.append(pair[1])
        else:
            others.append(pair)
    if value := outgoing(existing, reply_to):
        others.append((encode(HEADER), encode(value)))
    return others


def _merge(values: Sequence[object], sender: str | None, takes_epochs: bool) -> Received | None:
    try:
        received = receive(clock, None, [(HEADER, value) for value in values], sender, takes_epochs)
    except ClockError as error:
        _report(error)
        return None
    if received.outcome == "refused":
        untrusted.extend(_parsed(values))
    counted.set(received)
    return received


def _parsed(values: Iterable[object]) -> list[Timestamp]:
    timestamps = []
    for value in values:
        with suppress(InvalidTimestamp):
            timestamps.append(parse_timestamp(text_of(value)))
    return timestamps


def _is_from_explicit_layer(timestamp: Timestamp) -> bool:
    """Whether another layer has counted the message. A gateway may instead have copied a header from the same host page."""
    latest = counted.get()
    return timestamp.node == clock.node and (latest is None or latest.remote != timestamp)


def _report(error: ClockError) -> None:
    if is_due(("instrument", type(error))):
        notices.log(
            logging.ERROR,
            "messages carry no timestamps for now, so events may be out of order: %s: %s",
            type(error).__name__,
            printable(str(error)),
        )
