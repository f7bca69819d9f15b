"""Events with given timestamps: order in a batch, the watermark with ``max_delay``, and late events."""

from __future__ import annotations

from datetime import timedelta
from itertools import permutations
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferFull, ClockWentBack, LateEvent, MixedTimestamps
from tests.buffers import adds_up, events, manual_buffer
from tests.stamps import MAX_NODE, NOW_US, stamp

DELAY_US = 1_000
DELAY_S = 0.001


def test_a_given_timestamp_is_kept() -> None:
    """``push`` and ``pop`` return the given timestamp, of any node and epoch."""
    buffer = EventBuffer(3)
    for given in (stamp(5, 3, node=77, epoch=2), Timestamp.MIN, Timestamp.MAX):
        assert buffer.push("x", given) is given
        assert buffer.pop() == (given, "x")


@pytest.mark.parametrize("wrong", [5, "now", 1.5, b"", stamp(1).to_bytes(), Timestamp])
def test_an_invalid_timestamp(wrong: Any) -> None:
    """The push raises. The buffer can still issue timestamps itself."""
    buffer = EventBuffer(1)
    with pytest.raises(TypeError, match=f"timestamp must be a Timestamp, not {type(wrong).__name__}"):
        buffer.push("x", wrong)
    assert buffer.stats().pushed == 0
    buffer.push("y")


def test_drain_sorts_by_timestamp() -> None:
    """``drain`` sorts its events by timestamp, equal ones in push order. ``pop`` returns events in push order."""
    for order in permutations([1, 2, 3, 4]):
        buffer = EventBuffer(10)
        for number in order:
            buffer.push(number, stamp(number))
            buffer.push(-number, stamp(number))
        assert events(buffer.drain()) == [1, -1, 2, -2, 3, -3, 4, -4]
        buffer.push_many(order, [stamp(number) for number in order])
        assert events([buffer.pop() for _ in order]) == list(order)


def test_there_is_no_watermark_without_a_delay() -> None:
    """Without ``max_delay`` the watermark is ``None`` until the buffer is closed and empty."""
    buffer, _ = manual_buffer()
    buffer.push("x", stamp(1))
    assert buffer.watermark is None
    buffer.pop()
    assert buffer.watermark is None
    buffer.close()
    assert buffer.watermark == Timestamp.MAX


def test_mixed_timestamps_are_refused() -> None:
    """After the buffer has issued a timestamp or a watermark, given timestamps could break the order and are refused."""
    stamping, shown = EventBuffer(3), EventBuffer(3)
    stamping.push("a")
    assert shown.watermark is not None
    for buffer in (stamping, shown):
        far = stamp(NOW_US * 2)
        with pytest.raises(
            MixedTimestamps, match=r"issues the timestamps itself.* create the buffer with max_delay="
        ) as refusal:
            buffer.push("x", far)
        assert refusal.value.events == ["x"]
        assert isinstance(refusal.value, ValueError)
        with pytest.raises(MixedTimestamps) as refusal:
            buffer.push_many("yz", [far, far])
        assert (refusal.value.events, refusal.value.pushed) == (["y", "z"], 0)
        assert buffer.stats().rejected == 3
        assert adds_up(buffer)


def test_issued_timestamps_among_given_ones() -> None:
    """A buffer with given timestamps may also issue some. A batch has all events in order."""
    buffer, source = manual_buffer(5)
    buffer.push("later", stamp(NOW_US + 10))
    own = buffer.push("now")
    source.advance(20)
    buffer.push_many(["even later"])
    assert own == stamp(NOW_US, node=1)
    assert events(buffer.drain()) == ["now", "later", "even later"]


def test_a_push_that_loses_a_race_keeps_the_batch_in_order() -> None:
    """The clock's source pushes an event whose timestamp lies between those of the outer push's two attempts."""
    between, readings = stamp(NOW_US + 5), 0

    def source() -> int:
        nonlocal readings
        readings += 1
        if readings > 1:
            return (NOW_US + 10) * 1000
        buffer.push("inner", between)
        return NOW_US * 1000

    buffer = EventBuffer(5, clock=Clock(source=source), max_delay=DELAY_S)
    returned = buffer.push("outer")
    assert buffer.drain() == sorted([(between, "inner"), (returned, "outer")])


def test_the_watermark_trails_the_clock() -> None:
    """An event may be late by ``max_delay``. One that is a microsecond later is refused."""
    buffer, source = manual_buffer(max_delay=DELAY_S)
    shown = buffer.watermark
    assert shown is not None
    assert shown < stamp(NOW_US - DELAY_US)
    assert shown > stamp(NOW_US - DELAY_US - 1)
    just, late = stamp(NOW_US - DELAY_US), stamp(NOW_US - DELAY_US - 1)
    buffer.push("just in time", just)
    with pytest.raises(LateEvent, match=r"is late by 0\.00000[01] s: the watermark is ") as refusal:
        buffer.push("late", late)
    assert (refusal.value.timestamp, refusal.value.watermark, refusal.value.event) == (late, shown, "late")
    assert isinstance(refusal.value, ValueError)
    assert buffer.drain() == [(just, "just in time")]
    source.advance(500)
    assert buffer.watermark == stamp(NOW_US - DELAY_US + 499, 4095, MAX_NODE)
    assert adds_up(buffer)


def test_no_event_is_late_before_the_first_watermark() -> None:
    """Late events are refused only after the watermark was read."""
    buffer, source = manual_buffer(max_delay=timedelta(milliseconds=1))
    buffer.push("old", stamp(1))
    source.advance(10**9)
    buffer.push("older", stamp(0))
    assert events(buffer.drain()) == ["older", "old"]


def test_the_watermark_waits_for_events_in_the_buffer() -> None:
    """Events in the buffer may be below the new bound, so the watermark advances only after they are taken out."""
    buffer, source = manual_buffer(max_delay=DELAY_S)
    first = buffer.watermark
    inside = stamp(NOW_US - 500)
    buffer.push("inside", inside)
    source.advance(10_000)
    assert buffer.watermark == first
    with pytest.raises(LateEvent):  # the new bound already applies to pushes
        buffer.push("late", inside)
    buffer.push("in time", stamp(NOW_US + 10_000))
    assert buffer.watermark == first
    assert buffer.pop() == (inside, "inside")
    shown = buffer.watermark
    assert shown is not None
    assert stamp(NOW_US + 9_000) > shown > inside
    assert buffer.pop()[1] == "in time"


def test_a_late_event_drops_nothing() -> None:
    """It is refused before the buffer drops an event or waits for room."""
    for overflow in ("drop_oldest", "block"):
        buffer, _ = manual_buffer(1, overflow=overflow, max_delay=0)
        assert buffer.watermark is not None
        buffer.push("kept", stamp(NOW_US))
        with pytest.raises(LateEvent):
            buffer.push("late", stamp(NOW_US - 1), timeout=0)
        assert events(buffer.drain()) == ["kept"]
        assert (buffer.stats().dropped, buffer.stats().rejected) == (0, 1)


def test_a_delay_of_zero() -> None:
    """With ``max_delay=0``, events are late if they are below the time of the last watermark."""
    buffer, source = manual_buffer(max_delay=0)
    shown = buffer.watermark
    assert shown is not None
    assert shown < stamp(NOW_US)
    buffer.push("now", stamp(NOW_US))
    source.advance(1)
    buffer.drain()
    assert buffer.watermark == stamp(NOW_US, 4095, MAX_NODE)
    with pytest.raises(LateEvent):
        buffer.push("late", stamp(NOW_US, 4095))


def test_a_delay_above_the_current_time() -> None:
    """If the time minus ``max_delay`` is negative, the watermark is the least timestamp, and no event is late."""
    buffer, source = manual_buffer(max_delay=3600)
    source.set(0)
    buffer.clock.reset("1970")
    assert buffer.watermark == Timestamp.MIN
    buffer.push("first", stamp(0))
    assert buffer.pop() == (stamp(0), "first")


def test_a_late_event_of_an_older_epoch() -> None:
    """It is refused, and the message contains no number of seconds."""
    buffer, _ = manual_buffer(max_delay=1)
    buffer.clock.advance_epoch("a test", force=True)
    assert buffer.watermark is not None
    with pytest.raises(LateEvent, match=r"is late: the watermark is 00001_"):
        buffer.push("x", stamp(NOW_US + 10**9))
    buffer.push("y", stamp(NOW_US, epoch=1))


def test_late_events_of_a_full_or_closed_buffer() -> None:
    """A full buffer raises ``LateEvent`` for late events and ``BufferFull`` for others, a closed one ``BufferClosed``."""
    buffer, _ = manual_buffer(1, max_delay=DELAY_S)
    assert buffer.watermark is not None
    buffer.push("x", stamp(NOW_US))
    with pytest.raises(BufferFull):
        buffer.push("y", stamp(NOW_US))
    with pytest.raises(LateEvent):
        buffer.push("z", stamp(1))
    buffer.close()
    for given in (stamp(NOW_US), stamp(1)):
        with pytest.raises(BufferClosed):
            buffer.push("w", given)
    assert buffer.stats().rejected == 4
    assert buffer.pop()[1] == "x"


def test_a_reset_of_the_clock() -> None:
    """While the clock is not above earlier timestamps, the buffer issues no timestamps and no watermark."""
    buffer, source = manual_buffer(5)
    last = buffer.push("before")
    source.step_back(10)
    now = buffer.clock.reset("a test")
    assert now < last
    for call in (lambda: buffer.push("x"), lambda: buffer.push_many("xy")):
        with pytest.raises(ClockWentBack, match=r"the clock was reset: its .* is not greater than") as refusal:
            call()
        assert refusal.value.event == "x"
        assert refusal.value.timestamp is not None
        assert now < refusal.value.timestamp < last
        assert refusal.value.last == stamp(NOW_US, node=now.node)
    assert buffer.pop() == (last, "before")
    with pytest.raises(ClockWentBack) as refusal:
        _ = buffer.watermark
    assert refusal.value.events == []
    source.advance(11)
    assert buffer.push("after") > last
    assert buffer.stats().rejected == 3
    assert adds_up(buffer)
