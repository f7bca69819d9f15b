"""The zones that logs state by name, and the spans of time that depend on an ambiguous name."""

from __future__ import annotations

from datetime import tzinfo
from functools import lru_cache
from typing import Final

#: Matches the name of a zone in the IANA database, such as ``Europe/Berlin``.
ZONE_NAME: Final = (
    r"(?:Africa|America|Antarctica|Arctic|Asia|Atlantic|Australia|Brazil|Canada|Chile|Etc|Europe|Indian|Mexico|Pacific|US)"
    r"(?:/[A-Z][\w+-]++){1,2}"
)
#: Maps each abbreviation with several meanings to the least and the greatest of them, in hours ahead of UTC.
AMBIGUOUS: Final = {"CST": (-6, 8), "BST": (1, 11), "IST": (1, 5.5), "AST": (-4, 3), "SST": (-11, 8)}
#: The same limits for a name that this machine's zone database lacks.
ANY_ZONE: Final = (-12, 14)
#: The key in ``Spans`` for all times that state no ambiguous zone.
CERTAIN: Final = ""


class Span:
    """The times from ``first_us`` to ``last_us``, both inclusive."""

    def __init__(self, first_us: float, last_us: float) -> None:
        self.first_us, self.last_us = first_us, last_us

    def overlaps(self, other: Span) -> bool:
        return self.first_us <= other.last_us and other.first_us <= self.last_us

    def contains(self, other: Span) -> bool:
        return self.first_us <= other.first_us and other.last_us <= self.last_us


class Spans(dict[str, Span]):
    """Maps a name, such as that of an ambiguous zone, to the span of all its times."""

    def add(self, name: str, first_us: float, last_us: float) -> None:
        span = self.get(name)
        if span is None:
            self[name] = Span(first_us, last_us)
            return
        if first_us < span.first_us:  # noqa: PLR1730  # min and max are slower, and this runs for each minute of a log
            span.first_us = first_us
        if last_us > span.last_us:  # noqa: PLR1730
            span.last_us = last_us

    def add_all(self, other: Spans) -> None:
        for name, span in other.items():
            self.add(name, span.first_us, span.last_us)


@lru_cache(maxsize=256)
def named_zone(name: str) -> tzinfo | None:
    """Return the zone with this IANA name, or ``None`` if there is no such zone."""
    from zoneinfo import ZoneInfo  # It loads the build settings of Python, which most logs do not need.

    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return None
