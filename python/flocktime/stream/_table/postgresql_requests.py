"""``RequestLimit``: decides how many statements share one request to PostgreSQL. Lengths are in characters.

Each request costs a round trip, but three things limit its length:

- Within a transaction, the server counts the upload of a request as idle time, so the request must arrive within ``FROZEN_S``.
- A collector can renew its lease only between two requests.
- Old servers apply ``statement_timeout`` to a whole request.
"""

from __future__ import annotations

from typing import Final, NamedTuple

#: After this idle time within a transaction, the server ends the session. That frees the locks of a frozen collector.
FROZEN_S: Final = 10
#: The length that is always allowed. A request ends with the statement that reaches its length.
REQUEST_LENGTH: Final = 100_000
#: At 2 Mbit/s, the upload of a long request takes ``LONG_REQUEST_S``.
LONG_REQUEST_LENGTH: Final = 1_000_000
LONG_REQUEST_S: Final = 4.0
#: Without a lease, the length of a request that begins a transaction. Its upload precedes ``BEGIN``, so only memory limits it.
FIRST_REQUEST_LENGTH: Final = 10_000_000


class Lengths(NamedTuple):
    """A request ends as soon as it reaches one of these lengths."""

    total: int
    #: The limit for the statements that are not ``Quick``.
    slow: int


class RequestLimit:
    """What one collector has learnt about its link to the server. It does no I/O."""

    def __init__(self) -> None:
        self._has_lost_long_request = False
        #: How much the link and the server handle in ``LONG_REQUEST_S``, according to the latest full request.
        self._proven_length = REQUEST_LENGTH

    def lengths(self, *, has_lease: bool, has_timeout_per_statement: bool, is_first: bool) -> Lengths:
        """Return the limits of the next request. ``is_first`` is true if no transaction is open."""
        if self._has_lost_long_request or not has_timeout_per_statement:
            return Lengths(REQUEST_LENGTH, REQUEST_LENGTH)
        if has_lease:
            return Lengths(self._proven_length, REQUEST_LENGTH)
        length = FIRST_REQUEST_LENGTH if is_first else LONG_REQUEST_LENGTH
        return Lengths(length, length)

    def note_reply(self, length: int, seconds: float) -> None:
        """Record how long a request has taken. A short request shows only the round-trip time, so it is ignored."""
        if length >= REQUEST_LENGTH:
            fitting = round(length * LONG_REQUEST_S / max(seconds, 1e-6))
            self._proven_length = min(max(fitting, REQUEST_LENGTH), LONG_REQUEST_LENGTH)

    def note_lost_connection(self, length: int) -> None:
        """Record that the connection has ended during a request. The link may be too slow for long requests."""
        if length > REQUEST_LENGTH:
            self._has_lost_long_request = True
