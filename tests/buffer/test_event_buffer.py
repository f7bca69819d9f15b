"""An event buffer in one thread: order, watermark, closing and statistics."""

from __future__ import annotations

import copy
import pickle
import weakref
from itertools import pairwise
from typing import Any, Generic, TypeVar, get_args

import pytest

import flocktime
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, BufferStats, EventBufferError
from tests.buffers import adds_up, events, is_ascending, manual_buffer
from tests.stamps import NOW_US, stamp


def test_type_arguments_work_at_run_time() -> None:
    """``EventBuffer[str]`` is a constructor, an annotation and a base class. A subclass may list ``Generic`` first."""
    T = TypeVar("T")

    class Names(EventBuffer[str]):
        pass

    class Mine(Generic[T], EventBuffer):
        pass

    assert type(EventBuffer[str](3)) is EventBuffer
    for buffer in (EventBuffer[str](3, overflow="block"), Names(3), Mine[str](3)):
        assert (buffer.push("tea"), "tea") == buffer.pop()
    assert get_args(EventBuffer[str] | None) == (EventBuffer[str], type(None))
    assert get_args(EventBuffer[str]) == (str,)


def test_pop_returns_the_pushed_event() -> None:
    """``pop`` returns the same object, with the timestamp that ``push`` returned."""
    buffer = EventBuffer(3)
    thing = object()
    stamped = buffer.push(thing)
    assert isinstance(stamped, Timestamp)
    assert stamped.node == buffer.clock.node
    timestamp, event = buffer.pop()
    assert (timestamp, event) == (stamped, thing)
    assert event is thing


def test_issued_timestamps_increase() -> None:
    """The buffer and other users of its clock get one increasing sequence, also if time stands still or goes back."""
    buffer, source = manual_buffer(100)
    issued = []
    for step in range(30):
        issued += [buffer.push(step), buffer.clock.now()]
        source.step_back(10) if step % 3 else source.advance(5)
    assert all(a < b for a, b in pairwise(issued))
    assert [timestamp for timestamp, _ in buffer.drain()] == issued[::2]


def test_the_clock_of_a_buffer() -> None:
    """A buffer uses the process clock unless it is given a clock."""
    own, clock = EventBuffer(1), Clock(name="shared")
    assert isinstance(own.clock, Clock)
    assert own.clock is own.clock
    assert EventBuffer(1, clock=clock).clock is clock
    assert own.clock is EventBuffer(1).clock


def test_drain_returns_the_oldest_events() -> None:
    """``drain`` returns all events or at most ``max``, oldest first, and an empty list if there are none."""
    buffer = EventBuffer(10)
    assert buffer.drain() == []
    for number in range(7):
        buffer.push(number)
    assert buffer.drain(0) == []
    batches = [buffer.drain(3), buffer.drain(max=1), buffer.drain(100), buffer.drain()]
    assert [events(batch) for batch in batches] == [[0, 1, 2], [3], [4, 5, 6], []]
    assert is_ascending([pair for batch in batches for pair in batch])


def test_any_object_is_an_event() -> None:
    """``None``, tuples, lists, the buffer itself and repeated objects are valid events."""
    buffer = EventBuffer(10)
    pushed: list[Any] = [None, (1, 2), [None], buffer, buffer, NotImplemented, Ellipsis]
    for each in pushed:
        buffer.push(each)
    assert all(a is b for a, b in zip(events(buffer.drain()), pushed, strict=True))


def test_any_capacity_is_exact() -> None:
    """The capacity need not be a power of two: exactly that many events fit, also after the buffer has been reused."""
    for capacity in [1, 2, 3, 4, 5, 7, 8, 9, 100]:
        buffer = EventBuffer(capacity)
        for lap in range(5):
            for number in range(capacity):
                buffer.push((lap, number))
            with pytest.raises(BufferFull):
                buffer.push("one too many")
            assert events(buffer.drain()) == [(lap, number) for number in range(capacity)]
        assert adds_up(buffer)


def test_length() -> None:
    """``len`` is the number of events, and an empty buffer is false."""
    buffer = EventBuffer(5)
    assert (len(buffer), bool(buffer)) == (0, False)
    buffer.push_many("abc")
    assert (len(buffer), bool(buffer)) == (3, True)
    buffer.pop()
    assert len(buffer) == 2


# Watermark.


def test_the_watermark_of_an_empty_buffer() -> None:
    """It is the current time, and later events are above it."""
    buffer, source = manual_buffer()
    shown = buffer.watermark
    assert shown == stamp(NOW_US, node=1)
    assert buffer.push("next") > shown
    source.advance(1_000)
    buffer.drain()
    assert buffer.watermark == stamp(NOW_US + 1_000, node=1)


def test_the_watermark_of_a_buffer_with_events() -> None:
    """It is the timestamp of the last event taken out, however much time has passed."""
    buffer, source = manual_buffer()
    first, second = buffer.push("a"), buffer.push("b")
    assert buffer.watermark is not None
    assert buffer.watermark < first
    source.advance(10**9)
    assert buffer.pop()[0] == first == buffer.watermark
    assert buffer.pop()[0] == second < buffer.watermark


def test_the_watermark_of_a_closed_buffer() -> None:
    """It is unchanged while there are events, and then ``Timestamp.MAX``."""
    buffer, _ = manual_buffer()
    first = buffer.push("a")
    buffer.push("b")
    buffer.pop()
    buffer.close()
    assert buffer.watermark == first
    buffer.pop()
    assert buffer.watermark == Timestamp.MAX


# Closing.


def test_a_closed_buffer() -> None:
    """A push raises an error that contains the event. Remaining events can be taken out, and then ``pop`` raises."""
    buffer = EventBuffer(5)
    buffer.push("a")
    assert not buffer.closed
    buffer.close()
    buffer.close()
    assert buffer.closed
    with pytest.raises(BufferClosed, match="accepts no more events") as refusal:
        buffer.push("b")
    assert (refusal.value.event, refusal.value.events, refusal.value.pushed) == ("b", ["b"], 0)
    with pytest.raises(BufferClosed) as refusal:
        buffer.push_many(["c", "d"])
    assert (refusal.value.event, refusal.value.events) == ("c", ["c", "d"])
    assert events(buffer.drain()) == ["a"]
    assert buffer.drain() == []
    for timeout in (None, 0, 5):
        with pytest.raises(BufferClosed, match="closed and empty") as end:
            buffer.pop(timeout)
        assert (end.value.event, end.value.events) == (None, [])
    assert buffer.stats().rejected == 3
    assert adds_up(buffer)


def test_a_with_block_closes() -> None:
    """The buffer is closed when the block ends, also by an exception."""
    with EventBuffer(1) as buffer:
        buffer.push("x")
        assert not buffer.closed
    assert buffer.closed
    broken = EventBuffer(1)
    with pytest.raises(ZeroDivisionError), broken:
        _ = 1 / 0
    assert broken.closed


def test_iteration_ends_with_the_last_event() -> None:
    """A ``for`` loop also gets events that are pushed in its body, and ends when the buffer is closed and empty."""
    buffer = EventBuffer(5)
    buffer.push(0)
    seen = []
    for timestamp, event in buffer:
        assert isinstance(timestamp, Timestamp)
        seen.append(event)
        if event < 10:
            buffer.push(event + 1)
        else:
            buffer.close()
    assert seen == list(range(11))
    assert list(buffer) == []


# Statistics and attributes.


def test_statistics() -> None:
    """The counters include refused events and the highest number of events at once."""
    buffer, _ = manual_buffer(2)
    for number in range(3):
        try:
            buffer.push(number)
        except BufferFull:
            assert number == 2
    buffer.pop()
    buffer.close()
    with pytest.raises(BufferClosed):
        buffer.push("late")
    stats = buffer.stats()
    assert isinstance(stats, BufferStats)
    assert stats.as_dict() == {
        "pushed": 4, "drained": 1, "dropped": 0, "rejected": 2, "inside": 1, "high_water": 2, "capacity": 2, "closed": True,
    }  # fmt: skip
    assert adds_up(buffer)


def test_statistics_compare() -> None:
    """Statistics are equal if all counters are. They are not hashable, and their ``repr`` shows all counters."""
    buffer = EventBuffer(2)
    assert buffer.stats() == buffer.stats()
    before = buffer.stats()
    buffer.push(1)
    assert before != buffer.stats()
    assert before != before.as_dict()
    assert repr(before).startswith("BufferStats(capacity=2, closed=False, drained=0")
    with pytest.raises(TypeError, match="unhashable"):
        hash(before)


def test_high_water_never_decreases() -> None:
    """``high_water`` is the highest number of events that were in the buffer at once."""
    buffer = EventBuffer(10)
    for count, expected in [(3, 3), (1, 3), (5, 5), (2, 5), (10, 10), (1, 10)]:
        buffer.push_many(range(count))
        assert len(buffer.drain()) == count
        assert buffer.stats().high_water == expected
    buffer.push_many(range(6))
    buffer.drain(2)
    buffer.push_many(range(6))
    assert buffer.stats().high_water == 10


def test_attributes() -> None:
    """The settings are read-only, and ``repr`` shows them with the number of events."""
    buffer = EventBuffer(5, overflow="drop_oldest")
    buffer.push(1)
    assert (buffer.capacity, buffer.overflow) == (5, "drop_oldest")
    assert repr(buffer) == "<flocktime.EventBuffer 1 of 5 events, overflow='drop_oldest'>"
    buffer.close()
    assert repr(buffer) == "<flocktime.EventBuffer 1 of 5 events, overflow='drop_oldest' closed>"
    for name in ("capacity", "overflow", "clock", "closed", "watermark"):
        with pytest.raises(AttributeError):
            setattr(buffer, name, 1)


def test_a_buffer_cannot_be_copied() -> None:
    """Each event must be taken out only once, so pickling raises, and a copy is the same buffer."""
    buffer = EventBuffer(1)
    with pytest.raises(TypeError, match="cannot pickle 'flocktime.EventBuffer' object: give the other process"):
        pickle.dumps(buffer)
    assert copy.copy(buffer) is copy.deepcopy([buffer])[0] is buffer


def test_errors_pickle() -> None:
    """The copy has the same message and events."""
    buffer = EventBuffer(1)
    buffer.push("a")
    with pytest.raises(BufferFull) as refusal:
        buffer.push_many(["b", "c"])
    again = pickle.loads(pickle.dumps(refusal.value))
    assert type(again) is BufferFull
    assert (str(again), vars(again)) == (str(refusal.value), vars(refusal.value))
    assert again.events == ["b", "c"]


def test_weak_references_and_subclasses() -> None:
    """Buffers support weak references. Only subclasses may have additional attributes."""

    class Named(EventBuffer):
        def __init__(self, *_: Any, name: str = "", **__: Any) -> None:
            self.name = name

        def __new__(cls, *arguments: Any, name: str = "", **options: Any) -> Named:
            return super().__new__(cls, *arguments, **options)

    buffer = Named(5, name="mine", overflow="drop_oldest")
    buffer.push(1)
    assert (buffer.name, buffer.overflow, events(buffer.drain())) == ("mine", "drop_oldest", [1])
    reference = weakref.ref(buffer)
    assert reference() is buffer
    del buffer
    assert reference() is None
    plain = EventBuffer(1)
    with pytest.raises(AttributeError):
        plain.colour = "red"  # type: ignore[attr-defined]


def test_errors_have_a_common_base() -> None:
    """All errors of a buffer are an ``EventBufferError``, which is not a ``ClockError``."""
    for error in (BufferClosed, BufferEmpty, BufferFull):
        assert issubclass(error, EventBufferError)
    assert not issubclass(EventBufferError, flocktime.ClockError)


def test_errors_of_the_clock() -> None:
    """An exception of the clock's source reaches the caller, and the event counts as rejected. The buffer still works."""
    failing = True

    def source() -> int:
        if failing:
            raise OSError("no time today")
        return NOW_US * 1000

    buffer = EventBuffer(3, clock=Clock(source=source))
    for call in (lambda: buffer.push(1), lambda: buffer.watermark):
        with pytest.raises(OSError, match="no time today"):
            call()
    with pytest.raises(OSError, match="no time today") as many:
        buffer.push_many([2, 3])
    assert many.value.events == [2, 3]  # type: ignore[attr-defined]
    failing = False
    buffer.push(4)
    assert events(buffer.drain()) == [4]
    assert buffer.stats().rejected == 3
    assert adds_up(buffer)


def test_a_source_that_uses_the_buffer() -> None:
    """A clock's source may push to the buffer that reads it. Both events come out in order."""
    left = 3

    def source() -> int:
        nonlocal left
        if left:
            left -= 1
            buffer.push("inner")
        return NOW_US * 1000

    buffer = EventBuffer(10, clock=Clock(source=source))
    buffer.push("outer")
    pairs = buffer.drain()
    assert events(pairs) == ["inner"] * 3 + ["outer"]
    assert is_ascending(pairs)
    assert adds_up(buffer)
