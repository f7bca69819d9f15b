"""Window types, which determine the records that are aggregated together.

This module is internal. Its name has no underscore because stored pickles of queries contain that name.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, tzinfo
from typing import Any, Final

from flocktime._common.errors import short_repr
from flocktime.stream.times import LONGEST, Duration, duration, microseconds

#: The maximum number of sliding windows that a record can belong to.
MOST: Final = 10_000
SHORTEST: Final = 1e-6
#: The sizes of calendar windows.
CALENDAR: Final = ("day", "week", "month")


@dataclass(frozen=True, repr=False)
class Tumbling:
    """Consecutive windows that do not overlap. Each record belongs to exactly one window.

    Args:
        size: The length in seconds or as a ``timedelta``. For calendar windows in a time zone, pass ``"day"``, ``"week"`` (from
            Monday) or ``"month"``. A calendar day may have 23 or 25 hours.
        offset: Windows start this long after a multiple of ``size`` since 1970, in UTC. It may be negative.
        zone: The time zone of calendar windows, as a name or a ``ZoneInfo``.

    Raises:
        ValueError, TypeError: An argument has an invalid value or type.

    >>> Tumbling(3600)
    Tumbling(size=3600, offset=0)
    >>> Tumbling("day", zone="Europe/Berlin")
    Tumbling(size='day', zone='Europe/Berlin')
    """

    size: Duration | str
    offset: Duration = 0
    zone: str | tzinfo | None = None

    def __post_init__(self) -> None:
        if self.size in CALENDAR:
            _set(self, zone=_zone_name(self.zone))
            if self.offset:
                raise ValueError(f"a {self.size} begins at midnight: leave offset out, got {self.offset!r}")
            return
        if isinstance(self.size, str) or self.zone is not None or isinstance(self.offset, tzinfo):
            raise TypeError(
                f"size must be a number of seconds, or one of {', '.join(map(repr, CALENDAR))} with a zone, such as "
                f"Tumbling('day', zone='Europe/Berlin'), got {short_repr(self.size)}"
            )
        _set(self, size=duration("size", self.size, SHORTEST), offset=duration("offset", self.offset, -LONGEST))
        if abs(microseconds(self.offset)) >= microseconds(self.size):
            raise ValueError(f"offset must be less than size, got {self.offset} and {self.size} s")
        if self.offset < 0:  # type: ignore[operator]  # duration() has converted the offset to a number
            _set(self, offset=duration("offset", self.size + self.offset))  # type: ignore[operator]

    def __repr__(self) -> str:
        return f"Tumbling(size={self.size!r}, {f'zone={self.zone!r}' if self.zone else f'offset={self.offset!r}'})"

    @property
    def step(self) -> Duration | str:
        """The interval between the starts of consecutive windows."""
        return self.size


@dataclass(frozen=True)
class Sliding:
    """Overlapping windows of equal size. Other engines call them hopping windows.

    The windows close one after another, so a record can be late for only some of its windows. It is then counted in the
    others, and also passed to ``aside``.

    Args:
        size: The length in seconds or as a ``timedelta``. It must be a multiple of ``every``, and at most 10,000 times ``every``.
        every: The interval between the starts of consecutive windows, in seconds or as a ``timedelta``.

    Raises:
        ValueError, TypeError: An argument has an invalid value or type.

    >>> Sliding(600, every=60)
    Sliding(size=600, every=60)
    """

    size: Duration
    every: Duration

    def __post_init__(self) -> None:
        _set(self, size=duration("size", self.size, SHORTEST), every=duration("every", self.every, SHORTEST))
        count, rest = divmod(microseconds(self.size), microseconds(self.every))
        if rest or not count:
            raise ValueError(f"size must be a multiple of every, got {self.size} and {self.every} s")
        if count > MOST:
            raise ValueError(f"size must be at most {MOST:,} times every, got {count:,} times: use a longer every")

    @property
    def step(self) -> Duration:
        """The interval between the starts of consecutive windows."""
        return self.every

    @property
    def offset(self) -> Duration:
        """Always 0, because sliding windows start at multiples of ``every``."""
        return 0


@dataclass(frozen=True)
class Session:
    """Session windows: records of a key belong to the same window if their event times are less than ``gap`` apart.

    A session starts at its first record and ends ``gap`` after its last record.

    Until a session expires, it accepts every record that belongs to it, however old the record is. A record that extends a
    closed session can reopen it.

    Args:
        gap: The period of inactivity that ends a session, in seconds or as a ``timedelta``.

    Raises:
        ValueError, TypeError: An argument has an invalid value or type.

    >>> Session(1800)
    Session(gap=1800)
    """

    gap: Duration

    def __post_init__(self) -> None:
        _set(self, gap=duration("gap", self.gap, SHORTEST))


def _zone_name(zone: Any) -> str:
    """Return the name of a time zone, after checking that the zone is available on this host."""
    from zoneinfo import ZoneInfo, available_timezones  # imported lazily, because few programs use time zones

    name = "UTC" if zone is UTC else getattr(zone, "key", zone)
    if not isinstance(name, str):
        raise TypeError(f"zone must be the name of a time zone, such as 'Europe/Berlin', not {zone!r}")
    try:
        ZoneInfo(name)
    except (LookupError, ValueError, OSError) as error:
        remedy = "use a name such as 'Europe/Berlin'" if available_timezones() else "install tzdata"
        raise ValueError(f"zone {short_repr(name)} is unknown: {remedy}") from error
    return name


def _set(frozen: object, **values: Any) -> None:
    """Replace fields by their normal form, so that equal definitions compare equal."""
    for name, value in values.items():
        object.__setattr__(frozen, name, value)
