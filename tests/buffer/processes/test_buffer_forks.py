"""Buffers in forked children are empty and independent. The parent keeps its events."""

from __future__ import annotations

import asyncio
import gc
import os
import resource
import threading
import weakref
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, ForkedClock, Timestamp
from flocktime.events import BufferEmpty, BufferFull, ForkedBuffer
from flocktime.testing import ManualSource
from tests.buffers import TIMEOUT_S, Running, Watched, adds_up, events, is_ascending
from tests.children import forked
from tests.stamps import NOW_US, stamp

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]

ALL_ZERO = {"pushed": 0, "drained": 0, "dropped": 0, "rejected": 0, "inside": 0, "high_water": 0}


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
def test_a_buffer_is_empty_in_a_child(overflow: Any, tmp_path: Path) -> None:
    """In a child the buffer has the same settings, no events and counters of zero. The parent's buffer is unchanged."""
    buffer = EventBuffer(3, overflow=overflow)
    buffer.push_many("abc")
    buffer.pop()
    before = buffer.stats()

    def child() -> tuple[Any, ...]:
        assert (buffer.capacity, buffer.overflow, len(buffer)) == (3, overflow, 0)
        stats = buffer.stats().as_dict()
        assert {name: stats[name] for name in ALL_ZERO} == ALL_ZERO
        with pytest.raises(BufferEmpty):
            buffer.pop(0)
        shown = buffer.watermark
        assert shown is not None
        buffer.push_many("xyz")
        if overflow == "reject":
            with pytest.raises(BufferFull):
                buffer.push("too many")
        pairs = buffer.drain()
        assert pairs[0][0] > shown
        assert is_ascending(pairs)
        assert adds_up(buffer)
        return events(pairs), pairs[0][0].node

    results = forked([child] * 3, tmp_path)
    assert [taken for taken, _ in results] == [["x", "y", "z"]] * 3
    assert len({node for _, node in results} | {buffer.clock.node}) == 4
    assert buffer.stats() == before
    assert events(buffer.drain()) == ["b", "c"]


CALLS: list[Callable[[EventBuffer], Any]] = [
    len, repr, EventBuffer.stats, EventBuffer.drain, lambda each: each.watermark, lambda each: each.closed, EventBuffer.close,
    lambda each: each.push(1), lambda each: each.push_many([1, 2]), lambda each: each._give_up(1),
    lambda each: each._watch("items", 1, print), lambda each: each._pass_on("items"),
]  # fmt: skip


def test_the_first_call_in_a_child_empties_the_buffer(tmp_path: Path) -> None:
    """This holds for all methods, and for grandchildren as well."""
    buffer = EventBuffer(5)
    buffer.push("parent's")

    def child(call: Callable[[EventBuffer], Any]) -> None:
        call(buffer)
        assert "parent's" not in events(buffer.drain())

        def grandchild() -> None:
            assert (len(buffer), buffer.closed) == (0, False)
            buffer.push("grandchild's")
            assert events(buffer.drain()) == ["grandchild's"]

        if not buffer.closed:
            buffer.push("child's")
        (folder := tmp_path / str(os.getpid())).mkdir()
        forked([grandchild], folder)
        assert events(buffer.drain()) == ([] if buffer.closed else ["child's"])

    forked([lambda call=call: child(call) for call in CALLS], tmp_path)  # type: ignore[misc]
    assert events(buffer.drain()) == ["parent's"]


def test_only_the_first_call_in_a_child_allocates(tmp_path: Path) -> None:
    """Later calls cost the same as in the parent."""
    buffer = EventBuffer(2**20)  # At this size, each allocation maps fresh memory, which causes a page fault.

    def child() -> int:
        buffer.push("first")
        before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
        for _ in range(2_000):
            buffer.push("x")
            buffer.pop()
        return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before

    (faults,) = forked([child], tmp_path)
    assert faults < 1_000, "several calls have allocated a new buffer"


def test_the_first_push_touches_little_of_the_reserved_memory(tmp_path: Path) -> None:
    """A large buffer uses memory only as it fills. The test forks, so that no other thread causes page faults."""

    def faults_of_a_new_buffer(capacity: int) -> int:
        before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
        EventBuffer(capacity).push("first")
        return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before

    def child() -> int:
        faults_of_a_new_buffer(1)  # The first call copies the pages that the child shares with its parent.
        return faults_of_a_new_buffer(2**21)

    (faults,) = forked([child], tmp_path)
    assert faults < 1_000


def test_a_cycle_through_an_inherited_buffer_is_collected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The garbage collector also sees the events that were pushed after the fork."""
    inherited: list[EventBuffer] = []

    def grandchild() -> bool:
        buffer = inherited.pop()
        buffer.push(buffer)
        reference = weakref.ref(buffer)
        del buffer
        gc.collect()
        return reference() is None

    def child() -> list[bool]:
        # `forked` hides all existing objects from the garbage collector. The second fork must not hide the buffer.
        monkeypatch.setattr(gc, "freeze", lambda: None)
        inherited.append(EventBuffer(2))
        return forked([grandchild], tmp_path)

    assert forked([child], tmp_path) == [[True]]


def test_a_child_starts_with_an_open_buffer(tmp_path: Path) -> None:
    """In a child the buffer is open, accepts given or own timestamps, and has no watermark yet, whatever the parent did."""
    closed, given = EventBuffer(1), EventBuffer(5, clock=Clock(source=ManualSource(start_us=NOW_US)), max_delay=1)
    own = EventBuffer(1)
    own.push("x")
    closed.close()
    assert given.watermark is not None

    def child() -> None:
        closed.push("y")
        given.push("once too late", stamp(1))
        own.push("given", stamp(1))
        assert (len(closed), len(given), len(own)) == (1, 1, 1)

    forked([child], tmp_path)
    assert closed.closed
    assert own.pop()[1] == "x"


def test_a_clock_of_a_fixed_node(tmp_path: Path) -> None:
    """A clock with a fixed node id issues no timestamps in a child, so its buffer accepts only events that have one."""
    buffer = EventBuffer(5, clock=Clock(node=1))

    def child() -> None:
        buffer.push("given", Timestamp(5))
        for call in (lambda: buffer.push("x"), lambda: buffer.push_many("xy")):
            with pytest.raises(ForkedClock):
                call()
        assert events(buffer.drain()) == ["given"]
        assert buffer.stats().rejected == 3
        assert adds_up(buffer)

    forked([child], tmp_path)


def test_an_iteration_ends_in_a_child(tmp_path: Path) -> None:
    """An iteration that began before the fork raises in the child and continues in the parent. The child can begin a new one."""
    buffer = EventBuffer(5)
    buffer.push_many("ab")
    iteration = iter(buffer)
    assert next(iteration)[1] == "a"

    def child() -> None:
        with pytest.raises(ForkedBuffer, match="began before a fork"):
            next(iteration)
        buffer.push("c")
        assert next(iter(buffer))[1] == "c"

    forked([child], tmp_path)
    assert next(iteration)[1] == "b"


def test_batches_end_in_a_child(tmp_path: Path) -> None:
    """The same holds for ``batches``."""
    buffer = EventBuffer(5)
    buffer.push_many("ab")
    batches = buffer.batches(max=1)
    loop = asyncio.new_event_loop()

    async def next_batch() -> list[Any]:
        return events(await anext(batches))

    assert loop.run_until_complete(next_batch()) == ["a"]

    def child() -> None:
        fresh = asyncio.new_event_loop()
        with pytest.raises(ForkedBuffer, match="began before a fork"):
            fresh.run_until_complete(next_batch())

    forked([child], tmp_path)
    assert loop.run_until_complete(next_batch()) == ["b"]
    loop.run_until_complete(batches.aclose())
    loop.close()


def test_a_fork_while_threads_use_the_buffer(tmp_path: Path) -> None:
    """The buffer works in the child, and the parent loses no event."""
    buffer = EventBuffer(16, overflow="block")
    stop = threading.Event()

    def produce() -> int:
        pushed = 0
        while not stop.is_set():
            buffer.push(pushed, timeout=TIMEOUT_S)
            pushed += buffer.push_many("abc", timeout=TIMEOUT_S) + 1
        return pushed

    def consume() -> int:
        return sum(1 for _ in buffer)

    producers, consumers = [Running(produce) for _ in range(2)], [Running(consume) for _ in range(2)]

    def child() -> list[Any]:
        assert len(buffer) == 0
        buffer.push_many("xyz")
        producer = Running(lambda: buffer.push("more"))
        taken = [buffer.pop(TIMEOUT_S)[1] for _ in range(4)]
        producer.result()
        assert adds_up(buffer)
        return taken

    try:
        for _ in range(10):
            assert forked([child] * 2, tmp_path) == [["x", "y", "z", "more"]] * 2
    finally:
        stop.set()
        pushed = sum(producer.result() for producer in producers)
        buffer.close()
    assert sum(consumer.result() for consumer in consumers) == pushed
    assert adds_up(buffer)


def test_a_push_in_a_child_wakes_threads_of_the_child(tmp_path: Path) -> None:
    """Threads that waited in the parent at the fork do not count."""
    buffer = Watched(5)
    consumer = Running(lambda: buffer.pop(TIMEOUT_S))
    buffer.wait_for_waiters()

    def child() -> Any:
        own = Running(lambda: buffer.pop(TIMEOUT_S))
        buffer.wait_for_waiters()
        buffer.push("child's")
        return own.result()[1]

    assert forked([child], tmp_path) == ["child's"]
    assert consumer.is_alive()
    buffer.push("parent's")
    assert consumer.result()[1] == "parent's"


def test_a_child_drops_the_events_of_its_parent(tmp_path: Path) -> None:
    """The copies of the parent's events are released when the child first uses the buffer."""
    buffer, ended = EventBuffer(5), []

    class Thing:
        def __del__(self) -> None:
            ended.append(os.getpid())

    buffer.push(Thing())

    def child() -> bool:
        assert ended == []
        return len(buffer) == 0 and ended == [os.getpid()]

    assert forked([child], tmp_path) == [True]
    assert ended == []
    buffer.drain()
    assert ended == [os.getpid()]
