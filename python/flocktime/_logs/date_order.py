"""Decides whether a file writes the day or the month first, as in ``10/11/2026``."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

_DAY_US: Final = 86_400_000_000


class DateOrder:
    """Collects the dates of one file, and then interprets them all with the same order of day and month.

    Different spellings, such as ``26/10/11`` and ``10/11/2026``, come from different programs, and are decided separately.
    """

    def __init__(self) -> None:
        #: Maps each spelling and candidate date order to the dates collected so far. Each date is stored as days since 1970.
        self._days = defaultdict[str, dict[str, set[int]]](dict)
        self._decided: dict[str, str] = {}

    def read(self, written: str, readings: Mapping[str, int], previous_us: int) -> int:
        """Choose the value of an ambiguous time. ``readings`` maps each possible date order to the time in microseconds.

        Until ``decide`` has chosen an order, return the reading that is nearest to ``previous_us``.
        """
        spelling = re.sub(r"\d\d?", "1", written)
        if (decided := self._decided.get(spelling, "")) in readings:
            return readings[decided]
        for order, us in readings.items():
            self._days[spelling].setdefault(order, set()).add(us // _DAY_US)
        return min(readings.values(), key=lambda us: abs(us - previous_us))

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
