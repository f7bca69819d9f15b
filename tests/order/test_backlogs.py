"""``CausalBuffer`` waits through a backlog, but not for a position that its log cannot reach in time."""

from __future__ import annotations

import gc
import weakref
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta

import pytest

from flocktime.order import CausalBuffer, CausalBufferFull, Delivery, VersionVector

HOUR = 3600


def handle_all(buffer: CausalBuffer, now: float) -> list[Delivery]:
    """Handle what is ready, and return the payments among it."""
    payments = []
    while delivery := buffer.pop(now):
        buffer.done(delivery)
        if delivery.message == "payment":
            payments.append(delivery)
    return payments


def payment_after(needed: int, position_at: Callable[[int], int], *, lane: str = "", **options) -> tuple[int, bool]:
    """When a payment that needs an order is delivered, and whether that order is missing.

    ``position_at`` returns the position of the orders for each second. The consumer calls ``pop`` only after an order.
    """
    buffer, latest = CausalBuffer(max_wait=30, **options), 0
    buffer.push("payment", "payments", 1, after=VersionVector({f"orders{lane}": needed}), now=0)
    for now in range(1, 2 * HOUR):
        if (position := min(position_at(now), needed)) > latest:
            latest = position
            buffer.push("order", f"orders{lane}", position, now=now)
            if payments := handle_all(buffer, now):
                return now, bool(payments[0].missing)
    raise AssertionError("the payment was never delivered")


@pytest.mark.parametrize("lane", ["", "#7"])
@pytest.mark.parametrize(("every", "start"), [(1, 0), (10, 0), (29, 0), (10, 900_000), (29, 900_000)])
def test_a_position_out_of_reach_is_given_up(every: int, start: int, lane: str) -> None:
    """The wait ends within three times ``max_wait``. The position at which the consumer starts to read is no progress."""
    waited, is_missing = payment_after(1_000_000, lambda now: start + now // every, lane=lane)
    assert is_missing
    assert 30 <= waited < 90 + every


@pytest.mark.parametrize("lane", ["", "#7"])
@pytest.mark.parametrize(("pace", "start"), [(1, 900_000), (20, 0), (20, 900_000)])
def test_a_nearer_position_is_given_up_on_schedule(pace: int, start: int, lane: str) -> None:
    """At first, such a log looks like a backlog that is warming up. The wait ends when an even acceleration would overtake it."""
    waited, is_missing = payment_after(1_000_000, lambda now: start + now * pace, lane=lane)
    assert is_missing
    assert waited == pytest.approx(HOUR**2 * pace / (1_000_000 - start), abs=3)


def test_rare_messages_are_no_outage() -> None:
    """Only the latest standstill is left out of the pace, so standstills do not add up to an hour."""
    assert payment_after(1_000_000, lambda now: now // 40) == (120, True)


@pytest.mark.parametrize(
    "position_at",
    [
        pytest.param(lambda now: 300 * now, id="almost an hour"),
        pytest.param(lambda now: 50_000 * (now // 25), id="batches"),
        pytest.param(lambda now: max(now, 5_000 * (now - 50)), id="slow start"),
        pytest.param(lambda now: 10_000 * min(now, 30) + now + 10_000 * max(0, now - 600), id="slow phase"),
        pytest.param(lambda now: 1_000 * min(now, 2) + 1_000 * max(0, now - 600), id="outage of the consumer"),
        pytest.param(lambda now: 990_000 + 5 * now, id="far from the beginning"),
    ],
)
def test_a_backlog_keeps_the_order(position_at: Callable[[int], int]) -> None:
    """The payment follows its order, although the pace is uneven or only just enough."""
    waited, is_missing = payment_after(1_000_000, position_at)
    assert waited > 90
    assert not is_missing


def test_no_wait_exceeds_the_deadline() -> None:
    """A log that starts late, and slows down shortly before the position, gets 120 times ``max_wait`` in total."""
    early = {**dict.fromkeys(range(40), 0), 40: 1}
    assert payment_after(1_000_000, lambda now: early.get(now, 995_000 + now)) == (HOUR, True)


def test_a_paused_log_may_be_far_behind() -> None:
    """The time in which the orders wait for a backlog of customers does not count against their pace."""
    buffer = CausalBuffer(max_wait=30, max_items=4)
    buffer.push("payment", "payments", 1, after=VersionVector({"orders": 10_000}), now=0)
    with suppress(CausalBufferFull):
        for position in (1, 2, 3):
            buffer.push("order", "orders", position, after=VersionVector({"customers": 60}), now=0)
    for position in range(1, 61):
        buffer.push("customer", "customers", position, now=10 * position)
        assert handle_all(buffer, 10 * position) == []
    for now, position in enumerate([3, *range(100, 10_000, 100)], 601):
        buffer.push("order", "orders", position, now=now)
        assert handle_all(buffer, now) == []


def test_a_log_that_is_paused_by_the_false_dependency_is_idle() -> None:
    """The orders wait for the blocked payment until the buffer is full, so only giving up makes room."""
    buffer = CausalBuffer(max_wait=30, max_items=4)
    buffer.push("payment", "payments", 1, after=VersionVector({"orders": 1_000_000}), now=0)
    with suppress(CausalBufferFull):
        for position in (1, 2, 3):
            buffer.push("order", "orders", position, after=VersionVector({"payments": 1}), now=0)
    assert handle_all(buffer, 0) == []
    (payment,) = handle_all(buffer, 30)
    assert payment.missing == {"orders": 1_000_000}


def test_the_first_extended_wait_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    """One warning names the blocked lane and the awaited position. A wait within ``max_wait`` logs nothing."""
    assert payment_after(20, lambda now: now) == (20, False)
    assert caplog.messages == []
    assert payment_after(200, lambda now: now) == (200, False)
    (warning,) = caplog.messages
    assert "'payments' for longer than max_wait (30 s), because it needs position 200 of 'orders'" in warning
    assert "max_backlog_wait" in warning


@pytest.mark.parametrize(
    ("distance", "position_at"),
    [
        (5_000, lambda now: now + 499 * max(0, now - 70)),
        (100_000, lambda now: 10 * now + 990 * max(0, now - 90)),
        (10_000, lambda now: now // 5 + 5_000 * (now // 120)),
        (54_000, lambda now: 500 * (now // 25)),
    ],
    ids=["warming up", "warming up at a higher rate", "rare bursts", "batches for 45 minutes"],
)
def test_an_uneven_backlog_still_waits(distance: int, position_at: Callable[[int], int]) -> None:
    """The pace of the first minute does not show when a backlog ends."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("effect", "b", 1, after=VersionVector({"a": distance}), now=0)
    delivered = []
    for now in range(1, 3_600):
        if position_at(now) > position_at(now - 1):
            buffer.push("cause", "a", position_at(now), now=now)
        while delivery := buffer.pop(now=now):
            if delivery.message == "effect":
                delivered.append((position_at(now) >= distance, bool(delivery.missing)))
            buffer.done(delivery)
    assert delivered == [(True, False)]


@pytest.mark.parametrize("lane", ["", "#7"])
def test_positions_that_are_times_show_no_pace(lane: str) -> None:
    """In a Redis stream, a dense import is followed by an order that is eight hours younger."""
    midnight = 1_790_000_000_000 << 20
    morning = midnight + (8 * HOUR * 1000 << 20)
    assert payment_after(morning, lambda now: midnight + now if now < 200 else morning, lane=lane) == (200, False)
    assert payment_after(morning, lambda now: midnight + now, lane=lane) == (HOUR, True)
    assert payment_after(morning, lambda now: now, lane=lane)[0] < 90  # only the log's own positions decide


@pytest.mark.parametrize("lane", ["", "#7"])
@pytest.mark.parametrize("limit", [30, 45, 600, 5_000])
def test_max_backlog_wait_replaces_the_estimate(limit: int, lane: str) -> None:
    """A message waits for a very slow log until the limit, and no longer."""
    options = {"lane": lane, "max_backlog_wait": timedelta(seconds=limit)}
    assert payment_after(10**9, lambda now: now, **options) == (limit, True)
    assert payment_after(10**9, lambda now: now if now < limit - 1 else 10**9, **options) == (limit - 1, False)


def test_max_backlog_wait_does_not_apply_to_an_idle_log(caplog: pytest.LogCaptureFixture) -> None:
    """The wait ends ``max_wait`` after the log's last message."""
    buffer = CausalBuffer(max_wait=30, max_backlog_wait=600)
    buffer.push("payment", "payments", 1, after=VersionVector({"orders": 9}), now=0)
    buffer.push("order", "orders", 1, now=20)
    assert handle_all(buffer, 20) == handle_all(buffer, 49) == []
    assert "up to 600 s" in caplog.text
    assert handle_all(buffer, 50)[0].missing == {"orders": 9}


@pytest.mark.parametrize(
    ("limit", "error"), [(29, ValueError), (-1, ValueError), (float("nan"), ValueError), ("60", TypeError)]
)
def test_an_invalid_max_backlog_wait_is_rejected(limit: object, error: type[Exception]) -> None:
    """The limit is a duration that includes ``max_wait``."""
    with pytest.raises(error, match="max_backlog_wait must"):
        CausalBuffer(max_wait=30, max_backlog_wait=limit)


@pytest.mark.parametrize("log", ["orders", "orders#7"])
def test_a_kept_delivery_retains_no_later_messages(log: str) -> None:
    """A delivery in a dead-letter list does not keep the rest of its backlog in memory."""

    class Message:
        pass

    buffer, alive = CausalBuffer(max_wait=30), weakref.WeakSet()
    for position in range(1, 10):
        alive.add(message := Message())
        buffer.push(message, log, position)
    del message
    buffer.done(kept := buffer.pop())
    handle_all(buffer, 0)
    gc.collect()
    assert set(alive) == {kept.message}
