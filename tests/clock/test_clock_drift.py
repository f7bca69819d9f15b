"""The drift limit, its four policies, and the horizon."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from flocktime import Clock, ClockError, DriftError, Timestamp
from flocktime.testing import ManualSource
from tests.stamps import HORIZON_US, MAX_PHYSICAL, NOW_US, snapshot, stamp

POLICIES = ("reject", "adopt", "ignore", "clamp")
BEYOND = stamp(NOW_US + 500_001, 3, node=2)


def _clock(source: ManualSource, **options: Any) -> Clock:
    return Clock(node=1, source=source, **options)


@pytest.mark.parametrize("policy", POLICIES)
def test_the_limit_is_inclusive(policy: str, manual_source: ManualSource) -> None:
    """A timestamp exactly at the limit is merged under every policy, and no counter changes."""
    clock = _clock(manual_source, on_drift=policy)
    assert clock.update(stamp(NOW_US + 500_000, 4095, node=2)) == stamp(NOW_US + 500_001, 0, node=1)
    stats = clock.stats()
    assert (stats.refused_drift, stats.adopted_beyond_limit, stats.ignored, stats.clamped) == (0, 0, 0, 0)


@pytest.mark.parametrize("limit", [timedelta(0), timedelta(seconds=0.5), None])
def test_the_limit_is_readable(limit: timedelta | None) -> None:
    """``max_drift`` returns what the clock was created with."""
    assert Clock(max_drift=limit).max_drift == limit


def test_reject_raises_with_the_numbers(manual_source: ManualSource) -> None:
    """The error has the timestamp, its node, the offset and the limit."""
    clock = _clock(manual_source)
    before = snapshot(clock)
    with pytest.raises(DriftError) as caught:
        clock.update(BEYOND)
    error = caught.value
    assert (error.remote, error.node) == (BEYOND, 2)
    assert error.offset == timedelta(microseconds=500_001)
    assert error.limit == timedelta(microseconds=500_000)
    assert str(error) == (
        "timestamp from node 000000000002 is 0.500001 s ahead; the drift limit is 0.5 s. Either that host's clock is ahead, "
        "or this clock is behind. This clock has refused only one node within ten minutes. "
        "If it accepts others, check that host first."
    )
    assert isinstance(error, ClockError)
    assert isinstance(error, ValueError)
    assert snapshot(clock) == before
    assert clock.stats().refused_drift == 1


def _advice(clock: Clock, remote: Timestamp) -> str:
    with pytest.raises(DriftError) as caught:
        clock.update(remote)
    return str(caught.value).partition(" This clock ")[2]


def test_a_clock_that_refuses_several_nodes_is_checked_first(manual_clock: Clock, manual_source: ManualSource) -> None:
    """The message sends the operator to the peer's host, and from the third refused node within ten minutes to this one."""
    one, two, three = (stamp(NOW_US + 10**12, node=node) for node in (5, 6, 7))
    that, this = (
        "within ten minutes. If it accepts others, check that host first.",
        "within ten minutes, so check this host first.",
    )
    assert _advice(manual_clock, one) == _advice(manual_clock, one) == f"has refused only one node {that}"
    assert _advice(manual_clock, two) == f"has refused only 2 nodes {that}"
    assert _advice(manual_clock, three) == f"has refused 3 nodes {this}"
    manual_source.advance(600_000_000)
    assert _advice(manual_clock, two) == f"has refused only one node {that}"


def test_a_clock_that_was_set_back_is_checked_first(manual_clock: Clock, manual_source: ManualSource) -> None:
    """The message names a recent jump back of the source if it explains the refusal, and forgets it after the next jump."""
    manual_clock.now()
    manual_source.step_back(3_600_000_000)
    explained, unexplained = stamp(NOW_US, node=5), stamp(NOW_US + 1_000_000, node=5)
    jump = "was set back by 3600 s within ten minutes, so check this host first."
    other = "has refused only one node within ten minutes. If it accepts others, check that host first."
    assert _advice(manual_clock, explained) == jump
    assert _advice(manual_clock, unexplained) == other
    manual_source.advance(599_000_000)
    assert _advice(manual_clock, explained) == jump
    manual_source.advance(1_000_001)
    assert _advice(manual_clock, explained) == other
    manual_source.set(NOW_US)
    manual_clock.now()
    assert _advice(manual_clock, unexplained) == other


def test_adopt_merges_and_counts(manual_source: ManualSource) -> None:
    """``adopt`` merges a timestamp beyond the limit, and the result is greater."""
    clock = _clock(manual_source, on_drift="adopt")
    assert clock.update(BEYOND) == stamp(NOW_US + 500_001, 4, node=1)
    assert clock.stats().adopted_beyond_limit == 1


def test_ignore_ticks_and_counts(manual_source: ManualSource) -> None:
    """``ignore`` does not merge the timestamp, so the result is smaller."""
    clock = _clock(manual_source, on_drift="ignore")
    result = clock.update(BEYOND)
    assert result == stamp(NOW_US, 0, node=1)
    assert result < BEYOND
    assert clock.stats().ignored == 1


def test_clamp_merges_up_to_the_limit_and_counts(manual_source: ManualSource) -> None:
    """``clamp`` moves the clock to the limit, so the result is smaller than the timestamp."""
    clock = _clock(manual_source, on_drift="clamp")
    result = clock.update(BEYOND)
    assert result == stamp(NOW_US + 500_000, 1, node=1)
    assert result < BEYOND
    assert clock.stats().clamped == 1


def test_clamp_never_goes_back(manual_source: ManualSource) -> None:
    """If the clock is beyond the limit already, ``clamp`` only ticks."""
    clock = _clock(manual_source, on_drift="clamp")
    ahead = clock.update(stamp(NOW_US + 600_000, 3, node=2), on_drift="adopt")
    assert clock.update(stamp(NOW_US + 700_000, 0, node=2)) == stamp(NOW_US + 600_000, ahead.logical + 1, node=1)


@pytest.mark.parametrize("own", POLICIES)
@pytest.mark.parametrize("per_call", POLICIES)
def test_a_call_may_have_its_own_policy(own: str, per_call: Any, manual_source: ManualSource) -> None:
    """``on_drift`` of a call replaces the clock's policy for this call; ``None`` keeps it."""
    clock, twin = _clock(manual_source, on_drift=own), _clock(manual_source, on_drift=per_call)

    def outcome(of: Clock, **options: Any) -> Timestamp | type[Exception]:
        try:
            return of.update(BEYOND, **options)
        except DriftError as refusal:
            return type(refusal)

    assert outcome(clock, on_drift=per_call) == outcome(twin)
    assert outcome(_clock(manual_source, on_drift=own), on_drift=None) == outcome(_clock(manual_source, on_drift=own))
    fresh = _clock(manual_source, on_drift=own)
    assert fresh.update_many([stamp(NOW_US, 1, node=2)], on_drift=per_call) == stamp(NOW_US, 2, node=1)


@pytest.mark.parametrize("policy", ["explode", "", "Reject", 1, True, b"adopt"])
def test_an_unknown_policy_is_named(policy: Any, manual_clock: Clock) -> None:
    """An unknown policy is refused before any timestamp is merged."""
    before = snapshot(manual_clock)
    expected = ValueError if isinstance(policy, str) else TypeError
    calls: list[Callable[[], object]] = [
        lambda: manual_clock.update(stamp(1), on_drift=policy),
        lambda: manual_clock.update_many([], on_drift=policy),
    ]
    for call in calls:
        with pytest.raises(expected, match="^on_drift must be"):
            call()
    assert snapshot(manual_clock) == before


def test_no_limit(manual_source: ManualSource) -> None:
    """With ``max_drift=None`` every timestamp up to the horizon is merged, and none counts as beyond the limit."""
    clock = _clock(manual_source, max_drift=None)
    assert clock.update(stamp(HORIZON_US, 0, node=2)) == stamp(HORIZON_US, 1, node=1)
    assert clock.stats().adopted_beyond_limit == 0


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("limit", [0.5, None, timedelta(days=36_500)])
@pytest.mark.parametrize("physical_us", [HORIZON_US + 1, MAX_PHYSICAL])
def test_the_last_day_is_refused_under_every_policy(
    policy: str, limit: float | timedelta | None, physical_us: int, manual_source: ManualSource
) -> None:
    """Timestamps of the last day before the end of the format raise under every policy, so that no carry reaches the
    epoch."""
    clock = _clock(manual_source, max_drift=limit, on_drift=policy)
    clock.now()
    before = snapshot(clock)
    calls: list[Callable[[Timestamp], object]] = [
        lambda ts: clock.update(ts),
        lambda ts: clock.update_many([ts]),
        lambda ts: clock.update(ts, trusted=True),
    ]
    for call in calls:
        with pytest.raises(DriftError) as caught:
            call(stamp(physical_us, 0, node=2))
        assert caught.value.offset == timedelta(microseconds=physical_us - NOW_US)
        assert caught.value.limit is not None
        assert caught.value.limit <= timedelta(microseconds=HORIZON_US - NOW_US)
    assert snapshot(clock) == before


def test_the_last_day_is_refused_in_a_higher_epoch_too(manual_source: ManualSource) -> None:
    """The horizon applies to higher epochs as well. Timestamps of lower epochs are never merged."""
    clock = _clock(manual_source, max_drift=None)
    with pytest.raises(DriftError):
        clock.update(stamp(HORIZON_US + 1, 0, node=2, epoch=1), trusted=True)
    newer = _clock(manual_source, epoch=1)
    assert newer.update(stamp(MAX_PHYSICAL, 0, node=2, epoch=0)) == stamp(NOW_US, 0, node=1, epoch=1)


def test_the_limit_near_the_horizon_ends_at_it() -> None:
    """Close to the horizon the limit is smaller, and the error has the smaller one."""
    clock = _clock(ManualSource(start_us=HORIZON_US - 10))
    assert clock.update(stamp(HORIZON_US, 0, node=2)) == stamp(HORIZON_US, 1, node=1)
    with pytest.raises(DriftError) as caught:
        clock.update(stamp(HORIZON_US + 1, 0, node=2))
    assert caught.value.limit == timedelta(microseconds=10)


def test_the_limit_follows_the_source(manual_clock: Clock, manual_source: ManualSource) -> None:
    """A refused timestamp is accepted as soon as the source is near enough."""
    manual_clock.now()
    remote = stamp(NOW_US + 1_000_000, 0, node=2)
    manual_source.advance(499_999)
    with pytest.raises(DriftError):
        manual_clock.update(remote)
    manual_source.advance(1)
    assert manual_clock.update(remote) == stamp(NOW_US + 1_000_000, 1, node=1)


def test_drift_is_measured_against_the_source(manual_source: ManualSource) -> None:
    """A clock that is ahead of its source compares remote timestamps with the source."""
    clock = _clock(manual_source, last=stamp(NOW_US + 10_000_000, 0, node=1))
    with pytest.raises(DriftError):
        clock.update(stamp(NOW_US + 500_001, 0, node=2))


def test_repeated_refusals_change_nothing(manual_clock: Clock) -> None:
    """After a thousand refusals the clock is unchanged, and all are counted."""
    manual_clock.now()
    before = snapshot(manual_clock)
    for lead in range(500_001, 501_001):
        with pytest.raises(DriftError):
            manual_clock.update(stamp(NOW_US + lead, 0, node=lead))
    assert snapshot(manual_clock) == before
    assert manual_clock.stats().refused_drift == 1_000
