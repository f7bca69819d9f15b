"""How a restarted service reaches the epoch of the others, and what a stranger can do meanwhile."""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path

import pytest

from flocktime import Clock, EpochError, Flock, Timestamp
from flocktime.integrations.headers import extract, inject
from flocktime.integrations.logging import TimestampHandler
from flocktime.testing import ManualSource
from tests.flock.flocks import ROUND_S
from tests.stamps import MAX_EPOCH, NOW_US, stamp
from tests.waiting import until

MINUTE_US = 60_000_000
DAY_US = 86_400_000_000


def log(clock: Clock) -> None:
    """Write a log line with a timestamp of this clock."""
    TimestampHandler(clock, []).handle(logging.makeLogRecord({"msg": "Started server process"}))


ON_THE_SIDE: dict[str, Callable[[Clock], object]] = {
    "a log line": log,
    "a request": lambda clock: inject(clock, {}),
    "a probe": lambda clock: extract(clock, {}),
    "a malformed header": lambda clock: extract(clock, {"flocktime": "noon"}),
    "a refused header": lambda clock: extract(clock, {"flocktime": stamp(NOW_US + DAY_US, node=3).to_hex()}),
}
GUARDS: dict[str, Callable[[Clock], object]] = {
    "now": Clock.now,
    "now_many": lambda clock: clock.now_many(3),
    "update": lambda clock: clock.update(stamp(NOW_US, node=3)),
    "update_many": lambda clock: clock.update_many([]),
    "an adopted header": lambda clock: extract(clock, {"flocktime": stamp(NOW_US, node=3).to_hex()}),
    "reset": lambda clock: clock.reset("restored"),
}


def request(clock: Clock, source: ManualSource, epoch: int, age_us: int = 0) -> str:
    """The outcome of a plain header from a sender in this epoch."""
    sent = stamp(source() // 1000 - age_us, node=2, epoch=epoch)
    return extract(clock, {"flocktime": sent.to_hex()}).outcome


def running(source: ManualSource, for_us: int) -> Clock:
    """A clock that has only written a log line since its start."""
    clock = Clock(source=source)
    log(clock)
    source.advance(for_us)
    return clock


@pytest.mark.parametrize("epoch", [2, 15])
@pytest.mark.parametrize("use", ON_THE_SIDE)
def test_a_restarted_service_joins_at_once(use: str, epoch: int, manual_source: ManualSource) -> None:
    """After timestamps that the library has issued by itself, a request in the first minute is adopted."""
    clock = Clock(source=manual_source)
    for _ in range(3):
        ON_THE_SIDE[use](clock)
    manual_source.advance(MINUTE_US - 1)
    assert request(clock, manual_source, epoch) == "adopted"
    assert clock.epoch == epoch


@pytest.mark.parametrize("lines_after", [0, 2])
@pytest.mark.parametrize("lines_before", [0, 1, 2])
@pytest.mark.parametrize("guard", GUARDS)
def test_a_call_of_the_program_ends_joining(
    guard: str, lines_before: int, lines_after: int, manual_source: ManualSource
) -> None:
    """A log line alone accepts a jump to epoch 2. With ``now()`` or another call, before or after it, the jump is refused."""
    jump = stamp(NOW_US, node=2, epoch=2)
    assert running(manual_source, 0).update(jump).epoch == 2

    clock = Clock(source=manual_source)
    for _ in range(lines_before):
        log(clock)
    GUARDS[guard](clock)
    for _ in range(lines_after):
        log(clock)
    with pytest.raises(EpochError):
        clock.update(jump)
    assert clock.epoch == 0


@pytest.mark.parametrize(("age_us", "epoch"), [(0, 16), (0, MAX_EPOCH), (MINUTE_US, 2), (3 * DAY_US, MAX_EPOCH)])
def test_joining_has_limits(age_us: int, epoch: int, manual_source: ManualSource) -> None:
    """Several steps at once are refused above epoch 15, and after the first minute."""
    clock = running(manual_source, age_us)
    with pytest.raises(EpochError, match=f"If epoch {epoch} is right, pass trusted=True"):
        clock.update(stamp(NOW_US, node=2, epoch=epoch))
    assert clock.epoch == 0


@pytest.mark.parametrize("first", [1, 2, 15])
def test_a_stranger_reaches_epoch_16_no_sooner(first: int, manual_source: ManualSource) -> None:
    """Steps in advance cost a minute each, so epoch 16 takes 15 minutes whichever step comes first."""
    clock = running(manual_source, 0)
    assert request(clock, manual_source, first) == "adopted"
    for _ in range(15 * 6):
        request(clock, manual_source, clock.epoch + 2)
        request(clock, manual_source, clock.epoch + 1)
        assert clock.epoch < 16
        manual_source.advance(MINUTE_US // 6)
    assert request(clock, manual_source, 16) == "adopted"


@pytest.mark.parametrize(("age_us", "epoch"), [(MINUTE_US, 2), (3 * DAY_US, 5), (0, 40), (0, 1_440)])
def test_a_late_service_catches_up(age_us: int, epoch: int, manual_source: ManualSource) -> None:
    """A service that cannot join at once takes one step a minute, and counts each refused request once."""
    clock = running(manual_source, age_us)
    for reached in range(1, epoch):
        for _ in range(2):
            assert request(clock, manual_source, epoch) == "refused"
            assert clock.epoch == reached
        manual_source.advance(MINUTE_US)
    assert request(clock, manual_source, epoch) == "adopted"
    assert clock.stats().refused_epoch == 2 * (epoch - 1)


@pytest.mark.parametrize(("epoch", "age_us"), [(1_441, 0), (MAX_EPOCH, 0), (5, DAY_US + 1), (5, -MINUTE_US)])
def test_an_implausible_header_moves_nothing(epoch: int, age_us: int, manual_source: ManualSource) -> None:
    """A huge epoch, an old time or a time beyond the drift limit starts no catching up."""
    clock = running(manual_source, 3 * DAY_US)
    assert request(clock, manual_source, epoch, age_us) == "refused"
    assert clock.epoch == 0


def test_a_given_timestamp_rules_out_steps_in_advance(manual_source: ManualSource) -> None:
    """With ``last=``, a clock follows single steps in its first minute too."""
    clock = Clock(source=manual_source, last=Timestamp(0))
    log(clock)
    assert request(clock, manual_source, 15) == "refused"
    assert clock.epoch == 1


def test_a_deployment_can_start_above_its_stored_rows(manual_source: ManualSource) -> None:
    """With ``epoch=`` or ``last=``, the first timestamp is greater than a stored one, without any message."""
    stored = stamp(NOW_US - 1, node=2, epoch=40)
    assert Clock(source=manual_source, epoch=40).now() > stored
    assert Clock(source=manual_source, last=stored).now() > stored


def test_a_new_host_page_joins(tmp_path: Path, manual_source: ManualSource) -> None:
    """A new page joins like a new clock, and the wait for the next step binds all its processes."""
    first = Clock.open(tmp_path / "page", source=manual_source)
    log(first)
    second = Clock.open(tmp_path / "page", source=manual_source)
    assert request(first, manual_source, 3) == "adopted"
    manual_source.advance(3 * MINUTE_US - 1)
    assert request(second, manual_source, 4) == "refused"
    manual_source.advance(1)
    assert request(second, manual_source, 4) == "adopted"


def test_now_in_any_process_guards_a_page(tmp_path: Path, manual_source: ManualSource) -> None:
    """The processes of a page share one state, so ``now()`` in one process ends joining in all of them."""
    first, second = (Clock.open(tmp_path / "page", source=manual_source) for _ in range(2))
    log(first)
    second.now()
    log(first)
    assert request(first, manual_source, 3) == "refused"


def test_a_new_process_does_not_make_a_page_new(tmp_path: Path, manual_source: ManualSource) -> None:
    """A page that is in use follows single steps in every process, and an operator can give it any epoch."""
    first = Clock.open(tmp_path / "page", source=manual_source)
    first.now()
    second = Clock.open(tmp_path / "page", source=manual_source)
    log(second)
    assert request(second, manual_source, 3) == "refused"
    assert first.epoch == 1
    second.update(Timestamp(0, epoch=40), trusted=True)
    assert first.now().epoch == 40


@pytest.mark.parametrize(("epoch", "reached"), [(3, 3), (40, 1)])
def test_a_flock_without_a_key_follows(epoch: int, reached: int) -> None:
    """Unsigned packets let a restarted member join at once, or begin to catch up."""
    with Flock("127.0.0.1:0", epoch=epoch, round=ROUND_S) as old, Flock("127.0.0.1:0", round=ROUND_S) as restarted:
        log(restarted.clock)
        restarted.set_peers([str(old.address)])
        until(lambda: restarted.clock.epoch == reached)
