"""The speed and memory of an event buffer, beside a ``queue.SimpleQueue``.

``push``, ``pop`` and ``drain`` are timed in interleaved blocks with a queue of tuples ``(timestamp, event)``.
A ``deque`` is listed only for comparison, because it is unbounded and cannot wait. Each subject has its own event, because
without the GIL, a buffer can make the reference counting of an event atomic for all its users.

For a ``pop`` that waits, two threads send one event back and forth. The figure is the CPU time of both threads per hand-over.

The time of a batch excludes pushing and freeing its events. A second row includes unpacking and freeing, which take most of the
time for both the buffer and the queue. The row for ``push_many`` includes stamping, pushing, draining and freeing.

Memory is the growth of resident memory per buffer, in a process that creates 32 buffers, and fills and drains each buffer once.

Takes 10 s. Needs Linux for the memory.
"""

from __future__ import annotations

import sys
import time
from collections import deque
from dataclasses import dataclass
from itertools import repeat
from queue import SimpleQueue
from typing import TYPE_CHECKING

from benches.common.command import run
from benches.python import buffer_forms as forms
from benches.python import buffer_memory
from benches.python.interpreter import limit_for
from tests.campaigns.common import timing
from tests.campaigns.common.figures import Table
from tests.campaigns.common.timing import TIMED_BY, Subject, loop_of

from flocktime import Clock, EventBuffer

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

__all__ = ["BARS", "speed"]

BUFFER, QUEUE, DEQUE = "EventBuffer", "SimpleQueue", "deque"
CAPACITY, BATCH = 4096, 1000
BLOCKS, BUDGET_S = 60, 90.0
MEMORY_MIB = 4.0
STAMPED, GIVEN, DELAYED = "push and pop, stamped", "push and pop, timestamp given", "the same with a max_delay"
WAITING = "push and a pop that waits"
DRAINED, CONSUMED = f"{BATCH} into a list", f"{BATCH} one after the other, freed"
BATCHED = f"push_many and drain of {BATCH}, freed"


@dataclass(frozen=True, slots=True)
class Bar:
    """Maximum ratio to the time of a ``SimpleQueue``, or with ``faster`` the minimum speed-up."""

    operation: str
    limit: float | None
    faster: bool = False


BARS = (
    Bar(STAMPED, limit_for(gil=1.0, free_threaded=1.3)),
    Bar(GIVEN, limit_for(gil=1.62, free_threaded=1.8)),
    Bar(DELAYED, None),
    Bar(BATCHED, None),
    Bar(WAITING, 1.15),
    Bar(DRAINED, limit_for(gil=2.4, free_threaded=0.85), faster=True),
    Bar(CONSUMED, None, faster=True),
)


def speed(*, seed: int, blocks: int = BLOCKS, budget_s: float = BUDGET_S) -> Table:
    """Measure all bars."""
    table = Table("buffer", "an event buffer beside a queue", {"blocks": blocks, "seed": seed, "capacity": CAPACITY})
    subjects = [
        *_of_buffer(),
        *_of_queue(QUEUE, SimpleQueue, "put", "get_nowait"),
        *_of_queue(DEQUE, deque, "append", "popleft"),
        *_waiting(),
    ]
    measured = timing.measure(subjects, blocks=blocks, budget_s=budget_s, seed=seed)
    for subject in subjects:
        table.add(subject.label, measured.ns(subject).median, "ns")
    for bar in BARS:
        ours, theirs = _one(subjects, bar.operation, BUFFER), _one(subjects, bar.operation, QUEUE)
        ratio = measured.ratio(theirs, ours) if bar.faster else measured.ratio(ours, theirs)
        name = f"{bar.operation}: {'times as fast' if bar.faster else 'times'} as {QUEUE}"
        table.add(name, ratio.median, "", **{"least" if bar.faster else "most": bar.limit})
        table.add("  quartiles, lower", ratio.lower)
        table.add("  quartiles, upper", ratio.upper)
    memory = buffer_memory.measure() / 2**20
    table.add(f"an empty buffer of {buffer_memory.CAPACITY:,}", memory, "MiB", most=MEMORY_MIB)
    table.remarks.append(
        f"{measured.blocks} interleaved blocks, loops of {measured.loop_s * 1e3:.2f} ms, {TIMED_BY}; the empty loop, "
        f"{measured.ns(timing.EMPTY).median:.1f} ns, is contained in every figure; ns of a list: per event"
    )
    return table


def _of_buffer() -> Iterator[Subject]:
    for operation, push, max_delay in (
        (STAMPED, "buffer.push(event)", None),
        (GIVEN, "buffer.push(event, timestamp)", None),
        (DELAYED, "buffer.push(event, timestamp)", 60),
    ):
        buffer = EventBuffer(CAPACITY, max_delay=max_delay)
        loop = loop_of(f"{push}; buffer.pop()", buffer=buffer, event=object(), timestamp=Clock().now())
        yield Subject(operation, BUFFER, loop)
    for operation, take in (
        (DRAINED, f"taken = buffer.drain({BATCH})"),
        (CONSUMED, f"for timestamp, event in buffer.drain({BATCH}): pass"),
    ):
        buffer = EventBuffer(CAPACITY)
        fill = loop_of("buffer.push(event)", buffer=buffer, event=object())
        yield Subject(operation, BUFFER, forms.refilled, (fill, loop_of(take, buffer=buffer), BATCH), BATCH)
    loop = loop_of("buffer.push_many(events); buffer.drain()", buffer=EventBuffer(CAPACITY), events=_batch())
    yield Subject(BATCHED, BUFFER, loop, results=BATCH)


def _of_queue(owner: str, queue_type: type, put: str, get: str) -> Iterator[Subject]:
    """The same operations on a queue whose methods have the names ``put`` and ``get``."""
    names = {"timestamp": Clock().now(), "time": time, "repeat": repeat}
    for operation, stamp in ((STAMPED, "time.time_ns()"), (GIVEN, "timestamp"), (DELAYED, "timestamp")):
        loop = loop_of(f"queue.{put}(({stamp}, event)); queue.{get}()", queue=queue_type(), event=object(), **names)
        yield Subject(operation, owner, loop)
    for operation, take in (
        (DRAINED, f"taken = [queue.{get}() for _ in repeat(None, {BATCH})]"),
        (CONSUMED, f"for _ in repeat(None, {BATCH}): timestamp, event = queue.{get}()"),
    ):
        queue = queue_type()
        fill = loop_of(f"queue.{put}((timestamp, event))", queue=queue, event=object(), **names)
        yield Subject(operation, owner, forms.refilled, (fill, loop_of(take, queue=queue, **names), BATCH), BATCH)
    statements = f"for event in events: queue.{put}((time.time_ns(), event))\n[queue.{get}() for _ in events]"
    yield Subject(BATCHED, owner, loop_of(statements, queue=queue_type(), events=_batch(), time=time), results=BATCH)


def _batch() -> list[object]:
    return [object() for _ in range(BATCH)]


def _waiting() -> Iterator[Subject]:
    for owner, make, send, receive in (
        (BUFFER, lambda: EventBuffer(CAPACITY), "outbox.push(event)", "inbox.pop(timeout=60)"),
        (QUEUE, SimpleQueue, "outbox.put((time.time_ns(), event))", "inbox.get(timeout=60)"),
    ):
        there, back = make(), make()
        ask = loop_of(f"{send}; {receive}", outbox=there, inbox=back, event=object(), time=time)
        answer = loop_of(f"{receive}; {send}", outbox=back, inbox=there, event=object(), time=time)
        yield Subject(WAITING, owner, forms.in_two_threads, (ask, answer), results=2)


def _one(subjects: Sequence[Subject], operation: str, owner: str) -> Subject:
    return next(one for one in subjects if (one.operation, one.owner) == (operation, owner))


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("buffer_speed", __doc__, speed, arguments, blocks=BLOCKS, seed=1)


if __name__ == "__main__":
    sys.exit(main())
