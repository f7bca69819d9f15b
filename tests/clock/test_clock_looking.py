"""Properties and counters, which do not change the clock, and errors."""

from __future__ import annotations

import pickle
from datetime import timedelta
from typing import Any

import pytest

from flocktime import (
    Clock,
    ClockError,
    ClockStats,
    DriftError,
    ForkedClock,
    InvalidTimestamp,
    SourceError,
    Timestamp,
    TimestampRefused,
)
from flocktime.testing import ManualSource
from tests.clock.refusals import refusals
from tests.stamps import MAX_LOGICAL, MAX_PHYSICAL, NOW_US, snapshot, stamp


@pytest.mark.parametrize(
    ("remote_us", "expected_us"),
    [
        (NOW_US, 0),
        (NOW_US + 1, 1),
        (NOW_US - 1, -1),
        (NOW_US + 10**12, 10**12),
        (0, -NOW_US),
        (MAX_PHYSICAL, MAX_PHYSICAL - NOW_US),
    ],
)
def test_offset_of(remote_us: int, expected_us: int, manual_clock: Clock) -> None:
    """``offset_of`` returns the signed offset of a remote timestamp, also of one that the clock would refuse."""
    manual_clock.now()
    before = snapshot(manual_clock)
    for epoch in (0, 9):
        assert manual_clock.offset_of(stamp(remote_us, 5, node=2, epoch=epoch)) == timedelta(microseconds=expected_us)
    assert snapshot(manual_clock) == before
    assert manual_clock.stats().refused_drift == 0


def test_offset_of_uses_the_source(manual_source: ManualSource) -> None:
    """The clock's own timestamps may be ahead of its source."""
    clock = Clock(node=1, source=manual_source, last=stamp(NOW_US + 10**9))
    assert clock.offset_of(stamp(NOW_US)) == timedelta(0)


def test_ahead_by_is_the_lead_over_the_source(manual_clock: Clock, manual_source: ManualSource) -> None:
    """It is zero if the clock is not ahead."""
    assert manual_clock.ahead_by == timedelta(0)
    manual_clock.update(stamp(NOW_US + 300_000, node=2))
    assert manual_clock.ahead_by == timedelta(microseconds=300_000)
    manual_source.advance(299_999)
    assert manual_clock.ahead_by == timedelta(microseconds=1)
    manual_source.advance(2)
    assert manual_clock.ahead_by == timedelta(0)
    manual_source.step_back(1_000_000)
    assert manual_clock.ahead_by == timedelta(microseconds=999_999)


def test_last_is_the_latest(manual_clock: Clock, manual_source: ManualSource) -> None:
    """``last`` is the latest timestamp from any method, and ``None`` before the first."""
    assert manual_clock.last is None
    for issue in (
        manual_clock.now,
        lambda: manual_clock.now_many(5)[-1],
        lambda: manual_clock.update(stamp(NOW_US + 5, node=2)),
        lambda: manual_clock.update_many([stamp(NOW_US + 9, node=2)]),
        lambda: manual_clock.advance_epoch("why", force=True),
        lambda: manual_clock.reset("why"),
    ):
        issued = issue()
        assert manual_clock.last == issued
        manual_source.advance(1)
        assert manual_clock.last == issued


def test_looking_issues_nothing(manual_clock: Clock) -> None:
    """Reading properties and counters does not change the next timestamp."""
    for _ in range(10):
        _ = (manual_clock.last, manual_clock.ahead_by, manual_clock.node, manual_clock.epoch, manual_clock.name)
        manual_clock.stats()
        repr(manual_clock)
        manual_clock.offset_of(stamp(NOW_US))
    assert manual_clock.now() == stamp(NOW_US, 0, node=1)


COUNTED = {
    "carries": lambda c: c.now_many(MAX_LOGICAL + 2),
    "refused_drift": lambda c: c.update(stamp(NOW_US + 10**12, node=2)),
    "refused_epoch": lambda c: c.update(stamp(NOW_US, node=2, epoch=9)),
    "refused_collision": lambda c: c.update(stamp(NOW_US, 9, node=1)),
    "adopted_beyond_limit": lambda c: c.update(stamp(NOW_US + 10**12, node=2), on_drift="adopt"),
    "ignored": lambda c: c.update(stamp(NOW_US + 10**12, node=2), on_drift="ignore"),
    "clamped": lambda c: c.update(stamp(NOW_US + 10**12, node=2), on_drift="clamp"),
    "epochs_adopted": lambda c: c.update(stamp(NOW_US, node=2, epoch=1)),
    "epochs_advanced": lambda c: c.advance_epoch("why", force=True),
    "resets": lambda c: c.reset("why"),
}


@pytest.mark.parametrize("name", COUNTED)
def test_each_counter_counts_its_own(name: str, manual_clock: Clock) -> None:
    """Each event increments its counter and no other."""
    manual_clock.now()
    before = manual_clock.stats().as_dict()
    operation: Any = COUNTED[name]
    try:
        operation(manual_clock)
    except ClockError:
        assert name.startswith("refused_")
    after = manual_clock.stats().as_dict()
    moved = {key for key, value in after.items() if type(value) is int and value != before[key]}
    assert moved == {name}
    assert after[name] == 1


def test_stats_are_plain_and_complete(manual_clock: Clock) -> None:
    """``as_dict`` has every documented value under its name, and no other."""
    stats = manual_clock.stats()
    assert type(stats) is ClockStats
    values = stats.as_dict()
    assert set(values) == set(ClockStats.__annotations__)
    for name, value in values.items():
        assert getattr(stats, name) == value
        assert f"{name}:" in str(ClockStats.__doc__), f"{name} is not documented"
        assert type(value) is {"refused_nodes": tuple, "suspects_itself": bool}.get(name, int) or value is None


def test_stats_are_a_snapshot(manual_clock: Clock) -> None:
    """A snapshot does not change, compares by value, pickles and is not hashable."""
    before, twin = manual_clock.stats(), manual_clock.stats()
    manual_clock.reset("why")
    assert before.resets == 0
    assert before == twin != manual_clock.stats()
    assert before != {}
    assert pickle.loads(pickle.dumps(before)) == before
    with pytest.raises(TypeError):
        hash(before)


def test_repr_of_stats_omits_zeros(manual_clock: Clock) -> None:
    """``repr`` shows the counters that are not zero."""
    assert repr(manual_clock.stats()) == "ClockStats()"
    manual_clock.reset("was wrong")
    shown = repr(manual_clock.stats())
    assert shown.startswith("ClockStats(")
    assert set(shown.removeprefix("ClockStats(").removesuffix(")").split(", ")) == {
        "last_reset='was wrong'",
        "resets=1",
    }


def _raised() -> list[ClockError]:
    """One error of every kind that a clock or a decoder raises."""
    clock = Clock(node=1, source=ManualSource(start_us=NOW_US))
    clock.now()
    found: list[ClockError] = [ForkedClock("forked", node=5), *refusals()]
    calls: list[Any] = [
        lambda: clock.advance_epoch("why"),
        lambda: Timestamp.from_hex("x" * 32),
        lambda: Timestamp(-1),
        lambda: Clock(source=lambda: "now").now(),  # type: ignore[arg-type,return-value]
    ]
    for call in calls:
        with pytest.raises(ClockError) as caught:
            call()
        found.append(caught.value)
    return found


def test_every_error_is_a_clock_error() -> None:
    """``ClockError`` is the base of all, and errors about values are also ``ValueError``."""
    kinds = {type(error) for error in _raised()}
    assert kinds >= {*TimestampRefused.__subclasses__(), InvalidTimestamp, SourceError, ForkedClock}
    assert all(issubclass(kind, ClockError) for kind in kinds)
    assert issubclass(DriftError, ValueError)
    assert issubclass(InvalidTimestamp, ValueError)
    assert not issubclass(SourceError, ValueError)


def test_errors_pickle_with_their_attributes() -> None:
    """An error from another process keeps its message and attributes."""
    for error in _raised():
        again = pickle.loads(pickle.dumps(error))
        assert type(again) is type(error)
        assert str(again) == str(error)
        assert vars(again) == vars(error)


def test_errors_have_no_hidden_cause() -> None:
    """A traceback shows one error, and no internal one before it."""
    for error in _raised():
        assert error.__cause__ is None
        assert error.__context__ is None or error.__suppress_context__
