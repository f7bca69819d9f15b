"""Event buffers and the garbage collector: unreachable buffers are collected, their events live as long, and nothing leaks."""

from __future__ import annotations

import gc
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, MixedTimestamps
from tests.buffers import changed, events, is_ascending
from tests.children import forked

pytestmark = pytest.mark.processes


class Thing:
    """An event that supports weak references and refers to other objects."""

    def __init__(self, *others: Any) -> None:
        self.others = others


@pytest.fixture(autouse=True)
def _manual_collections() -> Iterator[None]:
    """Only the tests start the garbage collector."""
    gc.collect()
    gc.disable()
    yield
    gc.enable()


CYCLES: dict[str, Callable[[EventBuffer, Thing], Any]] = {
    "pushed": lambda buffer, thing: buffer.push(thing),
    "with a timestamp": lambda buffer, thing: buffer.push(thing, Timestamp(1)),
    "one of many": lambda buffer, thing: buffer.push_many([1, thing, 2]),
    "in a list": lambda buffer, thing: buffer.push([[thing]]),
    "a bound method": lambda buffer, thing: (buffer.push((buffer.push, thing)), buffer.push(lambda: thing)),
    "waiting for events": lambda buffer, thing: buffer._watch("items", 1, lambda: thing),
    "waiting for room": lambda buffer, thing: buffer._watch("room", 1, lambda: thing),
    "after laps": lambda buffer, thing: ([buffer.push(1) and buffer.pop() for _ in range(25)], buffer.push(thing)),
    "closed": lambda buffer, thing: (buffer.push(thing), buffer.close()),
}


@pytest.mark.parametrize("how", CYCLES)
def test_a_cycle_through_a_buffer_is_collected(how: str) -> None:
    """A buffer and an event or waiter that refers to it are collected when they are unreachable, and not before."""
    buffer = EventBuffer(10)
    thing = Thing(buffer)
    references = weakref.ref(buffer), weakref.ref(thing)
    CYCLES[how](buffer, thing)
    del thing
    gc.collect()
    assert all(reference() is not None for reference in references), "a reachable object was collected"
    del buffer
    gc.collect()
    assert all(reference() is None for reference in references), "the cycle was not collected"


def test_a_cycle_through_the_clock_is_collected() -> None:
    """This holds also if the source of the buffer's clock refers to the buffer."""

    class Source(Thing):
        def __call__(self) -> int:
            return 10**18

    source = Source()
    buffer = EventBuffer(5, clock=Clock(source=source))
    source.others = (buffer,)
    buffer.push(source)
    reference = weakref.ref(buffer)
    del buffer, source
    gc.collect()
    assert reference() is None


def test_buffers_in_buffers_are_collected() -> None:
    """A ring of buffers that contain each other is collected, and so is a long chain."""
    ring = [EventBuffer(2) for _ in range(10)]
    for number, buffer in enumerate(ring):
        ring[number - 1].push(buffer)
    chain = [EventBuffer(1)]
    for _ in range(20_000):
        chain.append(EventBuffer(1))
        chain[-1].push(chain[-2])
    references = [weakref.ref(ring[0]), weakref.ref(chain[0])]
    last = chain[-1]
    del ring, chain, buffer
    gc.collect()
    assert references[0]() is None
    assert references[1]() is not None
    del last
    gc.collect()
    assert references[1]() is None


def test_events_in_a_buffer_are_not_collected() -> None:
    """The buffer keeps its events alive, even those that are part of a cycle."""
    buffer = EventBuffer(100)
    for number in range(100):
        thing = Thing(number)
        thing.others = (thing, number)
        buffer.push(thing)
    del thing
    for _ in range(3):
        gc.collect()
    assert [thing.others[1] for thing in events(buffer.drain())] == list(range(100))


def test_frequent_collections() -> None:
    """Collections at nearly every allocation lose no event and do not change the order."""
    gc.enable()
    with changed(gc.get_threshold, gc.set_threshold, 1, 1, 1):
        buffer = EventBuffer(16)
        taken = []
        for number in range(300):
            buffer.push(Thing([number]))
            buffer.push_many([Thing([number])] * (number % 5))
            if number % 3 == 0:
                taken += buffer.drain()
                buffer.push(number)
                taken.append(buffer.pop())
        taken += buffer.drain()
    assert is_ascending(taken)
    assert len(taken) == buffer.stats().drained == buffer.stats().pushed


def test_references_are_released() -> None:
    """The buffer releases its reference to an event that is taken, dropped or refused, and all others when it ends."""
    thing = object()
    count = sys.getrefcount(thing)
    buffer = EventBuffer(2, overflow="drop_oldest")
    for _ in range(10):
        buffer.push(thing)
    assert sys.getrefcount(thing) == count + 2
    buffer.pop()
    assert sys.getrefcount(thing) == count + 1
    buffer.push_many([thing] * 7)
    buffer.drain()
    assert sys.getrefcount(thing) == count
    full = EventBuffer(2)
    full.push_many([thing, thing])
    with pytest.raises(BufferFull):
        full.push(thing)
    with pytest.raises(BufferFull):
        full.push_many([thing] * 3)
    with pytest.raises(MixedTimestamps):
        full.push(thing, Timestamp(1))
    full.close()
    with pytest.raises(BufferClosed):
        full.push(thing)
    assert sys.getrefcount(thing) == count + 2
    del full
    assert sys.getrefcount(thing) == count


def test_nothing_leaks(tmp_path: Path) -> None:
    """100,000 events, through all methods, leave only a few more blocks of memory in use.

    This is measured in a child process, because threads of earlier tests may allocate memory in this one.
    """
    [(blocks, drained)] = forked([_blocks_left_over], tmp_path)
    assert abs(blocks) < 20
    assert drained == 9 * 10_100


def _blocks_left_over() -> tuple[int, int]:
    """The blocks of memory that 10,000 cycles leave in use, and the number of events taken from the first buffer."""
    buffer = EventBuffer(64)
    blocking = EventBuffer(1, overflow="block")
    given, own = EventBuffer(64, max_delay=1), Timestamp(5)

    def cycle(times: int) -> None:
        for _ in range(times):
            buffer.push("x")
            buffer.pop()
            buffer.push_many("abcdefgh")
            buffer.drain(3)
            buffer.drain()
            buffer.watermark, buffer.stats(), repr(buffer)
            given.push("y", own)
            given.drain()
            blocking.push("z")
            for call in (
                lambda: blocking.push("z", timeout=0),
                lambda: buffer.pop(timeout=0),
                lambda: buffer.push("x", 5),
            ):
                with suppress(BufferFull, BufferEmpty, TypeError):
                    call()  # type: ignore[no-untyped-call]
            blocking.pop()
            EventBuffer(3).push("dropped with the buffer")

    cycle(100)
    gc.collect()
    before = sys.getallocatedblocks()
    cycle(10_000)
    gc.collect()
    return sys.getallocatedblocks() - before, buffer.stats().drained
