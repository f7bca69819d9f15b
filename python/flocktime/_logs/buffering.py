"""Finds when a line was written, if its wrapper received it later.

A program that prints to a pipe buffers its output. Docker or journald then gives many lines the time of one flush.
"""

from __future__ import annotations

from typing import Final

from flocktime._logs.layouts import first_time, looks_logged
from flocktime._logs.times import HOUR_US, QUARTER_US, SECOND_US, Time, Times

#: A line that reaches its wrapper within this time keeps the wrapper's time.
PROMPT_US: Final = 100_000
#: Zones differ by multiples of a quarter of an hour. A longer delay than this may instead be a clock that is slightly ahead.
_MAX_DELAY_US: Final = 720 * SECOND_US
_MAX_OFFSET_US: Final = 26 * HOUR_US


class Buffering:
    """Follows the buffered lines of one source, whose wrapper has the same clock as the service."""

    def __init__(self) -> None:
        #: The wrapper's time for the latest buffered line that stated its zone.
        self._flush_us = 0
        #: The time of the latest buffered line whose own time was doubtful. Later lines of that kind must not precede it.
        self._floor_us = 0

    def written_us(self, text: str, own: Time, outer_us: int, times: Times) -> int | None:
        """Return when a line with the time ``own`` was written, or ``None`` if the wrapper's time ``outer_us`` applies."""
        us, unit_us = own
        age_us = outer_us - us
        # This is the shortest delay that any zone allows.
        delay_us = (age_us + SECOND_US) % QUARTER_US - SECOND_US
        is_prompt = delay_us <= unit_us + PROMPT_US
        if is_prompt and outer_us - self._flush_us > PROMPT_US:
            return None  # This also covers a logger that writes a false "Z" after its local time.
        trial = times.aside(outer_us)
        first = first_time(text, trial)
        if first is None:
            return None  # A time after other words may only be mentioned, as in "last backup at 09:55:00".
        if first == own and "zone" not in trial.assumed:
            if age_us <= unit_us + PROMPT_US:
                return None
            return self._of_zoned(text, us, outer_us)
        may_be_duration = "date" in trial.assumed and delay_us != age_us and not looks_logged(text)
        if is_prompt or may_be_duration:
            return None
        if delay_us > _MAX_DELAY_US or abs(age_us) > _MAX_OFFSET_US:
            delay_us = 0
        self._floor_us = min(outer_us, max(self._floor_us, outer_us - delay_us))
        return self._floor_us if self._floor_us < outer_us else None

    def _of_zoned(self, text: str, us: int, outer_us: int) -> int | None:
        """Like ``written_us``, for a delayed line that states its zone."""
        self._flush_us = outer_us
        if looks_logged(text):
            return us
        if outer_us - us > _MAX_DELAY_US:  # The line may be old data, such as a row that a consumer prints.
            self._floor_us = outer_us
        return max(us, self._floor_us) if self._floor_us < outer_us else None
