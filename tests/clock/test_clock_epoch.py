"""Epochs: how they spread, what limits them, and ``advance_epoch``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from flocktime import Clock, DriftError, EpochError
from flocktime.testing import ManualSource
from tests.stamps import MAX_EPOCH, NOW_US, snapshot, stamp

MINUTE_US = 60_000_000


@pytest.fixture
def clock(manual_source: ManualSource) -> Clock:
    """A clock that has issued a timestamp, so that the limits for epochs apply."""
    clock = Clock(node=1, source=manual_source)
    clock.now()
    return clock


def test_a_higher_epoch_spreads_with_a_message(clock: Clock) -> None:
    """A message may raise the epoch by one, even if its physical time is earlier."""
    before = clock.last
    result = clock.update(stamp(NOW_US - 10_000_000, 7, node=2, epoch=1))
    assert result == stamp(NOW_US, 0, node=1, epoch=1)
    assert before is not None and before < result
    assert (clock.epoch, clock.stats().epochs_adopted) == (1, 1)


def test_a_higher_epoch_ends_a_wrong_future(manual_source: ManualSource) -> None:
    """A clock that is decades ahead returns to wall time with one message of the next epoch."""
    clock = Clock(node=1, source=manual_source, last=stamp(NOW_US + 10**15, 0))
    assert clock.now().physical_us == NOW_US + 10**15
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=1)) == stamp(NOW_US, 1, node=1, epoch=1)


def test_a_lower_epoch_is_not_merged(clock: Clock) -> None:
    """The answer to a message of a lower epoch is the next timestamp of the current one."""
    clock.update(stamp(NOW_US, 0, node=2, epoch=1))
    before = clock.last
    assert before is not None
    result = clock.update(stamp(NOW_US + 400_000, 9, node=2, epoch=0))
    assert result == stamp(NOW_US, before.logical + 1, node=1, epoch=1)


def test_a_jump_is_refused(clock: Clock) -> None:
    """The epoch may not rise by two, because one message could then use up all epochs."""
    before = snapshot(clock)
    for proposed in (2, 3, MAX_EPOCH):
        remote = stamp(NOW_US, 0, node=2, epoch=proposed)
        with pytest.raises(EpochError) as caught:
            clock.update(remote)
        error = caught.value
        assert (error.remote, error.epoch, error.proposed) == (remote, 0, proposed)
        assert str(error) == (
            f"timestamp from node 000000000002 has epoch {proposed}, but this clock is in epoch 0, and the epoch rises by one "
            f"at a time. If epoch {proposed} is right, pass trusted=True "
            "to Clock.update."
        )
    assert snapshot(clock) == before
    assert clock.stats().refused_epoch == 3


def test_one_step_a_minute(clock: Clock, manual_source: ManualSource) -> None:
    """The second step is refused until a minute of monotonic time has passed. The error says how long to wait."""
    clock.update(stamp(NOW_US, 0, node=2, epoch=1))
    manual_source.advance(MINUTE_US - 100_000)
    remote = stamp(NOW_US, 0, node=2, epoch=2)
    before = snapshot(clock)
    with pytest.raises(EpochError) as caught:
        clock.update(remote)
    assert str(caught.value) == (
        "timestamp from node 000000000002 has epoch 2, but this clock is in epoch 1, and the next step is allowed in 0.1 s. "
        "If the timestamp is right, pass trusted=True to Clock.update."
    )
    assert snapshot(clock) == before
    manual_source.advance(99_999)
    with pytest.raises(EpochError):
        clock.update(remote)
    manual_source.advance(1)
    assert clock.update(remote).epoch == 2


def test_the_minute_is_monotonic(clock: Clock, manual_source: ManualSource) -> None:
    """Setting the wall clock neither shortens nor lengthens the minute."""
    clock.update(stamp(NOW_US, 0, node=2, epoch=1))
    manual_source.set(NOW_US + 10 * MINUTE_US)
    with pytest.raises(EpochError):
        clock.update(stamp(NOW_US, 0, node=2, epoch=2))
    manual_source.advance(MINUTE_US)
    manual_source.set(NOW_US)
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=2)).epoch == 2


def test_a_refusal_does_not_start_the_minute(clock: Clock) -> None:
    """Only a step that was taken starts the minute, not a refused one."""
    refused = [
        stamp(NOW_US, 0, node=2, epoch=9),
        stamp(NOW_US + 500_001, 0, node=2, epoch=1),
        stamp(NOW_US, 0, node=1, epoch=1),
    ]
    for remote in refused:
        with pytest.raises(Exception, match="timestamp|received"):
            clock.update(remote)
    assert clock.update(stamp(NOW_US + 500_001, 0, node=2, epoch=1), on_drift="ignore").epoch == 0
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=1)).epoch == 1


def test_a_refusal_does_not_lengthen_the_minute(clock: Clock, manual_source: ManualSource) -> None:
    """Repeated attempts do not delay the next step."""
    clock.update(stamp(NOW_US, 0, node=2, epoch=1))
    for _ in range(59):
        manual_source.advance(1_000_000)
        with pytest.raises(EpochError):
            clock.update(stamp(NOW_US, 0, node=2, epoch=2))
    manual_source.advance(1_000_000)
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=2)).epoch == 2


def test_the_new_epoch_is_ordinary_meanwhile(clock: Clock) -> None:
    """Messages of the current epoch are merged during the minute."""
    clock.update(stamp(NOW_US, 0, node=2, epoch=1))
    for node in range(3, 50):
        assert clock.update(stamp(NOW_US, 0, node=node, epoch=1)).epoch == 1
    assert clock.stats().epochs_adopted == 1


def test_trusted_messages_may_jump(clock: Clock) -> None:
    """A trusted message may raise the epoch to any value, and does not start the minute."""
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=500), trusted=True).epoch == 500
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=501)).epoch == 501
    with pytest.raises(EpochError):
        clock.update(stamp(NOW_US, 0, node=2, epoch=502))
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=502), trusted=True).epoch == 502
    assert clock.update_many([stamp(NOW_US, 0, node=2, epoch=MAX_EPOCH)], trusted=True).epoch == MAX_EPOCH
    assert clock.stats().epochs_adopted == 4


def test_trust_does_not_lift_the_drift_limit(clock: Clock) -> None:
    """A trusted message beyond the drift limit is refused."""
    with pytest.raises(DriftError):
        clock.update(stamp(NOW_US + 500_001, 0, node=2, epoch=3), trusted=True)


@pytest.mark.parametrize("value", [1, 0, "true", "false", None, [True]])
def test_trust_is_a_bool(value: Any, clock: Clock) -> None:
    """``trusted`` and ``force`` must be a ``bool``, because ``"false"`` is true in Python."""
    before = snapshot(clock)
    calls: list[Callable[[], object]] = [
        lambda: clock.update(stamp(NOW_US), trusted=value),
        lambda: clock.update_many([], trusted=value),
        lambda: clock.advance_epoch("reason", force=value),
    ]
    for call in calls:
        with pytest.raises(TypeError):
            call()
    assert snapshot(clock) == before


def test_a_new_clock_joins_a_later_epoch(manual_source: ManualSource) -> None:
    """A clock without any timestamp skips many epochs, and may take the next step at once."""
    clock = Clock(node=1, source=manual_source)
    assert clock.update(stamp(NOW_US, 5, node=2, epoch=700)) == stamp(NOW_US, 6, node=1, epoch=700)
    with pytest.raises(EpochError):
        clock.update(stamp(NOW_US, 5, node=2, epoch=702))
    assert clock.update(stamp(NOW_US, 5, node=2, epoch=701)).epoch == 701


@pytest.mark.parametrize("epoch", [1_441, MAX_EPOCH])
def test_one_timestamp_cannot_use_up_the_epochs_of_a_new_clock(manual_source: ManualSource, epoch: int) -> None:
    """Without ``trusted=True``, a new clock joins no epoch above 1,440, not even in the steps of a batch."""
    clock = Clock(node=1, source=manual_source)
    highest, beyond = stamp(NOW_US, node=2, epoch=1_440), stamp(NOW_US, node=2, epoch=epoch)
    with pytest.raises(EpochError, match="trusted=True"):
        clock.update(beyond)
    with pytest.raises(EpochError):
        clock.update_many([highest, beyond])
    assert (clock.last, clock.stats().refused_epoch) == (None, 2)
    assert clock.update(highest).epoch == 1_440
    assert clock.update(stamp(NOW_US, node=2, epoch=1_441)).epoch == 1_441
    assert Clock(source=manual_source).update(beyond, trusted=True).epoch == epoch


def test_a_refusal_leaves_a_clock_new(manual_source: ManualSource) -> None:
    """Refusals, properties and empty batches do not end this exception."""
    clock = Clock(node=1, source=manual_source)
    with pytest.raises(DriftError):
        clock.update(stamp(NOW_US + 500_001, node=2))
    clock.offset_of(stamp(NOW_US))
    assert clock.now_many(0) == []
    assert (clock.last, clock.ahead_by.microseconds) == (None, 0)
    assert clock.update(stamp(NOW_US, 5, node=2, epoch=700)).epoch == 700


@pytest.mark.parametrize("begin", ["now", "many", "last", "least", "update", "reset"])
def test_a_clock_is_new_until_its_first_timestamp(begin: str, manual_source: ManualSource) -> None:
    """One issued, loaded or received timestamp ends this exception."""
    loaded = {"last": stamp(NOW_US), "least": stamp(0)}.get(begin)
    clock = Clock(node=1, source=manual_source, last=loaded)
    started: dict[str, Any] = {
        "now": clock.now,
        "many": lambda: clock.now_many(1),
        "update": lambda: clock.update(stamp(NOW_US, node=2)),
        "reset": lambda: clock.reset("test"),
    }
    started.get(begin, lambda: None)()
    with pytest.raises(EpochError):
        clock.update(stamp(NOW_US, 5, node=2, epoch=2))


def test_a_given_epoch_ends_the_exception(manual_source: ManualSource) -> None:
    """A clock that was created with an epoch above 0 follows single steps from its first message on."""
    clock = Clock(node=1, source=manual_source, epoch=5)
    for proposed in (7, 700):
        with pytest.raises(EpochError):
            clock.update(stamp(NOW_US, 5, node=2, epoch=proposed))
    assert clock.update(stamp(NOW_US, 5, node=2, epoch=6)).epoch == 6


def test_the_drift_limit_holds_for_a_new_clock(manual_source: ManualSource) -> None:
    """A new clock refuses timestamps beyond the drift limit."""
    with pytest.raises(DriftError):
        Clock(node=1, source=manual_source).update(stamp(NOW_US + 500_001, node=2, epoch=3))


def test_advance_epoch_returns_to_the_source(manual_source: ManualSource) -> None:
    """The first timestamp of the new epoch has the source's time and is greater than all before."""
    clock = Clock(node=1, source=manual_source, last=stamp(NOW_US + 10**15, 0, node=1))
    before = clock.now()
    after = clock.advance_epoch("back from 2057", force=True)
    assert before < after
    assert (after.epoch, after.physical_us) == (1, NOW_US)
    assert clock.now() > after
    stats = clock.stats()
    assert (stats.epochs_advanced, stats.last_advance, stats.epochs_adopted) == (1, "back from 2057", 0)


def test_advance_epoch_needs_force(clock: Clock) -> None:
    """Without ``force=True`` the call raises, and no counter or reason changes."""
    before = snapshot(clock)
    calls: list[Callable[[], object]] = [
        lambda: clock.advance_epoch("why"),
        lambda: clock.advance_epoch("why", force=False),
    ]
    for call in calls:
        with pytest.raises(EpochError) as caught:
            call()
        assert str(caught.value) == "advancing from epoch 0 to 1 without a quorum needs force=True"
        assert (caught.value.remote, caught.value.epoch, caught.value.proposed) == (None, 0, 1)
    assert snapshot(clock) == before


@pytest.mark.parametrize("force", [True, False])
def test_advance_epoch_stops_at_the_top(force: bool, manual_source: ManualSource) -> None:
    """Epoch 65535 is the last one."""
    clock = Clock(node=1, source=manual_source, epoch=MAX_EPOCH)
    clock.now()
    before = snapshot(clock)
    with pytest.raises(EpochError, match="^epoch 65535 is the last one$"):
        clock.advance_epoch("once more", force=force)
    assert snapshot(clock) == before


def test_advance_epoch_needs_no_minute(clock: Clock) -> None:
    """An operator may advance the epoch at any time, and that does not start the minute."""
    for epoch in range(1, 5):
        assert clock.advance_epoch("again", force=True).epoch == epoch
    assert clock.update(stamp(NOW_US, 0, node=2, epoch=5)).epoch == 5


@pytest.mark.parametrize("reason", [None, 5, b"why"])
def test_a_reason_is_text(reason: Any, clock: Clock) -> None:
    """``advance_epoch`` and ``reset`` need a reason as text."""
    before = snapshot(clock)
    with pytest.raises(TypeError, match="^reason must be a str, not"):
        clock.advance_epoch(reason, force=True)
    with pytest.raises(TypeError, match="^reason must be a str, not"):
        clock.reset(reason)
    with pytest.raises(TypeError):
        clock.reset()  # type: ignore[call-arg]
    assert snapshot(clock) == before


def test_a_reason_has_a_limit(clock: Clock) -> None:
    """The first 200 characters of a reason are kept."""
    clock.advance_epoch("é" * 500, force=True)
    clock.reset("🕒" * 200 + "x")
    stats = clock.stats()
    assert (stats.last_advance, stats.last_reset) == ("é" * 200, "🕒" * 200)
