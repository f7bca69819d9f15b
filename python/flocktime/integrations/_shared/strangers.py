"""Limits the effect of a request from a public address on the clock of an explicit middleware or interceptor.

Without a signature, such a request brings no epoch, and gets four fifths of the drift limit. The last fifth is for the skew
between the user's own services, which must accept this clock's next timestamps.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any, Final

from flocktime import Clock, DriftError, EpochError, HeaderError, Timestamp, TimestampRefused
from flocktime._common.errors import duration_text
from flocktime._common.quoting import printable
from flocktime._process.callers import Address
from flocktime.integrations._shared.context import ignored, untrusted

#: Takes the clock, the sender and the request, and returns the request's first public address, if it has one.
FindStranger = Callable[[Clock, str | None, Any], Address | None]
#: Such a function, the sender and the request. Parsing addresses is slow, so it happens only if the outcome depends on them.
Origin = tuple[FindStranger, str | None, Any]

#: Characters 8 to 10 of a flock's header if its key id, which is in bytes 6 and 7 of the packet, is 0.
_NO_KEY_ID: Final = frozenset({"AAA", "AAB", "AAC", "AAD"})
_REMEDY: Final = (
    "If that address is yours, pass its network in instrument(hosts=[...]), and give the middleware that clock"
)


def timestamp_refusal(clock: Clock, sent: Timestamp, origin: Origin) -> TimestampRefused | None:
    """Return why an unsigned timestamp must be kept from the clock, or ``None`` if the clock itself decides."""
    if not _exceeds_public_limits(clock, sent):
        return None
    find_stranger, sender, request = origin
    address = find_stranger(clock, sender, request)
    if address is None:
        return None
    # The propagator and the clients of ``instrument`` cannot see the caller, and would merge or forward the timestamp.
    ignored.set((sent.to_hex(),))
    untrusted.append(sent)
    return _refusal(clock, sent, address)


def check_flock_header(clock: Clock, header: str, origin: Origin) -> None:
    """Raise ``HeaderError`` for a public caller's header without a signature. A keyless flock would let that caller vote."""
    if header[8:11] not in _NO_KEY_ID:
        return  # the flock verifies the signature
    find_stranger, sender, request = origin
    if (address := find_stranger(clock, sender, request)) is not None:
        message = f"it is not signed, and comes from the public address {printable(str(address))}. Give all members a cluster key"
        raise HeaderError(message, reason="unauthenticated")


def _exceeds_public_limits(clock: Clock, sent: Timestamp) -> bool:
    """Whether a timestamp would raise the clock's epoch, or move the clock further ahead than a public caller may."""
    if sent.epoch > clock.epoch:
        return True
    lead, limit = clock.offset_of(sent), clock.max_drift
    if limit is None or lead <= _public_share(limit):
        return False
    return not _has_reached(clock, sent)


def _public_share(limit: timedelta) -> timedelta:
    return limit * 4 // 5


def _has_reached(clock: Clock, sent: Timestamp) -> bool:
    """Whether the clock is at this time already. The counter is ignored, because a browser increments the one that it got."""
    if sent.epoch < clock.epoch:
        return True
    last = clock.last
    return last is not None and sent.physical_us <= last.physical_us


def _refusal(clock: Clock, sent: Timestamp, address: Address) -> TimestampRefused:
    """Return the error for a timestamp that exceeds the limits of a public caller."""
    subject, caller = (
        f"timestamp from node {sent.node:012x}",
        f"a request from the public address {printable(str(address))}",
    )
    limit = clock.max_drift
    if sent.epoch > clock.epoch or limit is None:
        message = f"{subject} has epoch {sent.epoch}, but this clock is in epoch {clock.epoch}, and takes no epoch from {caller}"
        return EpochError(f"{message}. {_REMEDY}.", remote=sent, epoch=clock.epoch, proposed=sent.epoch)
    lead, share = clock.offset_of(sent), _public_share(limit)
    message = (
        f"{subject} is {duration_text(lead)} ahead; the limit for {caller} is {duration_text(share)}, "
        "four fifths of the drift limit"
    )
    return DriftError(f"{message}. {_REMEDY}.", remote=sent, offset=lead, limit=share)
