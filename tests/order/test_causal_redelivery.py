"""``CausalBuffer`` behind a broker that redelivers unacknowledged messages after newer ones."""

from __future__ import annotations

from random import Random

import pytest

from flocktime.order import CausalBuffer, CausalBufferFull, VersionVector, delivery
from tests.order.causal_messages import handle_all, past, take
from tests.reach import sometimes


def test_a_skipped_message_is_delivered_late_and_once(caplog):
    """What the saved rows cover is a duplicate. The others are marked, and one warning names the remedy."""
    buffer = CausalBuffer(max_wait=30, applied=VersionVector({"a#1": 1, "a#2": 2}))
    found = []
    for position in (5, 6, 2, 4, 3, 5, 3, 4):
        buffer.push(position, f"a#{position}", position)
        while each := buffer.pop():
            found.append((each.message, each.late))
            buffer.done(each)
    assert found == [(5, False), (6, False), (4, True), (3, True)]
    assert (buffer.stats().late, buffer.stats().duplicates, buffer.applied) == (2, 4, {"a": 6})
    (warning,) = caplog.messages
    assert "position 4 of 'a' after position 6" in warning
    assert "one cursor" in warning


@pytest.mark.parametrize("lane", ["a", "a#1"])
@pytest.mark.parametrize("is_handled", [False, True])
def test_a_message_cannot_follow_a_later_one_of_its_lane(lane, is_handled):
    """Its saved position would go back. The error comes for each attempt, and the log goes on."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push(5, lane, 5)
    found = handle_all(buffer) if is_handled else []
    for _ in range(2):
        with pytest.raises(ValueError, match=r"position 3 of 'a.*never handled.*after position 5.*one cursor"):
            buffer.push(3, lane, 3)
    buffer.push(6, lane, 6)
    assert found + handle_all(buffer) == [5, 6]


def test_a_forgotten_lane_may_have_passed_the_message():
    """The buffer no longer knows the position of the lane, so it does not risk the lane's order."""
    buffer = CausalBuffer(max_wait=30)
    for position in range(2, 5_000):
        buffer.push(position, f"a#{position}", position)
        handle_all(buffer)
    with pytest.raises(ValueError, match="never handled"):
        buffer.push(1, "a#2", 1)


def test_a_late_message_waits_and_holds_the_mark_back():
    """It follows its own dependencies, and the position of its log does not pass it meanwhile."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push(5, "a#5", 5)
    buffer.push(9, "a#9", 9)
    assert buffer.push(7, "a#7", 7, after=past(b=1)) == "held"
    assert handle_all(buffer) == [5, 9]
    assert buffer.applied == {"a": 6, "a#9": 9}
    buffer.push("b", "b", 1)
    assert handle_all(buffer) == ["b", 7]
    assert buffer.applied == {"a": 9, "b": 1}


def test_a_late_message_without_room_can_come_again():
    """Its refusal neither loses it nor stops the log."""
    buffer = CausalBuffer(max_wait=30, max_items=2)
    buffer.push(5, "a#5", 5, after=past(b=1))
    with pytest.raises(CausalBufferFull):
        buffer.push(3, "a#3", 3, after=past(b=1))
    assert buffer.push(6, "a#6", 6) == "ready"
    assert buffer.push(3, "a#3", 3) == "ready"


def test_real_gaps_and_replays_are_silent(caplog):
    """A compacted log is replayed from its start after a restart, and again after a reconnection."""
    positions = [3, 4, 10, 11, 20, 30]
    buffer = CausalBuffer(max_wait=30, applied=VersionVector({"a": 10, "a#0": 20}))
    found = []
    for position in positions + positions[2:]:
        buffer.push(position, f"a#{position % 2}", position)
        found += handle_all(buffer)
    assert (found, caplog.messages) == ([11, 30], [])


@pytest.mark.parametrize("rows", [{"a": 6}, {"a#1": 6}])
def test_a_gap_before_a_restart_is_reported(rows, caplog):
    """The saved position has passed the message, so the buffer cannot know whether it was handled."""
    buffer = CausalBuffer(max_wait=30, applied=VersionVector(rows))
    buffer.push(7, "a#1", 7)
    assert buffer.push(3, "a#1", 3) == "duplicate"
    assert "cannot tell whether it was ever handled" in caplog.text


@pytest.mark.parametrize("lane", ["a", "a#1"])
def test_a_redelivery_before_any_new_message_is_reported(lane, caplog):
    """Unlike a replay, it does not pass through the saved position."""
    buffer = CausalBuffer(max_wait=30, applied=VersionVector({"a": 6}))
    assert [buffer.push(position, lane, position) for position in (2, 3, 7)] == ["duplicate", "duplicate", "ready"]
    (warning,) = caplog.messages
    assert "position 3 of 'a' after position 6. It counts as a duplicate, but the buffer cannot tell" in warning


def test_gaps_take_bounded_memory(monkeypatch, caplog):
    """The latest gaps are remembered. A message from an older gap is refused, or reported if its lane has passed it."""
    monkeypatch.setattr(delivery, "MAX_GAPS", 10)
    buffer = CausalBuffer(max_wait=30)
    for position in range(2, 202, 2):
        buffer.push(position, "a#0", position)
        handle_all(buffer)
        assert len(buffer._logs["a"]._gaps) <= 40
    assert buffer.push(181, "a#1", 181) == "ready"
    assert take(buffer).late
    with pytest.raises(ValueError, match=r"position 101 of 'a#2' was never handled.*one cursor"):
        buffer.push(101, "a#2", 101)
    assert buffer.push(101, "a#0", 101) == "duplicate"
    assert "cannot tell whether it was ever handled" in caplog.text


def test_any_order_handles_or_refuses_each_message_once(rng: Random):
    """No message vanishes, none is handled twice, and each lane stays in order."""
    for _ in range(200):
        lanes = {position: f"a#{rng.randrange(12)}" for position in rng.sample(range(1, 40), 25)}
        arrivals = sorted(2 * [*lanes], key=lambda position: position + rng.choice([0, 0, 0, 8, 40]))
        buffer, handled, refused = CausalBuffer(max_wait=30), [], set()
        for position in arrivals:
            try:
                buffer.push(position, lanes[position], position)
            except ValueError:
                refused.add(position)
            if rng.random() < 0.3:
                handled += handle_all(buffer)
        handled += handle_all(buffer)
        sometimes(handled, "a message is handled")
        sometimes(refused, "a message is refused")
        assert sorted([*handled, *refused]) == sorted(lanes)
        assert buffer.applied == {"a": max(lanes)}
        for lane in lanes.values():
            positions = [position for position in handled if lanes[position] == lane]
            assert positions == sorted(positions)
