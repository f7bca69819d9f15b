"""The settings of the jobs, and the code that is the same for all engines."""

from __future__ import annotations

from datetime import datetime
from typing import Any

Event = dict[str, Any]
#: By key, and by the start of the second in milliseconds.
Counts = dict[tuple[str, int], int]
#: By key, and by minute since 1970.
Percentiles = dict[tuple[str, int], float]
Totals = dict[str, int]
Ranking = list[tuple[str, int]]

SECOND_MS = 1000
#: The longest time from an event to its arrival.
DELAY_MS = 2000
#: The size of the rankings' windows, which slide by 1 s.
RANKING_S = 6


def milliseconds(moment: datetime) -> int:
    """The times of events are ``datetime`` objects, but most engines need a number."""
    return round(moment.timestamp() * 1000)


def ranked(totals: Totals) -> Ranking:
    """Return the three keys with the highest totals."""
    return sorted(totals.items(), key=lambda item: (-item[1], item[0]))[:3]
