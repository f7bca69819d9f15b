"""Windows: which records are aggregated together."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, tzinfo
from typing import Any, Final

from flocktime._common.errors import short_repr
from flocktime.stream.times import LONGEST, Duration, duration, microseconds

__all__ = ["Session", "Sliding", "Tumbling"]

#: A record belongs to at most so many sliding windows.
MOST: Final = 10_000
SHORTEST: Final = 1e-6
#: Sizes that a calendar decides.
CALENDAR: Final = ("day", "week", "month")


@dataclass(frozen=True, repr=False)
class Tumbling:
    """Windows one after the other. Each record belongs to one.

    Args:
        size: in seconds or as ``timedelta``; or ``"day"``, ``"week"`` (from Monday) or ``"month"`` of a time zone, whose days
            may have 23 or 25 hours.
        offset: windows begin so long after a multiple of ``size`` since 1970, in UTC; before it, if it is negative.
        zone: the time zone of days, weeks and months, as a name or ``ZoneInfo``.

    Raises:
        ValueError, TypeError: an argument has an invalid value or type.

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
        if self.offset < 0:  # type: ignore[operator]  # it is no timedelta any more
            _set(self, offset=duration("offset", self.size + self.offset))  # type: ignore[operator]

    def __repr__(self) -> str:
        return f"Tumbling(size={self.size!r}, {f'zone={self.zone!r}' if self.zone else f'offset={self.offset!r}'})"

    @property
    def step(self) -> Duration | str:
        """The distance between the beginnings of two windows."""
        return self.size


@dataclass(frozen=True)
class Sliding:
    """Windows of the same size that overlap: one begins every ``every`` seconds. Other engines call them hopping.

    Args:
        size: in seconds or as ``timedelta``, a multiple of ``every``, at most 10,000 times as long.
        every: the distance between the beginnings of two windows.

    Raises:
        ValueError, TypeError: an argument has an invalid value or type.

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
        """The distance between the beginnings of two windows."""
        return self.every

    @property
    def offset(self) -> Duration:
        """Windows begin at a multiple of ``every``."""
        return 0


@dataclass(frozen=True)
class Session:
    """Windows of activity: records of a key belong together if their times are less than ``gap`` apart.

    A session begins at its first record and ends ``gap`` after its last one.

    Args:
        gap: in seconds or as ``timedelta``.

    Raises:
        ValueError, TypeError: an argument has an invalid value or type.

    >>> Session(1800)
    Session(gap=1800)
    """

    gap: Duration

    def __post_init__(self) -> None:
        _set(self, gap=duration("gap", self.gap, SHORTEST))


def _zone_name(zone: Any) -> str:
    """The name of a time zone that this host knows."""
    from zoneinfo import ZoneInfo, available_timezones  # few programs need it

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
