"""A thread that checks continuously whether a clock's intervals contain the true time."""

from __future__ import annotations

import threading
import time
from collections import Counter
from typing import TYPE_CHECKING, Any

from tests.campaigns.flock.oscillator import raw_ns

if TYPE_CHECKING:
    from flocktime import Clock

__all__ = ["IntervalChecker"]

#: Readings without a pause, and the pause after them.
BURST, PAUSE_S = 5, 0.01
#: A call takes some ten microseconds. If it takes longer than this, it was interrupted.
INTERRUPTED_NS = 200_000


class IntervalChecker:
    """Compares each interval with the true time, which is the machine's raw counter plus ``utc_ns``.

    An interval must contain the true time before the call and after it. If the call was interrupted, it must contain a part of
    the time between them.
    """

    def __init__(self, clock: Clock, utc_ns: int) -> None:
        self._clock, self._utc_ns = clock, utc_ns
        self._lock = threading.Lock()
        self._statuses: Counter[str] = Counter()
        self._outside = self._interrupted = 0
        self._widths_us: Counter[int] = Counter()
        self._closest_us: float | None = None
        self._failure: str | None = None
        threading.Thread(target=self._run, name="interval-checker", daemon=True).start()

    def counts(self) -> dict[str, Any]:
        """Return the results so far. ``widths_us`` counts widths, rounded to 100 us."""
        with self._lock:
            return {
                "statuses": dict(self._statuses),
                "outside": self._outside,
                "interrupted": self._interrupted,
                "widths_us": {str(width): times for width, times in self._widths_us.items()},
                "closest_us": self._closest_us,
                "failure": self._failure,
            }

    def _run(self) -> None:
        try:
            while True:
                time.sleep(PAUSE_S)
                for _ in range(BURST):
                    self._check()
        except Exception as error:  # reported in the counts
            self._failure = f"{type(error).__name__}: {error}"

    def _check(self) -> None:
        before = raw_ns() + self._utc_ns
        interval = self._clock.interval()
        after = raw_ns() + self._utc_ns
        with self._lock:
            self._statuses[interval.status] += 1
            if interval.earliest is None or interval.latest is None:
                return
            earliest_us, latest_us = interval.earliest.physical_us, interval.latest.physical_us
            self._widths_us[round((latest_us - earliest_us) / 100) * 100] += 1
            interrupted = after - before > INTERRUPTED_NS
            self._interrupted += interrupted
            first, last = (after, before) if interrupted else (before, after)
            margin_us = min(first / 1e3 - earliest_us, latest_us - last / 1e3)
            self._outside += margin_us < 0
            self._closest_us = margin_us if self._closest_us is None else min(self._closest_us, margin_us)
