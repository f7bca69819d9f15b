"""Decides whether a file writes the day or the month first, as in ``10/11/2026``."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from flocktime._logs.zones import Span, Spans

_DAY_US: Final = 86_400_000_000
_SWAPPED: Final = {"day first": "month first", "month first": "day first"}


class DateOrder:
    """Collects the dates of one file, and then interprets them all with the same order of day and month.

    Different spellings, such as ``26/10/11`` and ``10/11/2026``, come from different programs, and are decided separately.
    """

    def __init__(self) -> None:
        #: Maps each spelling and candidate date order to the dates collected so far. Each date is stored as days since 1970.
        self._days = defaultdict[str, dict[str, set[int]]](dict)
        self._decided: dict[str, str] = {}
        #: For each spelling and each date, the span of the date's times in each possible order.
        self._spans = defaultdict[str, dict[str, Spans]](dict)

    def read(self, written: str, readings: Mapping[str, int], previous_us: int) -> int:
        """Choose the value of an ambiguous time. ``readings`` maps each possible date order to the time in microseconds.

        Until ``decide`` has chosen an order, return the reading that is nearest to ``previous_us``.
        """
        spelling = _spelling(written)
        if (decided := self._decided.get(spelling, "")) in readings:
            return readings[decided]
        for order, us in readings.items():
            self._days[spelling].setdefault(order, set()).add(us // _DAY_US)
        return min(readings.values(), key=lambda us: abs(us - previous_us))

    def note(self, written: str, readings: Mapping[str, Span]) -> None:
        """Remember the span in UTC that a written minute has in each possible order."""
        date = "/".join(re.findall(r"\d+", written)[:3])
        spans = self._spans[_spelling(written)].setdefault(date, Spans())
        for order, span in readings.items():
            spans.add(order, span)

    def doubtful_date(self, selected: Span, written_us: int) -> str:
        """Return a date whose records may be selected differently if day and month are swapped, or ``""`` if there is none.

        The swapped order is ruled out if it makes a date invalid. It is also ruled out if only that order puts a date more
        than a day after ``written_us``, the file's modification time.
        """
        for spelling, dates in self._spans.items():
            chosen = self._decided.get(spelling, "")
            valid = {date: spans for date, spans in dates.items() if chosen in spans}
            if chosen not in _SWAPPED or any(_SWAPPED[chosen] not in spans for spans in valid.values()):
                continue
            pairs = {date: (spans[chosen], spans[_SWAPPED[chosen]]) for date, spans in valid.items()}
            if any(read.last_us <= written_us + _DAY_US < swapped.last_us for read, swapped in pairs.values()):
                continue
            for date, (read, swapped) in pairs.items():
                are_both_kept = selected.contains(read) and selected.contains(swapped)
                if read != swapped and not are_both_kept and (selected.overlaps(read) or selected.overlaps(swapped)):
                    return date
        return ""

    def decide(self, end_us: int) -> None:
        """For each spelling, choose the order that gives the most distinct valid dates.

        Ties are broken by these criteria, in turn:

        1. The latest date falls on the day of ``end_us``.
        2. The dates span the fewest days.
        3. The latest date is nearest to ``end_us``.
        """

        def rank(days: set[int]) -> tuple[int, bool, int, int]:
            distance = abs(max(days) - end_us // _DAY_US)
            return -len(days), distance > 0, max(days) - min(days), distance

        for spelling, orders in self._days.items():
            _, self._decided[spelling] = min((rank(days), order) for order, days in orders.items())


def _spelling(written: str) -> str:
    return re.sub(r"\d\d?", "1", written)
