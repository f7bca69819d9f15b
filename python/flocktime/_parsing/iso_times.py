"""Read ISO 8601 text, and the similar forms that ``datetime.fromisoformat`` accepts but misreads."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime
from typing import Final

_WITHOUT_SECONDS: Final = re.compile(r"\d{4}-?\d\d-?\d\d[T ]\d\d(?::?\d\d)?(?:Z|[+-][\d:]{2,5})?", re.ASCII)


def iso_time(text: str) -> datetime:
    """Like ``datetime.fromisoformat``, but without two of its mistakes.

    ``fromisoformat`` skips AM or PM after six fractional digits. In a compact time, as HL7 and LDAP write it, it takes the
    first digit of the hour for the ``T``.

    Raises:
        ValueError: the text is not such a time.

    >>> print(iso_time("20270101101500+0000"))
    2027-01-01 10:15:00+00:00
    """
    if compact := re.match(r"(\d{8})(\d+)", text):
        text = _with_separators(compact[1], compact[2], text[compact.end() :])
    moment = datetime.fromisoformat(text)
    if 1 <= moment.hour <= 12 and (half := re.search(r"[\d\s]([AP])\.?\s?MZ?\b", text.upper())):
        return moment.replace(hour=moment.hour % 12 + (12 if half[1] == "P" else 0))
    return moment


def with_seconds(text: str) -> str | None:
    """Complete an ISO 8601 time that ends before its seconds. Return ``None`` for any other text, including a date alone.

    >>> with_seconds("2026-03-01T12:00Z")
    '2026-03-01T12:00:00+00:00'
    """
    if _WITHOUT_SECONDS.fullmatch(text):
        with suppress(ValueError):
            return iso_time(text).isoformat()
    return None


def _with_separators(day: str, time: str, rest: str) -> str:
    """The ISO text of a compact time, from the digits of its date, the digits of its time of day, and what follows them."""
    if len(time) > len("HHMMSS"):
        return f"{day}T{time[:6]}.{time[6:]}{rest}"
    if len(time) < len("HHMMSS"):
        # In LDAP, a fraction can belong to the hour or the minute, but fromisoformat would add it to the seconds.
        if len(time) % 2 == 1 or rest.startswith((".", ",")):
            raise ValueError(f"the time of day {time + rest!r} is incomplete")
        # Certificates write 260101100000Z, which is not in the year 2601.
        if not day.startswith(("19", "20")) and 1 <= int(day[2:4]) <= 12:
            raise ValueError(f"the year of {day + time!r} may have only two digits")
    return f"{day}T{time}{rest}"
