"""How late ``wait_until`` and ``wait_until_async`` end, and how often they read the clock.

Waits for random timestamps up to a few milliseconds ahead, on the OS clock with a fixed error bound. ``time.sleep`` is measured
for comparison.

Takes 20 s. Needs an idle machine.
"""

from __future__ import annotations

import asyncio
import random
import sys
import time
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common.figures import Table, quantile, spread_us

from flocktime import BACKEND, Clock, Timestamp
from flocktime.testing import SkewedSource

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["lateness"]

WAITS, AHEAD_US = 1_000, 5_000
#: The error bound of the clock, by which each wait is longer.
ERROR_S = 0.001
#: The bar, and the duration of a single long wait.
MEDIAN_US, LONG_S = 100.0, 2.5
#: Maximum readings of the clock: to calculate the sleep, shortly before the end, and at the end. A long wait has more.
READINGS, LONG_READINGS = 3.0, 8


class Counted:
    """The OS clock, which counts its readings."""

    def __init__(self) -> None:
        self.readings = 0

    def __call__(self) -> int:
        self.readings += 1
        return time.time_ns()

    def error_ns(self) -> int:
        return round(ERROR_S * 1e9)


def lateness(*, seed: int, waits: int = WAITS) -> Table:
    """Measure how late ``wait_until`` and ``wait_until_async`` end, and how often they read the clock."""
    rng = random.Random(seed)
    table = Table(
        "waits", "how late waits end", {"backend": BACKEND, "waits": waits, "ahead_us": AHEAD_US, "seed": seed}
    )
    source = SkewedSource()
    source.set_error_bound(ERROR_S)
    clock = Clock(source=source)

    def late_ns(ts: Timestamp) -> int:
        return source() - round(ERROR_S * 1e9) - (ts.physical_us + 1) * 1000

    def drawn() -> Timestamp:
        return Timestamp(clock.now().physical_us + rng.randrange(AHEAD_US), node=1)

    waited = [_waited(clock, drawn(), late_ns) for _ in range(waits)]
    for what, percent, bar in (("p50", 50, MEDIAN_US), ("p99", 99, None), ("max", 100, None)):
        table.add(f"wait_until late by, {what}", quantile(waited, percent) / 1e3, "us", most=bar)
    table.add("wait_until early", sum(ns < 0 for ns in waited), "times", most=0)
    awaited = asyncio.run(_awaited(clock, [drawn for _ in range(waits)], late_ns))
    spread_us(table, "wait_until_async late by", awaited)
    table.add("wait_until_async early", sum(ns < 0 for ns in awaited), "times", most=0)
    spread_us(table, "time.sleep late by", [_slept(rng) for _ in range(waits)])
    counted = Counted()
    other = Clock(source=counted)
    for _ in range(waits):
        ts = Timestamp(other.now().physical_us + rng.randrange(AHEAD_US), node=1)
        other.wait_until(ts)
    table.add("readings a wait, mean", counted.readings / waits - 1, "", most=READINGS)
    counted.readings = 0
    ts = Timestamp(time.time_ns() // 1000 + round(LONG_S * 1e6), node=1)
    other.wait_until(ts)
    table.add(f"readings in a wait of {LONG_S} s", counted.readings, "", most=LONG_READINGS)
    return table


def _waited(clock: Clock, ts: Timestamp, late_ns: Callable[[Timestamp], int]) -> int:
    clock.wait_until(ts)
    return late_ns(ts)


async def _awaited(
    clock: Clock, draws: Sequence[Callable[[], Timestamp]], late_ns: Callable[[Timestamp], int]
) -> list[int]:
    found = []
    for draw in draws:
        ts = draw()
        await clock.wait_until_async(ts)
        found.append(late_ns(ts))
    return found


def _slept(rng: random.Random) -> int:
    ends = time.monotonic_ns() + rng.randrange(AHEAD_US) * 1000 + round(ERROR_S * 1e9)
    time.sleep(max(0.0, (ends - time.monotonic_ns()) / 1e9))
    return time.monotonic_ns() - ends


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("wait_speed", __doc__, lateness, arguments, seed=1, waits=WAITS)


if __name__ == "__main__":
    sys.exit(main())
