"""``CausalBuffer`` refuses a message whose position belongs to another lane, instead of discarding it as a duplicate."""

from collections import Counter

import pytest

from flocktime.order import CausalBuffer, VersionVector, delivery
from tests.order.causal_messages import handle_all, past, take
from tests.reach import sometimes


@pytest.fixture(params=["recorded", "not recorded"])
def _owners(request, monkeypatch):
    """Also run a test as if it began after the log's first messages, whose lanes are recorded."""
    if request.param == "not recorded":
        monkeypatch.setattr(delivery, "MAX_OWNERS", 0)


def refuse(buffer, lane, position):
    before = (buffer.stats(), buffer.applied)
    with pytest.raises(ValueError, match=rf"position {position} of '{lane}' was already pushed.*make each key a log"):
        buffer.push("new", lane, position, now=0)
    assert (buffer.stats(), buffer.applied) == before


@pytest.mark.usefixtures("_owners")
@pytest.mark.parametrize("state", ["held", "ready", "being handled", "done", "announced"])
def test_a_second_key_is_refused(state):
    """The state of the first key's message does not matter, and its redelivery is still a duplicate."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("created", "orders#17", 1, after=past(lost=1) if state == "held" else past(), now=0)
    if state == "being handled":
        take(buffer)
    elif state == "done":
        handle_all(buffer)
    elif state == "announced":
        buffer.progress.advance("orders", 1)
    refuse(buffer, "orders#18", 1)
    refuse(buffer, "orders#18", 1)
    assert buffer.push("created", "orders#17", 1) == "duplicate"


def test_a_lane_has_not_had_every_position_before_its_latest():
    """A refused message is refused again after its lane has overtaken the other lane."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("created", "orders#17", 1)
    buffer.push("paid", "orders#18", 2)
    refuse(buffer, "orders#18", 1)


@pytest.mark.usefixtures("_owners")
def test_no_interleaving_of_keys_loses_a_message(rng):
    """Each new message is delivered or refused, and each accepted message is a duplicate afterwards."""
    for _ in range(200):
        numbers = Counter({f"orders#{key}": rng.choice([0, 0, 5]) for key in range(4)})
        buffer, accepted, handled = CausalBuffer(max_wait=30), [], []
        for lane in rng.choices([*numbers], k=20):
            numbers[lane] += 1
            message = (lane, numbers[lane])
            try:
                buffer.push(message, *message)
                accepted.append(message)
            except ValueError:
                pass
            if rng.random() < 0.3:
                handled += handle_all(buffer)
            assert buffer.push("again", *rng.choice(accepted)) == "duplicate"
        sometimes(len(accepted) < 20, "a message is refused")
        assert sorted(handled + handle_all(buffer)) == sorted(accepted)


def test_a_new_key_is_refused_after_lanes_were_forgotten():
    """Memory stays bounded, and every redelivery is still a duplicate."""
    buffer = CausalBuffer(max_wait=30)
    for position in range(1, 5_000):
        buffer.push(position, f"orders#{position}", position)
        handle_all(buffer)
    assert "orders#1" not in buffer._positions
    refuse(buffer, "orders#new", 1)
    refuse(buffer, "orders#4999", 2)
    buffer.progress.advance("orders#500", 3)
    assert {buffer.push("again", f"orders#{position}", position) for position in range(1, 5_000)} == {"duplicate"}
    assert len(buffer._logs["orders"].owners) == delivery.MAX_OWNERS


@pytest.mark.usefixtures("_owners")
def test_a_new_key_is_refused_after_a_restart_from_lanes():
    """The saved messages of all keys are duplicates."""
    buffer = CausalBuffer(max_wait=30, applied=VersionVector({"orders#17": 2, "orders#18": 1}))
    for lane, position in [("orders#17", 1), ("orders#17", 2), ("orders#18", 1)]:
        assert buffer.push("again", lane, position) == "duplicate"
    refuse(buffer, "orders#18", 2)
    refuse(buffer, "orders#19", 1)


def test_two_keys_cannot_replay_one_position():
    """A saved low-water mark names no lanes, so the first lane is believed. A long replay takes bounded memory."""
    buffer = CausalBuffer(max_wait=30, applied=past(orders=1_000))
    assert {buffer.push("again", "orders#17", position) for position in range(1, 1_001)} == {"duplicate"}
    refuse(buffer, "orders#18", 1)
    assert buffer.push("new", "orders#17", 1_001) == "ready"
    refuse(buffer, "orders#18", 1_001)
    assert len(buffer._logs["orders"].owners) <= 3 * delivery.MAX_OWNERS


@pytest.mark.usefixtures("_owners")
@pytest.mark.parametrize("is_done", [False, True])
@pytest.mark.parametrize(
    ("advanced", "lane", "position"),
    [
        ("orders", "orders#18", 2),
        ("orders#17", "orders#17", 2),
        ("orders#18", "orders#18", 2),
        ("orders#18", "orders#18", 1),
    ],
)
def test_a_skipped_position_is_a_duplicate(advanced, lane, position, is_done):
    """The lane never had the position, but the program has declared that it does not need the message."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("created", "orders#17", 1)
    if is_done:
        handle_all(buffer)
    buffer.progress.advance(advanced, 3)
    assert [buffer.push("skipped", lane, position) for _ in range(2)] == ["duplicate"] * 2


def test_a_skip_does_not_hide_a_second_key():
    """The skip covers positions 2 and 3, but position 1 was a message."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("created", "orders#17", 1)
    buffer.progress.advance("orders", 3)
    refuse(buffer, "orders#18", 1)
