"""``buffer.progress.advance`` skips positions, such as tombstones, without marking unhandled messages as applied."""

from functools import partial

import pytest

from flocktime._process.deadline import Deadline
from flocktime.order import CausalBuffer, CausalBufferFull, VersionVector
from tests.order.causal_messages import handle_all, past, take

#: The lane of an open message, and the log or lane that is advanced behind it.
SKIPS = [("payments", "payments"), ("payments#17", "payments"), ("payments#17", "payments#17")]


@pytest.mark.parametrize(("lane", "advanced"), SKIPS)
def test_a_held_message_survives_a_skip_and_a_restart(lane, advanced):
    """The saved positions do not cover the held message, so it is no duplicate after the restart."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("paid", lane, 1, after=past(orders=1), now=0)
    buffer.progress.advance(advanced, 2)

    restarted = CausalBuffer(max_wait=30, applied=buffer.applied)
    restarted.push("paid", lane, 1, after=past(orders=1), now=0)
    restarted.push("created", "orders", 1, now=0)
    assert handle_all(restarted) == ["created", "paid"]


@pytest.mark.parametrize(("lane", "advanced"), SKIPS)
def test_a_skip_releases_no_effect_of_a_held_message(lane, advanced):
    """Readers and effects wait for the held message. The skipped position is applied together with that message."""
    buffer = CausalBuffer(max_wait=30)
    payment = VersionVector({lane: 1})
    buffer.push("paid", lane, 1, after=past(orders=1), now=0)
    buffer.push("shipped", "parcels", 1, after=payment, now=0)
    buffer.progress.advance(advanced, 2)
    assert buffer.progress.missing(payment) == payment
    assert handle_all(buffer) == []

    buffer.push("created", "orders", 1, now=0)
    assert handle_all(buffer) == ["created", "paid", "shipped"]
    assert buffer.applied[advanced] == 2


@pytest.mark.parametrize(("lane", "advanced"), SKIPS)
def test_done_wakes_the_reader_of_a_skipped_position(lane, advanced):
    """The reader does not have to wait for the consumer's next ``push`` or ``pop``."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("paid", lane, 1, now=0)
    delivery = take(buffer)
    buffer.progress.advance(advanced, 2)
    woken = []
    buffer.progress._next(partial(woken.append, True), VersionVector({advanced: 2}), Deadline(None))
    assert not woken
    buffer.done(delivery)
    assert woken


def test_a_message_is_not_applied_before_pop():
    """A consumer advances the lane after each record, whether it has pushed or skipped that record."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("paid", "payments#17", 1, now=0)
    buffer.progress.advance("payments#17", 1)
    delivery = take(buffer)
    assert buffer.applied == {}
    buffer.done(delivery)
    assert buffer.applied == {"payments": 1}


def test_a_release_does_not_apply_an_announced_message():
    """A lane is advanced to its held message. That message is still unapplied when its cause is done."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("created", "orders", 1, now=0)
    buffer.push("paid", "payments#17", 1, after=past(orders=1), now=0)
    order = take(buffer)
    buffer.progress.advance("payments#17", 1)
    buffer.done(order)
    assert buffer.applied == {"orders": 1}


@pytest.mark.parametrize(
    ("slow", "advanced"), [("orders#3", "orders"), ("orders#7", "orders"), ("orders#7", "orders#7")]
)
def test_a_skipped_cause_is_not_missing(slow, advanced):
    """The effect waits for the handler of an earlier message, even for longer than ``max_wait``."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("order", slow, 1, now=0)
    order = take(buffer)
    buffer.progress.advance(advanced, 2)
    buffer.push("refund", "payments#7", 1, after=VersionVector({"orders#7": 2}), now=0)
    assert buffer.pop(60) is None
    buffer.done(order)
    assert not take(buffer, 60).missing


def test_a_snapshot_of_a_key_makes_its_messages_duplicates():
    """A handler loads an account as of position 50. No deposit up to that position is booked again."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("reload", "accounts#7", 1, now=0)
    reload = take(buffer)
    buffer.progress.advance("accounts#7", 50)
    for position in (10, 50, 51):
        buffer.push(position, "accounts#7", position, now=0)
    buffer.done(reload)
    assert handle_all(buffer) == [51]


@pytest.mark.parametrize(("lane", "position"), [("orders#7", 2), ("orders#9", 3)], ids=["own delivery", "empty lane"])
def test_a_worker_announces_a_lane(lane, position):
    """Readers see the position at once, although another lane is open and nobody has called ``done``."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("slow", "orders#3", 1, now=0)
    buffer.push("quick", "orders#7", 2, now=0)
    take(buffer)
    take(buffer)
    buffer.progress.advance(lane, position)
    assert not buffer.progress.missing(VersionVector({lane: position}))
    assert buffer.pop(0) is None
    assert not buffer.progress.missing(VersionVector({lane: position}))


def test_a_skip_in_an_empty_log_counts_at_once():
    """Readers see the position without a call of the buffer, and the next ``pop`` returns the message that waited."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("paid", "payments", 1, after=past(orders=1), now=0)
    buffer.progress.advance("orders", 100)
    assert not buffer.progress.missing(past(orders=1))
    assert not take(buffer).missing


def test_a_transaction_marker_is_not_missing():
    """A dependency on a gap is met without ``advance``, once a later message of that log has arrived."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("first", "orders#1", 1, now=0)
    buffer.push("paid", "payments", 1, after=VersionVector({"orders#1": 2}), now=0)
    buffer.push("second", "orders#2", 3, now=0)
    assert sorted(handle_all(buffer)) == ["first", "paid", "second"]
    assert buffer.stats().incomplete == 0


def test_a_rejected_message_is_not_skipped():
    """The rest of its batch cannot overtake it, even if there is room again and the consumer repeats the push."""
    buffer = CausalBuffer(max_wait=30, max_items=2)
    buffer.push(1, "payments", 1, after=past(orders=1), now=0)
    with pytest.raises(CausalBufferFull):
        buffer.push(2, "payments", 2, now=0)
    buffer.push("created", "orders", 1, now=0)
    handle_all(buffer)
    for _ in range(2):
        with pytest.raises(CausalBufferFull, match="must be pushed first"):
            buffer.push(3, "payments", 3, now=0)
    assert buffer.push(2, "payments", 2, now=0) == "ready"


def test_a_rejected_redelivery_needs_no_skip():
    """The broker may give that message to another consumer, so it must not stop its log."""
    buffer = CausalBuffer(max_wait=30, max_items=2)
    buffer.push(5, "payments#5", 5, after=past(orders=1), now=0)
    with pytest.raises(CausalBufferFull):
        buffer.push(3, "payments#3", 3, after=past(orders=1), now=0)
    assert buffer.push(6, "payments#6", 6, now=0) == "ready"
