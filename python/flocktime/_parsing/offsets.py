"""The grammar of UTC offsets in logs, which ``merge`` and ``replay`` share."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Final

#: PostgreSQL writes an offset in whole hours as ``-03``, and its next field can follow a colon, as in ``-03:10.0.0.5``. So the
#: minutes that today's zones use count only if they do not begin an IPv4 address.
_USUAL_MINUTES: Final = r"(?:00|30|45)(?!(?:\.\d{1,3}){3}(?!\.?\d))"
#: Other minutes count only at the end of a word. That excludes a process id (``-03:27:LOG``) and an error code (``-03:42P01``).
_OTHER_MINUTES: Final = r"[0-5]\d(?![\w.:-]\S)"
#: Matches the colon and the minutes of an offset such as ``+05:30``.
COLON_MINUTES: Final = rf":(?:{_USUAL_MINUTES}|{_OTHER_MINUTES})"
#: Matches an offset such as ``+08:00``, ``+0800`` or ``+08``.
NUMERIC_OFFSET: Final = rf"[+-](?:\d\d(?:\d\d|{COLON_MINUTES})(?!\d)|(?:0\d|1[0-4])\b)"
#: Matches a UTC offset in the style of JavaScript's ``Intl``, such as ``GMT+8`` or ``UTC+5:30``. PostgreSQL can write a process
#: id or an address after the zone, as in ``UTC-7-LOG``, ``UTC-1234`` or ``UTC-10.0.0.5``. The pattern rejects most of these.
NAMED_OFFSET: Final = r"(?:GMT|UTC)(?!-\d+-)[+-](?:1[0-4]|0?\d)(?::?(?:00|30|45))?\b(?![.:]\d)"
_PARTS: Final = re.compile(r"(?:GMT|UTC)?([+-])(\d\d?):?(\d\d)?", re.ASCII)


def offset_of(text: str) -> timedelta | None:
    """How far a written offset is ahead of UTC, or ``None`` if the text is no offset.

    >>> print(offset_of("GMT+5:30"))
    5:30:00
    """
    parts = _PARTS.fullmatch(text)
    if parts is None:
        return None
    sign, hours, minutes = parts.groups("0")
    offset = timedelta(hours=int(hours), minutes=int(minutes))
    return -offset if sign == "-" else offset
