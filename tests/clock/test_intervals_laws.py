"""Laws of intervals, for any reading, error bound and timestamp."""

from __future__ import annotations

from datetime import timedelta

from hypothesis import given
from hypothesis import strategies as st

from flocktime import Clock, WaitTimeout
from flocktime.testing import ManualSource
from tests.reach import sometimes
from tests.stamps import MAX_PHYSICAL, NOW_US, stamp

errors_us = st.integers(0, 10**9)
readings_us = st.integers(0, MAX_PHYSICAL)


def _clock(reading_us: int, error_us: int) -> tuple[Clock, ManualSource]:
    source = ManualSource(start_us=reading_us)
    source.set_error_bound(error_us / 1e6)
    return Clock(source=source), source


@given(reading_us=readings_us, error_us=errors_us, at=st.floats(-1, 1), off=st.integers(-5, 5))
def test_true_time_is_inside(reading_us: int, error_us: int, at: float, off: int) -> None:
    """The interval contains true time if the error bound is right, and ``after`` and ``before`` are right then."""
    truth_us = reading_us + round(at * error_us)
    is_in_range = 0 <= truth_us <= MAX_PHYSICAL
    sometimes(is_in_range, "true time is in the range of timestamps")
    if not is_in_range:
        return
    clock, _ = _clock(reading_us, error_us)
    interval = clock.interval()
    assert interval.earliest is not None
    assert interval.latest is not None
    assert interval.earliest.physical_us <= truth_us <= interval.latest.physical_us
    for edge_us in (interval.earliest.physical_us, interval.latest.physical_us, truth_us):
        ts = stamp(max(0, min(edge_us + off, MAX_PHYSICAL)))
        assert not clock.after(ts) or ts.physical_us < truth_us
        assert not clock.before(ts) or ts.physical_us > truth_us
        assert clock.after(ts) == (ts.physical_us < interval.earliest.physical_us)
        assert clock.before(ts) == (ts.physical_us > interval.latest.physical_us)
        assert not (clock.after(ts) and clock.before(ts))


@given(error_us=errors_us, steps_us=st.lists(st.integers(0, 10**6), max_size=20), ahead_us=st.integers(0, 10**6))
def test_a_passed_timestamp_stays_passed(error_us: int, steps_us: list[int], ahead_us: int) -> None:
    """While time advances with the same error bound, answers change in one direction only."""
    clock, source = _clock(NOW_US, error_us)
    ts = stamp(NOW_US + ahead_us)
    passed, came = clock.after(ts), not clock.before(ts)
    for step_us in steps_us:
        source.advance(step_us)
        assert clock.after(ts) >= passed
        assert (not clock.before(ts)) >= came
        passed, came = clock.after(ts), not clock.before(ts)


@given(error_us=errors_us, ahead_us=st.integers(-(10**9), 10**6), moved_us=st.integers(0, 10**9))
def test_a_wait_is_never_early(error_us: int, ahead_us: int, moved_us: int) -> None:
    """A wait returns an interval after the timestamp, or raises with the time that was left."""
    clock, source = _clock(NOW_US, error_us)
    source.advance(moved_us)
    ts = stamp(NOW_US + ahead_us)
    try:
        interval = clock.wait_until(ts, 0)
    except WaitTimeout as over:
        interval = None
        assert NOW_US + moved_us - error_us <= ts.physical_us
        assert over.left == timedelta(microseconds=ts.physical_us + 1 - (NOW_US + moved_us - error_us))
    else:
        assert interval.earliest is not None
        assert ts.physical_us < interval.earliest.physical_us == max(0, NOW_US + moved_us - error_us)
    sometimes(interval is not None, "a wait returns")
    sometimes(interval is None, "a wait times out")
