"""Buffers at the recursion limit and without memory: no event is lost, and no thread keeps waiting because of it."""

from __future__ import annotations

import asyncio
import sys
import sysconfig
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from flocktime import BACKEND, EventBuffer
from flocktime.events import BufferClosed, BufferEmpty
from tests.buffers import Running, adds_up, events
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.processes


def depths() -> Iterator[int]:
    """Depths of the stack from one at which a call succeeds to one at which it fails."""
    limit = sys.getrecursionlimit()
    return iter(range(limit - 80, limit))


def below(depth: int, call: Callable[[], Any]) -> Any:
    """The result of a call at this depth of the stack."""
    return call() if depth == 0 else below(depth - 1, call)


def at_each_depth(call: Callable[[], Any]) -> Iterator[tuple[bool, Any]]:
    """For each depth, whether the call succeeded, and its result."""
    for depth in depths():
        try:
            yield True, below(depth, call)
        except (RecursionError, BufferEmpty):
            yield False, None


def in_another_loop(wait: Callable[[], Any]) -> Running:
    """Run a task in another thread. To wake it, a call needs Python, and therefore some of the stack."""
    return Running(lambda: asyncio.run(wait()))


def test_pushes_at_the_recursion_limit() -> None:
    """A push either raises or adds its event. The waiting task gets all added events."""
    buffer, pushed, taken = EventBuffer(1000), list[Any](), list[Any]()

    async def consume() -> None:
        async for batch in buffer.batches(linger=0):
            taken.extend(events(batch))

    consumer = in_another_loop(consume)
    for number, (done, _) in enumerate(at_each_depth(lambda: buffer.push(len(pushed)))):
        if done:
            pushed.append(len(pushed))
        assert buffer.stats().pushed - buffer.stats().rejected == len(pushed), number
    assert 0 < len(pushed) < len(list(depths()))
    buffer.push("last")
    buffer.close()
    consumer.result()
    assert taken == [*pushed, "last"]


@pytest.mark.parametrize("how", ["drain", "pop"])
def test_takes_at_the_recursion_limit(how: str) -> None:
    """A call either raises or returns the events that it removes. The task that waits for room can then continue."""
    buffer = EventBuffer(1, overflow="block")
    taken: list[Any] = []

    async def produce() -> None:
        for number in range(30):
            await buffer.push_async(number)

    producer = in_another_loop(produce)
    call = buffer.drain if how == "drain" else lambda: [buffer.pop(0)]
    while producer.is_alive():
        for done, batch in at_each_depth(call):
            taken += events(batch) if done else []
            assert buffer.stats().drained == len(taken)
            if len(taken) == 30:
                break
        taken += events(buffer.drain())  # wakes the producer if an earlier call could not
    producer.result()
    taken += events(buffer.drain())
    assert taken == list(range(30))
    assert adds_up(buffer)


def test_close_at_the_recursion_limit() -> None:
    """The first ``close`` that does not raise wakes waiting threads and tasks."""
    for depth in depths():
        buffer = EventBuffer(1)
        waiting = [in_another_loop(buffer.pop_async), Running(buffer.pop)]
        try:
            below(depth, buffer.close)
        except RecursionError:
            buffer.close()
        for each in waiting:
            with pytest.raises(BufferClosed):
                each.result()


OUT_OF_MEMORY = """
import resource
from flocktime import EventBuffer

def limit(room):
    pages = int(open("/proc/self/statm").read().split()[0])
    resource.setrlimit(resource.RLIMIT_AS, (pages * resource.getpagesize() + room, resource.RLIM_INFINITY))

count = 1 << 20
buffer = EventBuffer(count)
buffer.push_many(range(count))
limit(ROOM)
for refused in (lambda: EventBuffer(1 << 24), buffer.drain):
    try:
        refused()
    except MemoryError as error:
        print("MemoryError", len(buffer) == count)
limit(1 << 30)
print(len(buffer.drain()) == count, buffer.stats().drained == count)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of the process from /proc")
@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend allocates memory when events are pushed")
def test_events_are_kept_without_memory() -> None:
    """Without memory, a new buffer or a batch raises ``MemoryError``. The events of the batch stay in the buffer."""
    # Without the global lock, the tuples are created then. There is room for all but these.
    room = 1 << 26 if sysconfig.get_config_var("Py_GIL_DISABLED") else 1 << 22
    child = run_python("-c", OUT_OF_MEMORY.replace("ROOM", str(room)), check=False)
    assert (child.stdout, child.stderr) == ("MemoryError True\nMemoryError True\nTrue True\n", "")


FULL_WITHOUT_MEMORY = """
import ctypes, os, resource, sys
from flocktime import EventBuffer
from flocktime.events import BufferFull

buffer = EventBuffer(100, overflow=sys.argv[1])
timestamp = buffer.clock.now()
for number in range(100):
    buffer.push(number, timestamp)

malloc = ctypes.CDLL(None).malloc
malloc.restype = ctypes.c_void_p
sizes = [1 << 20, 1 << 12, *range(1024, 0, -8)]
pages = int(open("/proc/self/statm").read().split()[0])
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_AS, (pages * resource.getpagesize(), resource.RLIM_INFINITY))
if malloc(1 << 28):
    sys.exit("no limit")
for size in sizes:
    while malloc(size):
        pass

try:
    buffer.push(100, timestamp)
except (BufferFull, MemoryError):
    pass
os._exit(0 if len(buffer) == 100 else 1)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of the process from /proc")
@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend allocates memory when events are pushed")
@pytest.mark.parametrize("overflow", ["reject", "drop_oldest"])
def test_a_full_buffer_without_memory(overflow: str) -> None:
    """A push with its own timestamp succeeds or raises an exception. It does not abort the process."""
    child = run_python("-c", FULL_WITHOUT_MEMORY, overflow, check=False)
    if child.stderr == "no limit\n":
        pytest.skip("this system ignores the limit on memory, as emulators do")
    assert child.returncode == 0, child.stderr


FAILING_ALLOCATIONS = """
import _testcapi, sys
from flocktime import Clock, EventBuffer

def failing(number, call):
    _testcapi.set_nomemory(number, number + 1)
    try:
        return call(), None
    except MemoryError as error:
        return None, error
    finally:
        _testcapi.remove_mem_hooks()

clock, batch, failures = Clock(), list(range(300, 600)), 0
timestamps = clock.now_many(300)[::-1]
for number in range(1300):
    buffer = EventBuffer(1000, clock=clock)
    if sys.argv[1] == "push_many":
        buffer.push_many(range(300))
        _, error = failing(number, lambda: buffer.push_many(batch))
        taken, count = [], len(buffer)
        assert getattr(error, "pushed", count - 300) == count - 300 and (error or count == 600), number
        expected = list(range(count))
    else:
        given = timestamps if sys.argv[1] == "sorting drain" else None
        buffer.push_many(batch, given) if given else buffer.push_many(batch)
        taken, error = failing(number, buffer.drain)
        expected = batch[::-1] if given else batch
    failures += error is not None
    assert buffer.stats().inside == len(buffer), number
    assert [event for _, event in (taken or []) + buffer.drain()] == expected, number
    if error is None and number > 50 and sys.argv[1] != "push_many":
        break
assert failures > 5
"""


@pytest.mark.parametrize("call", ["push_many", "drain", "sorting drain"])
def test_a_batch_without_memory(call: str) -> None:
    """Whichever allocation of a call fails, the pure backend loses and repeats no event, and the counters stay right."""
    pytest.importorskip("_testcapi")
    pure = {**environment(), "FLOCKTIME_PURE": "1"}
    run_python("-c", FAILING_ALLOCATIONS, call, env=pure)
