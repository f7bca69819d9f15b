"""``now``: the timestamp of a local event."""

from __future__ import annotations

from itertools import pairwise

from flocktime import Clock
from flocktime.testing import ManualSource
from tests.stamps import HORIZON_US, MAX_LOGICAL, NOW_US, stamp


def test_a_new_reading_is_taken_as_it_is(manual_clock: Clock, manual_source: ManualSource) -> None:
    """If the source has moved on, the timestamp has its reading and counter 0."""
    for _ in range(3):
        assert manual_clock.now() == stamp(manual_source() // 1000, 0, node=1)
        manual_source.advance(1)


def test_an_equal_reading_counts(manual_clock: Clock) -> None:
    """While the source stands still, the counter increases."""
    assert [manual_clock.now().logical for _ in range(5)] == [0, 1, 2, 3, 4]
    assert manual_clock.now().physical_us == NOW_US


def test_an_earlier_reading_counts(manual_clock: Clock, manual_source: ManualSource) -> None:
    """If the source goes back, the time of the timestamps stands still and the counter increases."""
    manual_clock.now()
    manual_source.step_back(3_600_000_000)
    assert manual_clock.now() == stamp(NOW_US, 1, node=1)
    manual_source.advance(3_600_000_000)
    assert manual_clock.now() == stamp(NOW_US, 2, node=1)
    manual_source.advance(1)
    assert manual_clock.now() == stamp(NOW_US + 1, 0, node=1)


def test_nanoseconds_are_rounded_down() -> None:
    """A reading counts in whole microseconds, also before 1970."""
    readings = iter([1_999, 2_000, 2_999, 3_000])
    clock = Clock(node=1, source=lambda: next(readings))
    assert [clock.now() for _ in range(4)] == [stamp(1, 0, 1), stamp(2, 0, 1), stamp(2, 1, 1), stamp(3, 0, 1)]


def test_a_full_counter_carries(manual_clock: Clock) -> None:
    """After 4,096 timestamps in one microsecond the next one is a microsecond ahead of the source, and that is counted."""
    stamps = [manual_clock.now() for _ in range(2 * (MAX_LOGICAL + 1) + 1)]
    assert stamps[MAX_LOGICAL] == stamp(NOW_US, MAX_LOGICAL, node=1)
    assert stamps[MAX_LOGICAL + 1] == stamp(NOW_US + 1, 0, node=1)
    assert stamps[-1] == stamp(NOW_US + 2, 0, node=1)
    assert all(a < b for a, b in pairwise(stamps))
    assert manual_clock.stats().carries == 2


def test_a_carry_is_caught_up(manual_clock: Clock, manual_source: ManualSource) -> None:
    """When the source has passed the carried time, timestamps have its readings again."""
    for _ in range(MAX_LOGICAL + 2):
        manual_clock.now()
    assert manual_clock.ahead_by.microseconds == 1
    manual_source.advance(2)
    assert manual_clock.now() == stamp(NOW_US + 2, 0, node=1)
    assert manual_clock.stats().carries == 1


def test_the_first_timestamp_at_zero() -> None:
    """A new clock that reads zero issues a timestamp greater than ``Timestamp.MIN``."""
    clock = Clock(node=1, source=ManualSource(start_us=0))
    assert clock.last is None
    assert clock.now() == stamp(0, 1, node=1)
    assert clock.last == stamp(0, 1, node=1)


def test_the_epoch_is_kept(manual_source: ManualSource) -> None:
    """A tick never changes the epoch, even if the counter carries at the last instant."""
    clock = Clock(node=1, source=ManualSource(start_us=HORIZON_US), epoch=3)
    stamps = [clock.now() for _ in range(MAX_LOGICAL + 3)]
    assert {ts.epoch for ts in stamps} == {3}
    assert stamps[-1].physical_us == HORIZON_US + 1


def test_timestamps_always_increase(manual_clock: Clock, manual_source: ManualSource) -> None:
    """Each timestamp is greater than the one before, whatever the source does."""
    stamps = []
    for step in range(2_000):
        if step % 7 == 3:
            manual_source.step_back(step)
        elif step % 3 == 0:
            manual_source.advance(step)
        stamps.append(manual_clock.now())
    assert all(a < b for a, b in pairwise(stamps))
