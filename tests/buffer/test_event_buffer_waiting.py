"""Threads that wait for events or for room, and the list of waiters that wakes them."""

from __future__ import annotations

import ctypes
import threading
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from flocktime import EventBuffer, Timestamp
from flocktime._process.monotonic import monotonic
from flocktime.events import BufferClosed, BufferEmpty, BufferFull
from tests.buffers import TIMEOUT_S, Running, Watched, adds_up, events, is_ascending
from tests.waiting import until

pytestmark = pytest.mark.processes


@pytest.mark.parametrize("timeout", [None, TIMEOUT_S, timedelta(seconds=TIMEOUT_S)])
@pytest.mark.parametrize("how", ["push", "given", "push_many"])
def test_a_push_wakes_a_consumer(timeout: Any, how: str) -> None:
    """A thread that waits in ``pop`` gets the event at once, whichever method has pushed it."""
    buffer = Watched(5)
    consumer = Running(lambda: buffer.pop(timeout))
    buffer.wait_for_waiters()
    assert consumer.is_alive()
    began = monotonic()
    {
        "push": lambda: buffer.push("x"),
        "given": lambda: buffer.push("x", Timestamp(5)),
        "push_many": lambda: buffer.push_many("x"),
    }[how]()
    assert consumer.result()[1] == "x"
    assert monotonic() - began < TIMEOUT_S / 2
    assert adds_up(buffer)


def test_closing_wakes_all_threads() -> None:
    """Waiting consumers and producers get ``BufferClosed``, the producers with their events."""
    empty, full = Watched(1), Watched(1, overflow="block")
    full.push("inside")
    consumers = [Running(empty.pop) for _ in range(3)]
    producers = [Running(lambda number=number: full.push(number)) for number in range(3)]  # type: ignore[misc]
    many = Running(lambda: full.push_many("abc"))
    empty.wait_for_waiters(3)
    full.wait_for_waiters(4)
    empty.close()
    full.close()
    for consumer in consumers:
        with pytest.raises(BufferClosed, match="closed and empty"):
            consumer.result()
    for number, producer in enumerate(producers):
        with pytest.raises(BufferClosed, match="accepts no more") as refusal:
            producer.result()
        assert refusal.value.event == number
    with pytest.raises(BufferClosed) as refusal:
        many.result()
    assert (refusal.value.pushed, refusal.value.events) == (0, ["a", "b", "c"])
    assert full.stats().rejected == 6
    assert events(full.drain()) == ["inside"]
    assert adds_up(full)


def test_pop_with_a_timeout() -> None:
    """A consumer waits for the whole timeout, and the error contains the time waited."""
    buffer = Watched(1)
    for timeout in (0.02, timedelta(milliseconds=20)):
        began = monotonic()
        with pytest.raises(BufferEmpty) as nothing:
            buffer.pop(timeout)
        assert 0.02 <= nothing.value.waited <= monotonic() - began < TIMEOUT_S


@pytest.mark.parametrize("make_room", [lambda buffer: [buffer.pop()], lambda buffer: buffer.drain(1)])
def test_room_wakes_a_producer(make_room: Callable[[Watched], Any]) -> None:
    """A waiting ``push`` continues when an event is taken out, and issues its timestamp then."""
    buffer = Watched(2, overflow="block")
    buffer.push_many("ab")
    producer = Running(lambda: buffer.push("c", timeout=TIMEOUT_S))
    buffer.wait_for_waiters()
    assert len(buffer) == 2
    between = buffer.clock.now()
    taken = make_room(buffer)
    stamped = producer.result()
    assert stamped > between
    assert events([*taken, *buffer.drain()]) == ["a", "b", "c"]
    assert adds_up(buffer)


def test_a_batch_larger_than_the_buffer() -> None:
    """``push_many`` waits repeatedly, and the events stay in order."""
    buffer = Watched(3, overflow="block")
    producer = Running(lambda: buffer.push_many(range(1_000), timeout=TIMEOUT_S))
    pairs = [buffer.pop(TIMEOUT_S) for _ in range(1_000)]
    assert producer.result() == 1_000
    assert events(pairs) == list(range(1_000))
    assert is_ascending(pairs)
    assert buffer.stats().high_water == 3
    assert adds_up(buffer)


def test_a_batch_with_timestamps_waits() -> None:
    """The timeout applies to the whole call, and the error contains the remaining events."""
    buffer = Watched(2, overflow="block")
    stamps = [Timestamp(number) for number in range(5)]
    producer = Running(lambda: buffer.push_many("abcde", stamps, timeout=TIMEOUT_S))
    assert events([buffer.pop(TIMEOUT_S) for _ in range(5)]) == list("abcde")
    assert producer.result() == 5
    with pytest.raises(BufferFull) as refusal:
        buffer.push_many("abcde", stamps, timeout=0.01)
    assert (refusal.value.pushed, refusal.value.events) == (2, ["c", "d", "e"])
    assert adds_up(buffer)


def test_each_event_wakes_one_consumer() -> None:
    """The other consumers keep waiting, and get the next events."""
    buffer = Watched(10)
    consumers = [Running(buffer.pop) for _ in range(5)]
    buffer.wait_for_waiters(5)
    buffer.push_many(range(2))
    buffer.push(2)
    buffer.push_many([3, 4])
    assert sorted(consumer.result()[1] for consumer in consumers) == [0, 1, 2, 3, 4]
    assert len(buffer) == 0


def test_waiting_does_not_hold_the_interpreter() -> None:
    """Other threads run Python code while consumers and producers wait."""
    empty, full = Watched(1), Watched(1, overflow="block")
    full.push("inside")
    waiting = [Running(empty.pop), Running(lambda: full.push("x"))]
    empty.wait_for_waiters()
    full.wait_for_waiters()
    counted = Running(lambda: sum(range(100_000)))
    assert counted.result() == 4_999_950_000
    assert all(thread.is_alive() for thread in waiting)
    empty.push("y")
    full.pop()
    for thread in waiting:
        thread.result()


def test_an_interrupted_waiter_wakes_the_next_one() -> None:
    """If a woken consumer is interrupted before it takes the event, the next consumer gets it."""

    class Interrupted(Watched):
        def _unwatch(self, *arguments: Any) -> bool:
            was_registered = super()._unwatch(*arguments)
            self._handle_interrupts()
            return was_registered

        def _try_pop(self) -> Any:
            self._handle_interrupts()
            return super()._try_pop()

        def _handle_interrupts(self) -> None:
            if len(self) and once.acquire(blocking=False):
                raise KeyboardInterrupt

    def consume() -> str:
        try:
            return buffer.pop()[1]
        except KeyboardInterrupt:
            return "interrupted"

    # The operating system decides which thread wakes first. A thread that has not slept yet takes the event without waking.
    def is_one_interrupted() -> bool:
        consumers = [Running(consume) for _ in range(2)]
        buffer.wait_for_waiters(2)
        buffer.push("x")
        until(lambda: not len(buffer))
        is_undisturbed = once.acquire(blocking=False)
        buffer.push("y")
        results = sorted(each.result() for each in consumers)
        assert results == (["x", "y"] if is_undisturbed else ["interrupted", "x"])
        return not is_undisturbed

    while True:
        buffer, once = Interrupted(5), threading.Lock()
        if is_one_interrupted():
            break


def test_an_exception_of_another_thread_loses_no_event() -> None:
    """Job queues set such exceptions for their time limits. The waiting thread notices it only when an event wakes it."""
    buffer = Watched(5)
    consumer = Running(buffer.pop)
    buffer.wait_for_waiters()
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(consumer.ident or 0), ctypes.py_object(TimeoutError))
    buffer.push("kept")
    with pytest.raises(TimeoutError):
        consumer.result()
    assert events(buffer.drain()) == ["kept"]


def test_iteration_waits() -> None:
    """A ``for`` loop waits for events, and ends when the buffer is closed."""
    buffer = Watched(5)
    consumer = Running(lambda: [event for _, event in buffer])
    for number in range(20):
        buffer.wait_for_waiters()
        buffer.push(number)
    buffer.wait_for_waiters()
    buffer.close()
    assert consumer.result() == list(range(20))


def test_waiters_are_removed_from_the_list() -> None:
    """A call that ended with a timeout leaves no waiter behind that would receive a later wake-up."""
    buffer = Watched(1, overflow="block")
    calls = []
    for _ in range(50):
        with pytest.raises(BufferEmpty):
            buffer.pop(0.000_1)
        buffer.push(1)
        with pytest.raises(BufferFull):
            buffer.push(2, timeout=0.000_1)
        buffer._watch("room", 1, lambda: calls.append("room"))
        buffer.pop()
        buffer._watch("items", 1, lambda: calls.append("items"))
        buffer.push(3)
        buffer.pop()
    assert calls == ["room", "items"] * 50


# The list of waiters.


def test_waiters_are_woken_once_and_in_order() -> None:
    """Each event wakes the first waiter whose required number of events is reached."""
    buffer = Watched(10)
    called: list[str] = []
    for name, level in [("three", 3), ("one", 1), ("two", 2), ("one more", 1)]:
        buffer._watch("items", level, lambda name=name: called.append(name))
    buffer.push("a")
    assert called == ["one"]
    buffer.push("b")
    assert called == ["one", "two"]
    buffer.push_many("cde")
    assert called == ["one", "two", "three", "one more"]
    buffer.push("f")
    assert len(called) == 4


def test_a_removed_waiter_is_not_woken() -> None:
    """``_unwatch`` returns whether the waiter was still on the list."""
    buffer = Watched(10)
    called: list[str] = []
    kept, removed = lambda: called.append("kept"), lambda: called.append("removed")
    buffer._watch("items", 1, removed)
    buffer._watch("items", 1, kept)
    assert buffer._unwatch("items", removed) is True
    assert buffer._unwatch("items", removed) is False
    assert buffer._unwatch("room", kept) is False
    buffer.push("x")
    assert called == ["kept"]
    assert buffer._unwatch("items", kept) is False


def test_a_waiter_that_returns_false_is_skipped() -> None:
    """``False`` means that the waiter no longer exists, and the next one is woken instead."""
    buffer = Watched(10)
    called: list[str] = []
    buffer._watch("items", 1, lambda: called.append("gone") or False)
    buffer._watch("items", 1, lambda: called.append("there"))
    buffer.push("x")
    assert called == ["gone", "there"]


class Raising:
    """A waiter that raises when it is woken first, and sets ``again`` when it is woken again."""

    def __init__(self, error: BaseException) -> None:
        self.error: BaseException | None = error
        self.again = threading.Event()

    def __call__(self) -> None:
        error, self.error = self.error, None
        if error is not None:
            raise error
        self.again.set()


def test_an_interrupted_wake_up_is_repeated() -> None:
    """Another thread repeats it and wakes the following waiters. The push raises the interruption, but has added its events."""
    buffer, first, others = Watched(10), Raising(KeyboardInterrupt()), [threading.Event() for _ in range(3)]
    buffer._watch("items", 1, first)
    for other in others:
        buffer._watch("items", 1, other.set)
    with pytest.raises(KeyboardInterrupt):
        buffer.push_many("abc")
    assert len(buffer) == 3
    assert first.again.wait(TIMEOUT_S)
    assert [other.is_set() for other in others[:2]] == [True, True], "each event must wake a waiter"
    buffer.push("d")
    assert others[2].is_set()


@pytest.mark.parametrize("error", [RecursionError, MemoryError])
def test_a_wake_up_without_stack_or_memory(error: type[Exception]) -> None:
    """Another thread repeats the wake-up. The push or pop succeeds."""
    buffer: EventBuffer = Watched(3)
    pushed, taken, drained = (Raising(error()) for _ in range(3))
    buffer._watch("items", 1, pushed)
    stamp = buffer.push("a")
    buffer._watch("room", 1, taken)
    assert buffer.pop(0) == (stamp, "a")
    buffer.push_many("bc")
    buffer._watch("room", 1, drained)
    assert [event for _, event in buffer.drain()] == ["b", "c"]
    assert all(each.again.wait(TIMEOUT_S) for each in (pushed, taken, drained))


def test_close_wakes_all_waiters() -> None:
    """Waiters for events and for room are woken, even if the first one raises."""
    buffer, first, others = Watched(1), Raising(ValueError("a fault")), [threading.Event() for _ in range(2)]
    buffer._watch("items", 1, first)
    buffer._watch("items", 1, others[0].set)
    buffer._watch("room", 1, others[1].set)
    with pytest.raises(ValueError, match="a fault"):
        buffer.close()
    assert first.again.wait(TIMEOUT_S)
    assert buffer.closed and all(other.is_set() for other in others)


@pytest.mark.parametrize("what", ["", "item", "rooms"])
def test_an_invalid_kind_of_waiter(what: Any) -> None:
    """Waiters can wait only for ``items`` or ``room``."""
    buffer = Watched(1)
    for call in (
        lambda: buffer._watch(what, 1, print),
        lambda: buffer._unwatch(what, print),
        lambda: buffer._pass_on(what),
    ):
        with pytest.raises(ValueError, match=f"cannot wait for {what}: use"):
            call()
