"""Intervals of true time, and the commit wait."""

from __future__ import annotations

import copy
import pickle
import threading
import time
from datetime import timedelta
from typing import Any

import pytest

from flocktime import Clock, EpochError, Interval, SourceError, TimeUnknown, WaitTimeout
from flocktime.testing import ManualSource, SkewedSource
from tests.stamps import MAX_PHYSICAL, NOW_US, stamp


def _bounded(error_s: float | timedelta | None, start_us: int = NOW_US) -> tuple[Clock, ManualSource]:
    source = ManualSource(start_us=start_us)
    source.set_error_bound(error_s)
    return Clock(source=source), source


def _ends(clock: Clock) -> tuple[int, int]:
    interval = clock.interval()
    assert interval.earliest is not None
    assert interval.latest is not None
    return interval.earliest.physical_us, interval.latest.physical_us


def test_an_interval() -> None:
    """The ends are the reading plus and minus the error bound, as the smallest timestamps of their microseconds."""
    source = ManualSource(start_us=NOW_US)
    source.set_error_bound(0.002)
    interval = Clock(source=source, epoch=3).interval()
    assert interval.earliest == stamp(NOW_US - 2_000, epoch=3)
    assert interval.latest == stamp(NOW_US + 2_000, epoch=3)
    assert (interval.status, interval.bound_source) == ("synchronised", "source")
    assert interval.width == timedelta(milliseconds=4)
    assert interval == Interval(interval.earliest, interval.latest, "synchronised", "source")
    assert hash(interval) == hash(copy.copy(interval))
    assert pickle.loads(pickle.dumps(interval)) == interval
    assert "synchronised" in repr(interval)


def test_an_unknown_error_bound() -> None:
    """The interval has no ends, no timestamp has certainly passed or is certainly to come, and a wait raises."""
    for source in (
        ManualSource(start_us=NOW_US),
        SkewedSource(0.1),
        time.time_ns,
        SkewedSource(source=_bounded(0.0)[1]),
    ):
        clock = Clock(source=source)
        assert clock.interval() == Interval(None, None, "unknown", None)
        assert clock.interval().width is None
        assert not clock.after(stamp(0))
        assert not clock.before(stamp(MAX_PHYSICAL))
        with pytest.raises(TimeUnknown, match="no error bound is known") as refused:
            clock.wait_until(stamp(0), 60)
        assert refused.value.timestamp == stamp(0)


def test_after_and_before() -> None:
    """A timestamp has passed if it is below the earliest, and is to come if it is above the latest, to the microsecond."""
    clock, _ = _bounded(0.000_005)
    assert [clock.after(stamp(NOW_US - 5 + off, 4095)) for off in (-1, 0, 1)] == [True, False, False]
    assert [clock.before(stamp(NOW_US + 5 + off)) for off in (-1, 0, 1)] == [False, False, True]


def test_ends_stay_within_what_a_timestamp_can_hold() -> None:
    """Ends of huge error bounds are clamped to the range of a timestamp."""
    for error in (timedelta(days=36_500), 3_155_760_000):
        assert _ends(_bounded(error)[0]) == (0, MAX_PHYSICAL)
    assert _ends(_bounded(0.001, start_us=-5_000_000)[0]) == (0, 0)


def test_epochs_do_not_compare() -> None:
    """A timestamp of another epoch raises ``EpochError``."""
    clock, _ = _bounded(0.001)
    other = stamp(NOW_US, epoch=1)
    for call in (clock.after, clock.before, clock.wait_until):
        with pytest.raises(EpochError, match="epochs 0 and 1"):
            call(other)


def test_the_wait_includes_a_lead() -> None:
    """A merged timestamp may be ahead of the source, and the wait takes as much longer."""
    clock, source = _bounded(0.0)
    ts = clock.update(stamp(NOW_US + 400_000, node=2))
    source.advance(400_000)
    assert not clock.after(ts)
    source.advance(1)
    assert clock.after(ts)
    assert clock.wait_until(ts, 0).earliest == stamp(NOW_US + 400_001)


def test_a_callable_may_have_an_error_bound() -> None:
    """A callable may have a method ``error_ns``, and its result may change."""

    class Source:
        error: object = 3_000

        def __call__(self) -> int:
            return NOW_US * 1000

        def error_ns(self) -> object:
            return self.error

    source = Source()
    clock = Clock(source=source)
    assert _ends(clock) == (NOW_US - 3, NOW_US + 3)
    source.error = None
    assert clock.interval().status == "unknown"
    for wrong in (-1, 1.5, "much", True):
        source.error = wrong
        with pytest.raises(SourceError, match="error_ns of a time source must return int nanoseconds or None"):
            clock.interval()
    source.error = 10**30
    assert _ends(clock) == (0, MAX_PHYSICAL)
    with pytest.raises(WaitTimeout):
        clock.wait_until(stamp(NOW_US), 0)
    skewed = SkewedSource(source=ManualSource(start_us=NOW_US))
    skewed.set_error_bound(timedelta(microseconds=7))
    assert _ends(Clock(source=skewed)) == (NOW_US - 7, NOW_US + 7)
    skewed.set_error_bound(None)
    assert Clock(source=skewed).interval().status == "unknown"


@pytest.mark.parametrize("source", [ManualSource(), SkewedSource()])
@pytest.mark.parametrize("wrong", [-1, 1e12, float("nan"), "1", True])
def test_bad_error_bounds_are_refused(source: Any, wrong: Any) -> None:
    """An error bound is in seconds, not negative, and at most 100 years."""
    with pytest.raises((ValueError, TypeError), match="error must"):
        source.set_error_bound(wrong)


def test_wrong_arguments() -> None:
    """Arguments of the wrong type are refused, and the error names them."""
    clock, _ = _bounded(0.001)
    for call in (clock.after, clock.before, clock.wait_until):
        with pytest.raises(TypeError, match="ts must be a Timestamp, not int"):
            call(NOW_US)  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="timeout must not be negative"):
        clock.wait_until(stamp(0), -1)
    with pytest.raises(TypeError, match="timeout must be a number of seconds"):
        clock.wait_until(stamp(0), "1")  # type: ignore[arg-type]


def test_a_wait_on_a_source_that_is_moved_by_hand() -> None:
    """The wait ends when a test has moved the source far enough."""
    clock, source = _bounded(0.5)
    ts = stamp(NOW_US + 3_600_000_000)
    mover = threading.Thread(target=lambda: [source.advance(60_000_000) for _ in range(61)])
    mover.start()
    interval = clock.wait_until(ts, 60)
    mover.join()
    assert interval.earliest is not None
    assert interval.earliest > ts


def test_a_timeout() -> None:
    """The error says how much longer the wait would have taken. With a timeout of zero the clock is read once."""
    clock, _ = _bounded(0.5)
    for timeout in (0, 0.01, timedelta(milliseconds=1)):
        with pytest.raises(WaitTimeout, match=r"600\.500001 s are left") as over:
            clock.wait_until(stamp(NOW_US + 600_000_000), timeout)
        assert isinstance(over.value, TimeoutError)
        assert over.value.timestamp == stamp(NOW_US + 600_000_000)
        assert over.value.left == timedelta(seconds=600.500001)
        assert str(pickle.loads(pickle.dumps(over.value))) == str(over.value)
    assert clock.wait_until(stamp(NOW_US - 500_001), 0).status == "synchronised"


def test_overlapping_waits_restore_the_timer_slack(monkeypatch: pytest.MonkeyPatch) -> None:
    """Waits of greenlets share one thread, and the first one may end first."""
    greenlet = pytest.importorskip("greenlet")
    clock, source = _bounded(0)
    before = clock._set_timer_slack(70_000)
    monkeypatch.setattr(time, "sleep", lambda _: greenlet.getcurrent().parent.switch())
    waits = [greenlet.greenlet(clock.wait_until) for _ in range(2)]
    for wait in waits:
        wait.switch(stamp(NOW_US))
    source.advance(1)
    for wait in waits:
        assert wait.switch().status == "synchronised"
    assert clock._set_timer_slack(before) == (70_000 if before else 0)  # 0: the system has no timer slack


def test_other_threads_run_meanwhile() -> None:
    """Eight threads wait for a moment that only another thread can bring."""
    clock, source = _bounded(0.0)
    passed: list[Interval] = []
    ts = stamp(NOW_US + 1_000)
    threads = [threading.Thread(target=lambda: passed.append(clock.wait_until(ts, 60))) for _ in range(8)]
    for thread in threads:
        thread.start()
    source.advance(1_001)
    for thread in threads:
        thread.join()
    assert [interval.earliest for interval in passed] == [stamp(NOW_US + 1_001)] * 8
