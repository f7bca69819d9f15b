"""Jumps of the source, and readings out of range, are counted and tolerated."""

from __future__ import annotations

import sys
import time
from itertools import pairwise

import pytest

from flocktime import Clock
from flocktime.testing import ManualSource
from tests.stamps import HORIZON_US, NOW_US, stamp
from tests.waiting import until

WINDOW_US = 100_000
JUMP_US = 10_000


def _jumps(clock: Clock) -> tuple[int, int]:
    stats = clock.stats()
    return stats.backward_jumps, stats.forward_jumps


@pytest.mark.parametrize(
    ("set_to", "expected"), [(NOW_US + 3_600_000_000, (0, 1)), (NOW_US - 3_600_000_000, (1, 0)), (0, (1, 0))]
)
def test_a_set_clock_is_counted_once(
    set_to: int, expected: tuple[int, int], manual_clock: Clock, manual_source: ManualSource
) -> None:
    """A change of the wall clock counts once, in its direction, however often the clock is read."""
    before = manual_clock.now()
    manual_source.set(set_to)
    stamps = [before, *manual_clock.now_many(5), manual_clock.now()]
    assert all(a < b for a, b in pairwise(stamps))
    assert _jumps(manual_clock) == expected
    manual_source.advance(10_000_000)
    manual_clock.now()
    assert _jumps(manual_clock) == expected


def test_time_that_passes_is_no_jump(manual_clock: Clock, manual_source: ManualSource) -> None:
    """Wall time and monotonic time that pass together are not counted."""
    for step in (1, 99_999, 100_000, 3_600_000_000, 5, 86_400_000_000):
        manual_source.advance(step)
        manual_clock.now()
    assert _jumps(manual_clock) == (0, 0)


@pytest.mark.parametrize("passed_us", [0, 1_000_000, 100_000_000])
@pytest.mark.parametrize("sign", [1, -1])
def test_the_threshold(passed_us: int, sign: int, manual_clock: Clock, manual_source: ManualSource) -> None:
    """A jump is more than 10 ms and 500 ppm of the elapsed time, to the microsecond."""
    allowed = JUMP_US + passed_us // 2_000
    manual_clock.now()
    manual_source.advance(passed_us)
    manual_source.set(NOW_US + passed_us + sign * allowed)
    assert _jumps(manual_clock) == (0, 0)
    now = manual_source() // 1000
    manual_source.set(now + sign * (JUMP_US + 1))
    assert _jumps(manual_clock) == ((0, 1) if sign > 0 else (1, 0))


def test_a_step_back_within_the_window_is_found_later(manual_clock: Clock, manual_source: ManualSource) -> None:
    """Readings are compared at most every 100 ms. ``stats`` always compares, so that no jump is missed."""
    manual_clock.now()
    manual_source.advance(WINDOW_US - 1)
    manual_source.step_back(50_000)
    manual_clock.now()
    assert manual_clock.stats().backward_jumps == 1


def test_a_skewed_but_steady_source_has_no_jumps(manual_source: ManualSource) -> None:
    """A constant offset is no jump, and neither is a rate error within what daemons slew."""
    from flocktime.testing import SkewedSource

    clock = Clock(node=1, source=SkewedSource(3600.0, 400.0, source=manual_source))
    for _ in range(100):
        manual_source.advance(1_000_000)
        clock.now()
    assert _jumps(clock) == (0, 0)


@pytest.mark.parametrize(
    ("reading_us", "taken"),
    [
        (-1, 0),
        (-9_223_372_036_854_775, 0),
        (HORIZON_US + 1, HORIZON_US),
        (9_223_372_036_854_775, HORIZON_US),
    ],
)
def test_readings_out_of_range_are_clamped_and_counted(reading_us: int, taken: int) -> None:
    """A reading before 1970 or beyond the horizon is replaced by the nearest usable one."""
    clock = Clock(node=1, source=ManualSource(start_us=reading_us))
    for count in range(1, 4):
        assert clock.now().physical_us == taken
        assert clock.stats().readings_out_of_range == count


@pytest.mark.parametrize("reading_us", [0, HORIZON_US])
def test_the_ends_of_the_range_are_within(reading_us: int) -> None:
    """The first and the last usable instant are ordinary readings."""
    clock = Clock(node=1, source=ManualSource(start_us=reading_us))
    clock.now()
    assert clock.stats().readings_out_of_range == 0


def test_drift_is_measured_against_the_clamped_reading(manual_source: ManualSource) -> None:
    """A clock that reads a time before 1970 uses 1970 for the drift limit."""
    clock = Clock(node=1, source=ManualSource(start_us=-5_000_000))
    assert clock.update(stamp(500_000, node=2)) == stamp(500_000, 1, node=1)
    with pytest.raises(ValueError, match="the drift limit is 0.5 s"):
        clock.update(stamp(500_001, node=2))


def test_a_clock_that_starts_in_1970() -> None:
    """A device without a battery starts in 1970 and jumps when it learns the time.

    Its timestamps increase throughout.
    """
    source = ManualSource(start_us=0)
    clock = Clock(node=1, source=source)
    stamps = [clock.now(), clock.now()]
    source.set(NOW_US)
    stamps.append(clock.now())
    assert stamps == [stamp(0, 1, node=1), stamp(0, 2, node=1), stamp(NOW_US, 0, node=1)]
    assert _jumps(clock) == (0, 1)


@pytest.mark.skipif(sys.platform != "win32", reason="only Windows has a coarse wall clock")
def test_the_steps_of_a_coarse_clock_are_no_jumps() -> None:
    """The coarse clock of Windows is up to 15.6 ms behind, which is more than the threshold for a jump."""
    behind_ns = iter([0, 15_600_000, 0, 15_600_000])
    clock = Clock(source=lambda: time.time_ns() - next(behind_ns))
    for _ in range(4):
        ends = time.perf_counter() + 0.15  # a comparison is due every 0.1 s
        clock.now()
        until(lambda: time.perf_counter() > ends)  # noqa: B023
    assert _jumps(clock) == (0, 0)
