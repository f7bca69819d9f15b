"""Commit waits in ``asyncio``."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from flocktime import Clock, EpochError, TimeUnknown, WaitTimeout
from flocktime.testing import ManualSource, SkewedSource
from tests.stamps import NOW_US, stamp


def _bounded(error_s: float) -> tuple[Clock, ManualSource]:
    source = ManualSource(start_us=NOW_US)
    source.set_error_bound(error_s)
    return Clock(source=source), source


def test_never_early() -> None:
    """On a running clock the task continues when its timestamp has certainly passed, and not before."""
    source = SkewedSource(0.0, 300)
    source.set_error_bound(0.001)
    clock = Clock(source=source)

    async def one(ahead_us: int) -> None:
        ts = stamp(clock.now().physical_us + ahead_us)
        interval = await clock.wait_until_async(ts, 60)
        assert interval.earliest is not None
        assert interval.earliest.physical_us > ts.physical_us
        assert source() > ts.physical_us * 1000 + 1_000_000

    async def main() -> None:
        await asyncio.gather(*(one(ahead_us) for ahead_us in (0, 1, 500, 2_000, 9_000, 20_000)))

    asyncio.run(main())


def test_other_tasks_run_meanwhile() -> None:
    """One task waits, and another one moves the source."""
    clock, source = _bounded(0.5)
    ts = stamp(NOW_US + 3_600_000_000)

    async def move() -> None:
        for _ in range(61):
            source.advance(60_000_000)
            await asyncio.sleep(0)

    async def main() -> None:
        interval, _ = await asyncio.gather(clock.wait_until_async(ts, 60), move())
        assert interval.earliest is not None
        assert interval.earliest > ts

    asyncio.run(main())


@pytest.mark.parametrize(
    ("wait", "error"),
    [
        (lambda clock: clock.wait_until_async(stamp(NOW_US + 10**9), 0.005), WaitTimeout),
        (lambda clock: clock.wait_until_async(stamp(NOW_US + 10**9), 0), WaitTimeout),
        (lambda clock: clock.wait_until_async(stamp(NOW_US, epoch=1)), EpochError),
        (lambda clock: clock.wait_until_async(NOW_US), TypeError),
        (lambda clock: clock.wait_until_async(stamp(NOW_US), -1), ValueError),
        (lambda _: Clock(source=ManualSource()).wait_until_async(stamp(0)), TimeUnknown),
    ],
)
def test_refusals(wait: Callable[[Clock], Any], error: type[Exception]) -> None:
    """The task raises what ``wait_until`` raises."""
    with pytest.raises(error):
        asyncio.run(wait(_bounded(0.1)[0]))


def test_a_timeout_on_a_clock_that_runs() -> None:
    """A timeout also ends the last milliseconds of a wait, which are spent in a thread."""
    source = SkewedSource()
    source.set_error_bound(0.0)
    clock = Clock(source=source)
    with pytest.raises(WaitTimeout):
        asyncio.run(clock.wait_until_async(stamp(clock.now().physical_us + 3_600_000_000), 0.002))


def test_a_task_that_is_cancelled() -> None:
    """It ends at once, and no thread stays behind."""
    clock, _ = _bounded(0.1)

    async def main() -> None:
        task = asyncio.create_task(clock.wait_until_async(stamp(NOW_US + 10**12)))
        await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(main())
