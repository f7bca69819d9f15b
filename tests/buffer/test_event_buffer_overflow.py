"""The overflow policies of a full buffer, for single events and for batches."""

from __future__ import annotations

import weakref
from datetime import timedelta
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferFull
from flocktime.testing import ManualSource
from tests.buffers import adds_up, events, is_ascending, manual_buffer
from tests.stamps import MAX_BATCH, NOW_US, stamp


class Thing:
    """An event that supports weak references."""


# Single events.


def test_reject_returns_the_event() -> None:
    """The error contains the same object and the capacity. Only the counter of rejected events changes."""
    buffer, _ = manual_buffer(2)
    buffer.push_many("ab")
    thing = Thing()
    with pytest.raises(BufferFull, match=r"^the buffer is full: it holds 2 events\. .*raise the capacity") as refusal:
        buffer.push(thing)
    assert refusal.value.event is thing
    assert (refusal.value.events, refusal.value.pushed, refusal.value.capacity) == ([thing], 0, 2)
    with pytest.raises(BufferFull) as refusal:
        buffer.push(None)
    assert (refusal.value.event, refusal.value.events) == (None, [None])
    assert events(buffer.drain()) == ["a", "b"]
    assert (buffer.stats().rejected, buffer.stats().dropped) == (2, 0)
    assert adds_up(buffer)


def test_drop_oldest_makes_room() -> None:
    """The newest events stay in order. Dropped ones are counted and released."""
    buffer = EventBuffer(3, overflow="drop_oldest")
    first = Thing()
    reference = weakref.ref(first)
    buffer.push(first)
    del first
    for number in range(10):
        buffer.push(number)
    assert reference() is None
    pairs = buffer.drain()
    assert events(pairs) == [7, 8, 9]
    assert is_ascending(pairs)
    assert (buffer.stats().dropped, buffer.stats().rejected, buffer.stats().high_water) == (8, 0, 3)
    assert adds_up(buffer)


def test_dropped_events_advance_the_watermark() -> None:
    """The watermark is the timestamp of the last dropped event."""
    buffer, _ = manual_buffer(1, overflow="drop_oldest")
    dropped = buffer.push("a")
    kept = buffer.push("b")
    assert buffer.watermark == dropped
    assert buffer.pop() == (kept, "b")


def test_a_dropped_event_may_push() -> None:
    """The finaliser of a dropped event may push to the buffer. Order and statistics stay correct."""

    class Last:
        def __init__(self, count: int) -> None:
            self.count = count

        def __del__(self) -> None:
            if self.count:
                buffer.push(Last(self.count - 1))

    buffer = EventBuffer(2, overflow="drop_oldest")
    for _ in range(50):
        buffer.push(Last(3))
    while pairs := buffer.drain():  # finalisers push again
        assert is_ascending(pairs)
        del pairs
    assert buffer.stats().pushed == 200
    assert adds_up(buffer)


@pytest.mark.parametrize("timeout", [0, 0.002, timedelta(milliseconds=1)])
def test_block_refuses_after_the_timeout(timeout: Any) -> None:
    """The error contains the event, which counts as rejected."""
    buffer = EventBuffer(1, overflow="block")
    buffer.push("a", timeout=timeout)
    with pytest.raises(BufferFull, match="it holds 1 events") as refusal:
        buffer.push("b", timeout=timeout)
    assert (refusal.value.event, refusal.value.capacity) == ("b", 1)
    assert buffer.stats().rejected == 1
    assert adds_up(buffer)


def test_other_policies_ignore_the_timeout() -> None:
    """``reject`` and ``drop_oldest`` never wait."""
    for overflow in ("reject", "drop_oldest"):
        buffer = EventBuffer(1, overflow=overflow)
        for number in range(3):
            try:
                buffer.push(number, timeout=None)
                buffer.push(number, timeout=1_000)
            except BufferFull:
                assert overflow == "reject"
        assert len(buffer) == 1


# Batches.


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
def test_push_many(overflow: Any) -> None:
    """Accepts any iterable. The timestamps of a call are consecutive."""
    buffer, _ = manual_buffer(6, overflow=overflow)
    assert buffer.push_many([]) == 0
    assert buffer.push_many(iter("abc")) == 3
    assert buffer.push_many({"d": 1, "e": 2}) == 2
    pairs = buffer.drain()
    assert pairs == [(stamp(NOW_US, number, 1), event) for number, event in enumerate("abcde")]
    assert buffer.stats().pushed == 5


def test_reject_returns_the_rest_of_a_batch() -> None:
    """The first events are added, and the error contains the others in order."""
    buffer = EventBuffer(3)
    buffer.push("a")
    with pytest.raises(BufferFull, match="it holds 3 events") as refusal:
        buffer.push_many("bcde")
    assert (refusal.value.pushed, refusal.value.events, refusal.value.event) == (2, ["d", "e"], "d")
    with pytest.raises(BufferFull) as refusal:
        buffer.push_many("fg")
    assert (refusal.value.pushed, refusal.value.events) == (0, ["f", "g"])
    assert events(buffer.drain()) == ["a", "b", "c"]
    assert buffer.stats().rejected == 4
    assert adds_up(buffer)


def test_a_batch_drops_the_oldest() -> None:
    """If the batch is larger than the buffer, its own first events are dropped as well."""
    buffer = EventBuffer(3, overflow="drop_oldest")
    assert buffer.push_many("ab") == 2
    assert buffer.push_many("cd") == 2
    assert buffer.push_many("efghijkl") == 8
    pairs = buffer.drain()
    assert events(pairs) == ["j", "k", "l"]
    assert is_ascending(pairs)
    assert (buffer.stats().dropped, buffer.stats().rejected) == (9, 0)
    assert adds_up(buffer)


def test_block_returns_the_rest_of_a_batch() -> None:
    """After the timeout, the error contains the events for which there was no room."""
    buffer = EventBuffer(3, overflow="block")
    with pytest.raises(BufferFull) as refusal:
        buffer.push_many("abcde", timeout=0.002)
    assert (refusal.value.pushed, refusal.value.events, refusal.value.event) == (3, ["d", "e"], "d")
    assert refusal.value.capacity == 3
    assert buffer.stats().rejected == 2
    assert adds_up(buffer)


def test_a_batch_above_the_limit_of_the_clock() -> None:
    """A batch may be larger than the number of timestamps that the clock issues at once."""
    count = MAX_BATCH + 10
    buffer = EventBuffer(count + 5)
    assert buffer.push_many(range(count)) == count
    pairs = buffer.drain()
    assert events(pairs) == list(range(count))
    assert is_ascending(pairs)


def test_an_iterable_that_fails() -> None:
    """No event is added, because the iterable is read first."""

    def failing() -> Any:
        yield 1
        raise ZeroDivisionError

    buffer = EventBuffer(3)
    with pytest.raises(ZeroDivisionError):
        buffer.push_many(failing())
    with pytest.raises(TypeError):
        buffer.push_many(5)  # type: ignore[arg-type]
    assert buffer.stats().pushed == 0


def test_a_batch_with_timestamps() -> None:
    """Each event needs one timestamp. Otherwise the call raises and adds no event."""
    buffer, _ = manual_buffer(4)
    given = [stamp(5), stamp(3), stamp(4)]
    wrong: list[tuple[Any, type[Exception], str]] = [
        (given[:2], ValueError, "timestamps must have one entry per event, got 2 for 3 events"),
        ([*given, given[0]], ValueError, "timestamps must have one entry per event, got 4 for 3 events"),
        ([given[0], None, given[1]], TypeError, "timestamps must hold Timestamp, not NoneType"),
        ([given[0], given[1], 5], TypeError, "timestamps must hold Timestamp, not int"),
        (5, TypeError, "not iterable"),
    ]
    for timestamps, error, message in wrong:
        with pytest.raises(error, match=message):
            buffer.push_many("abc", timestamps)
    assert buffer.stats().pushed == 0
    assert buffer.push_many("abc", iter(given)) == 3
    with pytest.raises(BufferFull) as refusal:
        buffer.push_many("def", timestamps=given)
    assert (refusal.value.pushed, refusal.value.events) == (1, ["e", "f"])
    assert buffer.drain() == [(stamp(3), "b"), (stamp(4), "c"), (stamp(5), "a"), (stamp(5), "d")]
    assert buffer.stats().rejected == 2
    assert adds_up(buffer)


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
@pytest.mark.parametrize("capacity", [1, 3, 8])
def test_wrapping_around(overflow: Any, capacity: int) -> None:
    """No event is lost, duplicated or out of order when memory is reused, also if batches do not divide the capacity."""
    buffer = EventBuffer(capacity, overflow=overflow, clock=Clock(source=ManualSource(start_us=NOW_US)))
    last, taken, pushed = Timestamp.MIN, [], 0
    for turn in range(200):
        count = min(turn % 4, capacity - len(buffer))
        pushed += buffer.push_many(range(pushed, pushed + count))
        for timestamp, event in buffer.drain(turn % 3):
            assert timestamp > last
            last = timestamp
            taken.append(event)
            assert buffer.watermark is not None
    taken += events(buffer.drain())
    assert taken == list(range(pushed))
    assert adds_up(buffer)
