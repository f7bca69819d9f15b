"""A cache of written times, because parsing a format other than ISO 8601 takes ten times as long as the rest of a query."""

from __future__ import annotations

import re
from typing import Final

#: Splits a text around its minutes, seconds and fraction. Optional parts end in ``|``, which is faster than ``?``.
_PARTS: Final = re.compile(
    r"([^:]*:(?:\d\d:|))"  # The date and the hour. nginx writes a colon between them.
    r"([0-5]\d):([0-5]\d)(?:[.,](\d{1,9})|)(?![\d:.,])"
    r"([^=]*)"  # The zone, and in some formats the year.
    r"(?:(=)[+-][\d.]+|)",  # Go's monotonic clock reading, as in "m=+1.5", does not affect the time.
    re.ASCII,
)
#: These limits bound the memory of a cache to about 2 MB.
_MAX_HOURS: Final = 4_096
_MAX_LENGTH: Final = 100
_MINUTE_US: Final = 60_000_000
#: The microseconds of a minute's or a second's two digits. A lookup is faster than ``int``.
_MINUTES_US: Final = {f"{number:02}": number * _MINUTE_US for number in range(60)}
_SECONDS_US: Final = {f"{number:02}": number * 1_000_000 for number in range(60)}
#: The microseconds of the last digit that is read from a fraction, by the fraction's length.
_DIGIT_US: Final = (0, 100_000, 10_000, 1_000, 100, 10, 1, 1, 1, 1)


class KnownHours(dict[tuple[str, int, str, str], int]):
    """Maps the text of an hour to its start, in microseconds since 1970.

    The cache knows nothing about dates and zones. It reads a text only if the parser has accepted a text that differs in
    nothing but the digits of the minutes, the seconds, the fraction and Go's monotonic clock reading.

    >>> hours = KnownHours()
    >>> hours.remember("1970-01-01 01:00:05 UTC", 3_605_000_000)
    >>> hours.read("1970-01-01 01:01:00 UTC"), hours.read("1970-01-01 02:00:00 UTC")
    (3660000000, None)
    """

    __slots__ = ()

    def read(self, text: str) -> int | None:
        """Return a time in microseconds since 1970, or ``None`` if its hour is not in the cache."""
        parts = _PARTS.fullmatch(text)
        if parts is None:
            return None
        hour, minute, second, fraction, zone, monotonic = parts.groups("")
        digits = len(fraction)
        start_us = self.get((hour, digits, zone, monotonic))
        if start_us is None:
            return None
        within_us = _MINUTES_US[minute] + _SECONDS_US[second]
        if digits:
            within_us += int(fraction[:6]) * _DIGIT_US[digits]
        return start_us + within_us

    def remember(self, text: str, us: int) -> None:
        """Store the hour of a text that ``certain_time`` has read as ``us``. Its UTC offsets are always whole minutes."""
        from flocktime._parsing.wall_times import LAST_US  # imported late, because its patterns compile slowly

        parts = _PARTS.fullmatch(text)
        if parts is None or len(text) > _MAX_LENGTH:
            return
        hour, minute, _, fraction, zone, monotonic = parts.groups("")
        start_us = us - us % _MINUTE_US - _MINUTES_US[minute]
        if 0 <= start_us <= LAST_US - 60 * _MINUTE_US:  # Otherwise, the parser rejects a part of the hour.
            if len(self) >= _MAX_HOURS:
                self.clear()
            self[hour, len(fraction), zone, monotonic] = start_us
