"""Calendar windows: divides time into slices that are the days, weeks or months of a time zone."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

from flocktime._common.unix_epoch import UNIX_EPOCH

#: The size of the range of slice numbers that is reserved for each epoch.
_EPOCH: Final = 1 << 40
_SECOND: Final = timedelta(seconds=1)


class Days:
    """Replaces the numeric ``step`` for calendar windows, whose slices differ in length.

    ``time // days`` is the number of the slice that contains ``time``, and ``number * days`` is the start of a slice. Each time
    is assigned to a slice by its local date in the window's time zone.

    Args:
        window: defines the calendar unit and the time zone.
        scale: converts between times and ticks.
    """

    def __init__(self, window: Any, scale: Any) -> None:
        self._zone, self._scale = ZoneInfo(window.zone), scale
        #: How many days a slice has; ``None`` for a month.
        self._length = {"day": 1, "week": 7}.get(window.size)
        #: Caches (midnight, start) for each slice number, in ticks. Both normally mean 00:00 on the slice's first day. If a
        #: change of the UTC offset repeats or skips 00:00, that time can be converted with the old or the new offset.
        #: "midnight" is the earlier of the two results, and "start" may be later. For example, if clocks jump from 00:00 to
        #: 01:00, "start" is the moment of the jump, and "midnight" is one hour earlier.
        self._starts: dict[int, tuple[Any, Any]] = {}
        #: Caches the slice that was looked up last: its start, the next slice's "midnight", and its number.
        self._latest: tuple[Any, Any, int] = (0, 0, 0)

    def __rfloordiv__(self, ticks: Any) -> int:
        start, end, number = self._latest
        if not start <= ticks < end:
            seconds = self._scale.moved(ticks, 0) // self._scale.ticks(_SECOND)
            day = (UNIX_EPOCH + seconds * _SECOND).astimezone(self._zone)
            # Weeks begin on Monday, because the day with ordinal 1 was a Monday.
            number = (day.toordinal() - 1) // self._length if self._length else day.year * 12 + day.month - 1
            number += self._scale.epoch(ticks) * _EPOCH
            self._latest = number * self, self._start(number + 1)[0], number
        return number

    def __rmul__(self, number: int) -> Any:
        return self._start(number)[1]

    def _start(self, number: int) -> tuple[Any, Any]:
        if number not in self._starts:
            epoch, count = divmod(number, _EPOCH)
            year, month = divmod(count, 12)
            day = date.fromordinal(count * self._length + 1) if self._length else date(year, month + 1, 1)
            midnight = datetime.combine(day, time(), self._zone)
            # 00:00 does not always identify the start of a day, because a change of the UTC offset can repeat or skip it.
            # Instead, start the day one second after the previous day's last 23:59:59. If clocks jump from 23:00 to 00:00,
            # there is no 23:59:59, and min() selects 00:00. The generated SQL uses the same rule.
            earliest, latest = self._shown(midnight)
            start = min(latest, self._shown(midnight - _SECOND)[1] + self._scale.ticks(_SECOND))
            self._starts[number] = self._scale.moved(earliest, epoch), self._scale.moved(start, epoch)
        return self._starts[number]

    def _shown(self, local: datetime) -> list[int]:
        """Return the earlier and the later interpretation of a local time, in ticks.

        They differ only if a change of the UTC offset repeats or skips that time. For a skipped time, the later interpretation
        uses the offset from before the change.
        """
        return sorted(self._scale.ticks(local.replace(fold=fold) - UNIX_EPOCH) for fold in (0, 1))
