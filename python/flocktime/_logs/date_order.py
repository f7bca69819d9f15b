"""Decides whether a file writes the day or the month first, as in ``10/11/2026``."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from flocktime._logs.zones import Span, Spans

_MINUTE_US: Final = 60_000_000
_DAY_US: Final = 86_400_000_000
_DIGITS: Final = re.compile(r"\d\d?")
_SWAPPED: Final = {"day first": "month first", "month first": "day first"}


class DateOrder:
    """Collects the dates of one file, and then interprets them all with the same order of day and month.

    Different spellings, such as ``26/10/11`` and ``10/11/2026``, come from different programs, and are decided separately.
    """

    def __init__(self) -> None:
        #: Maps each spelling and candidate date order to the dates collected so far. Each date is stored as days since 1970.
        self._days = defaultdict[str, dict[str, set[int]]](dict)
        self._decided: dict[str, str] = {}
        #: For each written hour, the arguments of its first ``note``, and the span of its minutes in their first order.
        self._readings: dict[str, tuple[Sequence[tuple[str, int]], int]] = {}
        self._hours = Spans()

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

    def note(self, written: str, readings: Sequence[tuple[str, int]], to_utc_us: int) -> None:
        """Remember a written minute with its value in each possible order. Adding ``to_utc_us`` converts a value to UTC."""
        hour = written[: -len("00:")]
        self._readings.setdefault(hour, (readings, to_utc_us))
        us = readings[0][1]
        self._hours.add(hour, us, us + _MINUTE_US - 1)

    def _spans(self) -> dict[str, dict[str, Spans]]:
        """For each spelling and each written hour, return the span of its times in each possible order."""
        found = defaultdict[str, dict[str, Spans]](dict)
        for hour, (readings, to_utc_us) in self._readings.items():
            spans = found[_spelling(f"{hour}00:")][hour] = Spans()
            for order, us in readings:
                shift_us = us - readings[0][1] + to_utc_us
                spans.add(order, self._hours[hour].first_us + shift_us, self._hours[hour].last_us + shift_us)
        return found

    def doubtful_date(self, selected: Span, written_us: int) -> str:
        """Return a date whose records may be selected differently if day and month are swapped, or ``""`` if there is none.

        The swapped order is ruled out if it makes a date invalid. It is also ruled out if only that order puts a date more
        than a day after ``written_us``, the file's modification time.
        """
        for spelling, hours in self._spans().items():
            chosen = self._decided.get(spelling, "")
            valid = {hour: spans for hour, spans in hours.items() if chosen in spans}
            if chosen not in _SWAPPED or any(_SWAPPED[chosen] not in spans for spans in valid.values()):
                continue
            pairs = {hour: (spans[chosen], spans[_SWAPPED[chosen]]) for hour, spans in valid.items()}
            if any(read.last_us <= written_us + _DAY_US < swapped.last_us for read, swapped in pairs.values()):
                continue
            for hour, (read, swapped) in pairs.items():
                are_both_kept = selected.contains(read) and selected.contains(swapped)
                is_either_kept = selected.overlaps(read) or selected.overlaps(swapped)
                if is_either_kept and not are_both_kept and read.first_us != swapped.first_us:
                    return "/".join(re.findall(r"\d+", hour)[:3])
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
    return _DIGITS.sub("1", written)
