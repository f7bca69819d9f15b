"""A thread that issues timestamps continuously, and checks that neither they nor the time behind them go back."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

    from flocktime import Clock, Timestamp

__all__ = ["Ticker"]

#: Timestamps without a pause, and the pause after them: some ten thousand timestamps a second, a few per cent of a core.
BURST, PAUSE_S = 10, 0.001
#: One burst of this many also checks the disciplined clock, which takes the member's lock.
REPORT_EVERY = 5
#: Checks begin with the second round after the first synchronisation, because the clock may step when it starts to follow.
SETTLED_ROUNDS = 2


class BackwardSteps:
    """Counts how often a value decreases, and the largest decrease."""

    def __init__(self) -> None:
        self.checked = self.count = self.largest = 0
        self._before: int | None = None

    def check(self, value: int) -> None:
        self.checked += 1
        if self._before is not None and value < self._before:
            self.count += 1
            self.largest = max(self.largest, self._before - value)
        self._before = value


class Ticker:
    """Checks the timestamps of ``clock``, its time source, and the disciplined clock in the member's report.

    Timestamps rise even if the time behind them goes back, so all three are checked. The source reads the processor's counter
    and may go back by a microsecond or two.
    """

    def __init__(
        self, clock: Clock, source: Callable[[], int], report: Callable[[], dict[str, Any]], pause_s: float = PAUSE_S
    ) -> None:
        self._clock, self._source, self._report, self._pause_s = clock, source, report, pause_s
        self._lock = threading.Lock()
        self._timestamps = self._backward_timestamps = 0
        self._disciplined, self._readings = BackwardSteps(), BackwardSteps()
        self._counts_from: int | None = None
        self._counting = False
        self._first: Timestamp | None = None
        self._last: Timestamp | None = None
        self._failure: str | None = None
        self._begin = time.monotonic()
        threading.Thread(target=self._run, name="ticker", daemon=True).start()

    def counts(self) -> dict[str, Any]:
        """Return the results since the start."""
        with self._lock:
            return {
                "seconds": time.monotonic() - self._begin,
                "timestamps": self._timestamps,
                "backward_timestamps": self._backward_timestamps,
                "disciplined": self._disciplined.checked,
                "backward_disciplined": self._disciplined.count,
                "readings": self._readings.checked,
                "worst_reading_ns": self._readings.largest,
                "first": None if self._first is None else self._first.to_hex(),
                "last": None if self._last is None else self._last.to_hex(),
                "failure": self._failure,
            }

    def _run(self) -> None:
        bursts = 0
        try:
            while True:
                time.sleep(self._pause_s)
                bursts += 1
                with self._lock:
                    if bursts % REPORT_EVERY == 0:
                        self._check_disciplined()
                    for _ in range(BURST):
                        self._check_timestamp()
        except Exception as error:  # reported in the counts
            self._failure = f"{type(error).__name__}: {error}"

    def _check_timestamp(self) -> None:
        timestamp = self._clock.now()
        self._timestamps += 1
        if self._last is None:
            self._first = timestamp
        elif timestamp <= self._last:
            self._backward_timestamps += 1
        self._last = timestamp
        if self._counting:
            self._readings.check(self._source())

    def _check_disciplined(self) -> None:
        report = self._report()
        if self._counts_from is None:
            if report["joined"]:
                self._counts_from = report["round"] + SETTLED_ROUNDS
        elif report["round"] >= self._counts_from:
            self._counting = True
            self._disciplined.check(report["time_ns"])
