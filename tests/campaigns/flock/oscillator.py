"""Conversion between the counter of a member and the raw counter of the machine.

A member's ``SkewedSource`` shows the raw counter with a known rate error. Alternating readings of both give the offset. So the
published clock of each member can be calculated for the same instant of the raw counter.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

    from flocktime.testing import SkewedSource

__all__ = ["Mapping", "Reading", "line_at", "mapped", "raw_ns", "read_clock", "wait_until"]

#: Readings for a mapping. A few hundred reduce its error to some ten nanoseconds.
READINGS = 400
#: Tries for one reading of a clock; the best one counts.
TRIES = 7


def raw_ns() -> int:
    """Read the raw counter of the machine."""
    return time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)


def wait_until(at_ns: int) -> None:
    """Wait for this value of the raw counter."""
    while (left_ns := at_ns - raw_ns()) > 0:
        time.sleep(left_ns / 1e9)


@dataclass(frozen=True, slots=True)
class Mapping:
    """The counter of a member, ``H = raw + raw * ppm / 1e6 + start_ns``, exact to ``error_ns``."""

    ppm: float
    start_ns: float
    error_ns: float

    def h_ns(self, at_raw_ns: int) -> float:
        """Return H minus the raw counter. The counters themselves have too many digits for a float."""
        return at_raw_ns * self.ppm * 1e-6 + self.start_ns

    def raw_ns(self, h_ns: int) -> int:
        """Return the raw counter when the member's showed this."""
        return h_ns - round(self.h_ns(round((h_ns - self.start_ns) / (1 + self.ppm * 1e-6))))


def mapped(source: SkewedSource, ppm: float) -> Mapping:
    """Measure the mapping of a running source. It is valid until the source is changed."""
    lowest, highest = float("-inf"), float("inf")
    for _ in range(READINGS):
        before = raw_ns()
        h_ns = source.raw_ns()
        after = raw_ns()
        lowest = max(lowest, (h_ns - after) - after * ppm * 1e-6)
        highest = min(highest, (h_ns - before) - before * ppm * 1e-6)
    # Both readings are rounded to whole nanoseconds.
    return Mapping(ppm, (lowest + highest) / 2, abs(highest - lowest) / 2 + 2)


def line_at(report: dict[str, Any], mapping: Mapping, at_raw_ns: int) -> tuple[int, float]:
    """Extrapolate the disciplined clock in a member's report to an instant.

    Returns the time, and its rate error relative to the raw counter.
    """
    slew = report["slew"] + report["utc_slew"]
    error = report["rate"] + slew + report["rate"] * slew
    ahead_ns = (at_raw_ns - report["raw_ns"]) + mapping.h_ns(at_raw_ns)
    rate = (1 + error) * (1 + mapping.ppm * 1e-6) - 1
    return report["time_ns"] + round(ahead_ns * (1 + error)), rate


@dataclass(frozen=True, slots=True)
class Reading:
    """A time at an instant of the raw counter, exact to ``error_ns``."""

    raw_ns: int
    wall_ns: int
    error_ns: float


def read_clock(read: Callable[[], int]) -> Reading:
    """Read a clock between two readings of the raw counter, and return the narrowest of several tries."""
    best: Reading | None = None
    for _ in range(TRIES):
        before = raw_ns()
        wall_ns = read()
        after = raw_ns()
        if best is None or (after - before) / 2 < best.error_ns:
            best = Reading((before + after) // 2, wall_ns, (after - before) / 2)
    assert best is not None
    return best
