"""``Diagnostics``: the part of a run's state that serves only its warnings and error messages."""

from __future__ import annotations

from typing import Any, Final

from flocktime._process.log import logger
from flocktime.stream._engine.standstill import Standstill
from flocktime.stream.times import UNITS, Microseconds, Numbers

_MERGE_ADVICE: Final = (
    ". With in_order, raise max_wait, or check the clock of the feed that lags. "
    "If all remote feeds lag, also check whether this host's clock is or was ahead"
)


class Diagnostics:
    """What an ``Engine`` has noticed about its input. No pane, aside or total depends on it.

    Attributes:
        is_sorted: False once ``warn_of_unsorted_arrival`` has logged its warning.
        is_unit_checked: Whether ``check_units`` has run, or the query has no unit. A saved run contains this flag.
        first_bad: If the first record that no filter has omitted is bad, that record and its error. A saved run contains them
            only if every record so far was bad or omitted.
        empty_rows: How many empty rows were skipped. A saved run does not contain this number.
    """

    def __init__(self, scale: Microseconds | Numbers, unit: str | None, *, stamped: bool, is_history: bool) -> None:
        self._scale = scale
        self._unit = unit
        self._stamped = stamped
        self._is_history = is_history
        self.standstill = Standstill(scale)
        self.is_sorted = True
        self.is_unit_checked = unit is None
        self.first_bad: tuple[Any, Exception | None] = (None, None)
        self.empty_rows = 0

    def warn_of_unsorted_arrival(self, arrival: Any, clock: Any) -> None:
        """Warn that an arrival is so far before the log clock that records may be late."""
        self.is_sorted = False
        is_same_epoch = self._scale.epoch(arrival) == self._scale.epoch(clock)
        logger("flocktime.stream").warning(
            "arrivals are not sorted: an arrival is %s before the log clock, so records may be late. "
            "Sort the records by arrival%s",
            f"{self._scale.seconds(clock - arrival)} s" if is_same_epoch else "in an epoch",
            _MERGE_ADVICE if self._stamped else "",
        )

    def check_units(self, time: Any, arrival: Any) -> None:
        """Warn if the time or the arrival seems to use a different unit than the query.

        A value is suspect if it lies outside the years 2001 to 2286 in the query's unit, but within those years in another unit.

        This is only a warning, because times may have an origin other than 1970, and a single device may be wrong.
        """
        unit: Any = self._unit
        times = {"time": time}
        if arrival != time and not self._is_history:
            times["arrival"] = arrival
        for name, each in times.items():
            number = self._scale.seconds(each) * UNITS[unit]
            likely = next((other for other, second in UNITS.items() if 1e9 <= number / second < 1e10), unit)
            if likely != unit:
                message = "%s %s is not from 2001 to 2286 with unit=%r: is the unit %r?"
                if name == "arrival":
                    message += " Both columns must use the same unit"
                logger("flocktime.stream").warning(message, name, self._scale.show(each), unit, likely)
        self.is_unit_checked = True
