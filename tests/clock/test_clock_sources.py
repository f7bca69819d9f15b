"""Time sources: the OS clock, ``ManualSource``, ``SkewedSource`` and callables."""

from __future__ import annotations

import gc
import time
import weakref
from datetime import timedelta
from typing import Any

import pytest

from flocktime import Clock, ClockError, SourceError, Timestamp
from flocktime.testing import ManualSource, SkewedSource
from tests.stamps import HORIZON_US, NOW_US, snapshot, stamp

MOST_US = 9_223_372_036_854_775


def test_the_os_clock_is_the_default() -> None:
    """Without a source, timestamps have the time of the OS clock."""
    clock = Clock()
    for _ in range(100):
        before_us = time.time_ns() // 1000
        ts = clock.now()
        after_us = time.time_ns() // 1000
        assert before_us - 100 <= ts.physical_us <= after_us + 100


def test_a_callable_of_nanoseconds() -> None:
    """Any callable that returns ``int`` nanoseconds is a source, such as ``time.time_ns``."""
    assert Clock(node=1, source=lambda: 1_500).now() == stamp(1, 0, node=1)
    assert abs(Clock(source=time.time_ns).now() - Clock().now()) < timedelta(seconds=10)


def test_it_is_called_once_for_each_timestamp() -> None:
    """A callable is called once for each call that reads it, and never else."""
    calls = 0

    def source() -> int:
        nonlocal calls
        calls += 1
        return NOW_US * 1000 + calls * 10**12

    clock = Clock(node=1, source=source)
    assert calls == 0
    operations: list[Any] = [
        clock.now,
        lambda: clock.now_many(1000),
        lambda: clock.update(stamp(NOW_US, node=2)),
        lambda: clock.update_many([stamp(NOW_US, node=2)] * 10),
        lambda: clock.offset_of(stamp(NOW_US)),
        lambda: clock.ahead_by,
        lambda: clock.advance_epoch("why", force=True),
        lambda: clock.reset("why"),
    ]
    for count, operation in enumerate(operations, 1):
        operation()
        assert calls == count
    for look in (clock.stats, lambda: clock.last, lambda: clock.node, lambda: repr(clock)):
        look()
    assert calls == len(operations)


@pytest.mark.parametrize("garbage", [None, 1.5, "1", b"1", True, [1], object(), 1j, float("nan")])
def test_a_wrong_result_of_a_source_is_named(garbage: Any) -> None:
    """If a source does not return an int, each call that reads it raises ``SourceError`` and changes nothing."""
    answer: Any = NOW_US * 1000
    clock = Clock(node=1, source=lambda: answer)
    clock.now()
    before = snapshot(clock)
    answer = garbage
    calls: list[Any] = [
        clock.now,
        lambda: clock.now_many(3),
        lambda: clock.now_many(0),
        lambda: clock.update(stamp(NOW_US, node=2)),
        lambda: clock.update_many([]),
        lambda: clock.offset_of(stamp(NOW_US)),
        lambda: clock.ahead_by,
        lambda: clock.advance_epoch("why", force=True),
        lambda: clock.reset("why"),
    ]
    for call in calls:
        with pytest.raises(SourceError, match=r"^a time source must return int nanoseconds, got ") as caught:
            call()
        assert isinstance(caught.value, ClockError)
        assert len(str(caught.value)) < 200
    assert snapshot(clock) == before


class _Odd(BaseException):
    """An exception that ``except Exception`` does not catch."""


@pytest.mark.parametrize("error", [ZeroDivisionError("broken"), KeyboardInterrupt(), _Odd("odd"), StopIteration(5)])
def test_what_a_source_raises_passes_through(error: BaseException) -> None:
    """Any exception of a source is raised unchanged. The clock does not change and works afterwards."""
    broken = False

    def source() -> int:
        if broken:
            raise error
        return NOW_US * 1000

    clock = Clock(node=1, source=source)
    clock.now()
    before = snapshot(clock)
    broken = True
    for call in (
        clock.now,
        lambda: clock.now_many(2),
        lambda: clock.update(stamp(NOW_US, node=2)),
        lambda: clock.ahead_by,
    ):
        with pytest.raises(type(error)) as caught:
            call()
        assert caught.value is error
    broken = False
    assert snapshot(clock) == before
    assert clock.now() == stamp(NOW_US, 1, node=1)


def test_a_source_may_use_its_own_clock() -> None:
    """A source may call the clock that reads it, for example to log. Timestamps still increase."""
    stamps: list[Timestamp] = []
    depth = 0

    def source() -> int:
        nonlocal depth
        depth += 1
        if depth == 1:
            stamps.append(clock.now())
        depth -= 1
        return NOW_US * 1000

    clock = Clock(node=1, source=source)
    for _ in range(5):
        stamps.append(clock.now())
    assert stamps == sorted(set(stamps))


@pytest.mark.parametrize("reading", [2**63, 2**64, 10**100, 2**63 - 1])
def test_readings_of_any_size(reading: int) -> None:
    """An int beyond 64 bits is a reading out of range, and does not overflow."""
    for answer, taken in ((reading, HORIZON_US), (-reading, 0)):
        clock = Clock(node=1, source=lambda answer=answer: answer)  # type: ignore[misc]
        assert clock.now().physical_us == taken
        assert clock.stats().readings_out_of_range == 1


def test_a_manual_source_brings_its_own_monotonic_time(manual_source: ManualSource) -> None:
    """The minute between steps of the epoch passes with ``advance``, also through a ``SkewedSource``."""
    for source in (manual_source, SkewedSource(0.1, source=manual_source)):
        clock = Clock(node=1, source=source)
        clock.now()
        clock.update(stamp(NOW_US, node=2, epoch=1))
        with pytest.raises(ClockError):
            clock.update(stamp(NOW_US, node=2, epoch=2))
        manual_source.advance(60_000_000)
        assert clock.update(stamp(NOW_US, node=2, epoch=2)).epoch == 2


def test_a_callable_is_only_called() -> None:
    """A clock uses no other attribute of a callable."""

    class Source:
        def __call__(self) -> int:
            return NOW_US * 1000

        def monotonic_ns(self) -> int:
            raise AssertionError("a clock does not need this")

    clock = Clock(node=1, source=Source())
    clock.now()
    clock.update(stamp(NOW_US, node=2, epoch=1))
    clock.stats()


def test_a_clock_and_its_source_may_refer_to_each_other() -> None:
    """The garbage collector frees a cycle of both."""

    class Source:
        clock: Clock

        def __call__(self) -> int:
            return NOW_US * 1000

    source = Source()
    source.clock = Clock(source=source)
    source.clock.now()
    reference = weakref.ref(source.clock)
    del source
    gc.collect()
    assert reference() is None


def test_manual_moves_only_when_told(manual_source: ManualSource) -> None:
    """``set``, ``advance`` and ``step_back`` move the source by exactly the given time."""
    assert manual_source() == manual_source() == NOW_US * 1000
    manual_source.advance(5)
    assert manual_source() == (NOW_US + 5) * 1000
    manual_source.step_back(7)
    assert manual_source() == (NOW_US - 2) * 1000
    manual_source.set(42)
    assert manual_source() == 42_000
    assert ManualSource()() == 0


def test_manual_monotonic_time_never_goes_back(manual_source: ManualSource) -> None:
    """Only ``advance`` moves monotonic time."""
    assert manual_source.monotonic_ns() == 0
    manual_source.set(0)
    manual_source.step_back(10)
    assert manual_source.monotonic_ns() == 0
    manual_source.advance(3)
    assert manual_source.monotonic_ns() == 3_000


def test_manual_pause_shows_one_instant_while_time_passes(manual_source: ManualSource) -> None:
    """During ``pause`` the readings stand still, and time passes."""
    with manual_source.pause():
        manual_source.advance(1_000)
        manual_source.set(NOW_US + 5_000)
        assert manual_source() == NOW_US * 1000
        assert manual_source.monotonic_ns() == 1_000_000
    assert manual_source() == (NOW_US + 5_000) * 1000


def test_manual_pause_without_a_block(manual_source: ManualSource) -> None:
    """``pause`` and ``resume`` also work as two calls, and may be repeated."""
    manual_source.resume()
    manual_source.pause()
    manual_source.advance(10)
    manual_source.pause()
    assert manual_source() == NOW_US * 1000
    manual_source.resume()
    manual_source.resume()
    assert manual_source() == (NOW_US + 10) * 1000


def test_manual_pause_ends_with_an_error_too(manual_source: ManualSource) -> None:
    """An exception ends the pause and is not suppressed."""
    with pytest.raises(LookupError), manual_source.pause():
        manual_source.advance(10)
        raise LookupError
    assert manual_source() == (NOW_US + 10) * 1000


@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        (lambda s: s.advance(-1), ValueError, "us must not be negative, got -1"),
        (lambda s: s.step_back(-1), ValueError, "us must not be negative, got -1"),
        (lambda s: s.advance(1.0), TypeError, "us must be an int, not float"),
        (lambda s: s.set("5"), TypeError, "us must be an int, not str"),
        (lambda s: s.set(None), TypeError, "us must be an int, not NoneType"),
        (lambda s: s.set(MOST_US + 1), ValueError, "us must fit 64 bits in nanoseconds, got 9223372036854776"),
        (lambda s: s.set(-MOST_US - 1), ValueError, "us must fit 64 bits in nanoseconds, got -9223372036854776"),
        (lambda s: s.advance(10**5000), ValueError, "us must fit 64 bits in nanoseconds, got an int of 16610 bits"),
        (lambda s: s.advance(MOST_US), ValueError, "the source has left the range of 64 bits of nanoseconds"),
        (lambda s: s.advance(2**63), ValueError, "us must fit 64 bits in nanoseconds"),
        (lambda _: ManualSource(start_us=2**63), ValueError, "start_us must fit 64 bits in nanoseconds"),
        (
            lambda _: ManualSource(start_us="now"),  # type: ignore[arg-type]
            TypeError,
            "start_us must be an int, not str",
        ),
    ],
)
def test_manual_refuses_times_out_of_range(call: Any, error: type[Exception], message: str) -> None:
    """The error has the number, and the source has not moved."""
    source = ManualSource(start_us=NOW_US)
    with pytest.raises(error) as caught:
        call(source)
    assert message in str(caught.value)
    assert (source(), source.monotonic_ns()) == (NOW_US * 1000, 0)


def test_manual_at_its_limit_moves_both_times_or_none() -> None:
    """If monotonic time cannot advance, wall time does not either."""
    source = ManualSource(start_us=0)
    source.advance(MOST_US)
    source.set(0)
    with pytest.raises(ValueError, match="has left the range"):
        source.advance(1)
    assert (source(), source.monotonic_ns()) == (0, MOST_US * 1000)
    source.set(-MOST_US)
    with pytest.raises(ValueError, match="has left the range"):
        source.step_back(1)
    assert source() == -MOST_US * 1000


@pytest.mark.parametrize("offset", [3600, 3600.0, timedelta(hours=1)])
def test_skewed_is_off_by_its_offset(offset: float | timedelta, manual_source: ManualSource) -> None:
    """The offset is in seconds or a ``timedelta``, in either direction. Monotonic time is that of the base source."""
    assert SkewedSource(offset, source=manual_source)() == (NOW_US + 3_600_000_000) * 1000
    assert SkewedSource(-offset, source=manual_source)() == (NOW_US - 3_600_000_000) * 1000
    manual_source.advance(7)
    assert SkewedSource(offset, source=manual_source).monotonic_ns() == 7_000


@pytest.mark.parametrize(
    ("ppm", "gained_ns"), [(0, 0), (1, 1_000), (200.0, 200_000), (-200.0, -200_000), (1_000_000, 10**9)]
)
def test_skewed_runs_at_its_own_rate(ppm: float, gained_ns: int, manual_source: ManualSource) -> None:
    """The error grows by ``ppm`` microseconds a second from the creation of the source."""
    manual_source.advance(5_000_000)
    source = SkewedSource(0.0, ppm, source=manual_source)
    start = source()
    assert start == manual_source()
    manual_source.advance(1_000_000)
    assert source() - start == 10**9 + gained_ns


def test_skewed_on_skewed_adds_up(manual_source: ManualSource) -> None:
    """The errors of a ``SkewedSource`` over another one add up."""
    inner = SkewedSource(1.0, source=manual_source)
    assert SkewedSource(0.5, source=inner)() == (NOW_US + 1_500_000) * 1000


def test_skewed_on_the_os_clock() -> None:
    """Without a base source the OS clock has the simulated error."""
    clock = Clock(source=SkewedSource(timedelta(days=-365)))
    assert timedelta(days=364) < Clock().now() - clock.now() < timedelta(days=366)


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"offset": "1"}, TypeError, "offset must be a number of seconds or a timedelta, not str"),
        ({"offset": True}, TypeError, "offset must be a number of seconds or a timedelta, not bool"),
        ({"offset": float("nan")}, ValueError, "offset must be a number of seconds, got nan"),
        ({"offset": 10**400}, ValueError, "offset must be at most 100 years, got an int of 1329 bits"),
        ({"offset": timedelta.min}, ValueError, "offset must be at most 100 years"),
        ({"ppm": "1"}, TypeError, "ppm must be a number, not str"),
        ({"ppm": True}, TypeError, "ppm must be a number, not bool"),
        ({"ppm": float("nan")}, ValueError, "ppm must be from -1000000 to 1000000, got nan"),
        ({"ppm": 1_000_001}, ValueError, "ppm must be from -1000000 to 1000000, got 1000001"),
        ({"ppm": -(10**400)}, ValueError, "ppm must be from -1000000 to 1000000, got an int of 1329 bits"),
        ({"source": 5}, TypeError, "source must be callable, not int"),
        ({"source": time.time_ns}, TypeError, "source must be None, a ManualSource or a SkewedSource"),
    ],
    ids=str,
)
def test_skewed_refuses_bad_arguments(arguments: dict[str, Any], error: type[Exception], message: str) -> None:
    """The constructor checks each argument, and the error names it."""
    with pytest.raises(error) as caught:
        SkewedSource(**arguments)
    assert message in str(caught.value)


def test_skewed_beyond_64_bits_saturates() -> None:
    """Readings stay at the end of 64 bits of nanoseconds and do not overflow."""
    century = timedelta(days=36_500)
    assert SkewedSource(century, source=ManualSource(start_us=MOST_US))() == 2**63 - 1
    assert SkewedSource(-century, source=ManualSource(start_us=-MOST_US))() == -(2**63)


@pytest.mark.parametrize("kind", [ManualSource, SkewedSource])
def test_sources_cannot_be_subclassed(kind: type) -> None:
    """The compiled core reads them without Python, and would not see overridden methods."""
    with pytest.raises(TypeError, match="is not an acceptable base type"):
        type("Mine", (kind,), {})


def test_repr_of_sources(manual_source: ManualSource) -> None:
    """``repr`` shows the time, the pause, the offset and the rate."""
    assert repr(manual_source) == f"<flocktime.ManualSource at {NOW_US} us>"
    with manual_source.pause():
        assert repr(manual_source) == f"<flocktime.ManualSource at {NOW_US} us, paused>"
    assert repr(SkewedSource(-0.25, 20.0)) == "<flocktime.SkewedSource offset=-250000 us, ppm=20.0>"
