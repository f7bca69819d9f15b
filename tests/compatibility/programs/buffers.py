"""An event buffer: order, overflow, closing and batches."""

from __future__ import annotations

import asyncio

from flocktime import EventBuffer
from tests.compatibility.programs import Results, at, attempt, attributes, manual_clock


def pushing() -> Results:
    buffer = EventBuffer(10, clock=manual_clock())
    yield "push", buffer.push("received")
    yield "push several", buffer.push_many(iter([None, b"", {"id": 7}]))
    yield "push nothing", buffer.push_many([])
    yield "state", [len(buffer), attributes(buffer, "capacity overflow closed")]
    yield "pop", buffer.pop()
    yield "drain some", buffer.drain(2)
    yield "drain", [buffer.drain(), buffer.drain()]
    yield "pop when empty", attempt(buffer.pop, timeout=0)
    yield "no capacity", attempt(EventBuffer, 0)


def overflow() -> Results:
    for policy in ("reject", "drop_oldest", "block"):
        buffer = EventBuffer(2, clock=manual_clock(), overflow=policy)
        buffer.push_many("ab")
        yield f"{policy}, push", attempt(buffer.push, "c", timeout=0)
        yield f"{policy}, content", buffer.drain()
        yield f"{policy}, statistics", attributes(buffer.stats(), "pushed drained dropped rejected inside high_water")
    yield "evidence", attributes(attempt(EventBuffer(2).push_many, "abcd"), "event events pushed capacity")


def closing() -> Results:
    with EventBuffer(10, clock=manual_clock()) as buffer:
        buffer.push_many("ab")
    yield "push", attempt(buffer.push, "c")
    yield "iterate", list(buffer)
    yield "pop", attempt(buffer.pop)
    yield "close again", buffer.close()


def given_timestamps() -> Results:
    buffer = EventBuffer(10, clock=manual_clock(), max_delay=1)
    buffer.push("second", at(-2))
    buffer.push("first", at(-3))
    buffer.push("recent", at(-0.5))
    yield "sorted", buffer.drain()
    yield "late", attempt(buffer.push, "late", at(-10))


def batches() -> Results:
    async def consume() -> object:
        with EventBuffer(10, clock=manual_clock()) as buffer:
            await buffer.push_async("a")
            buffer.push_many("bcd")
        return [await buffer.pop_async(), [batch async for batch in buffer.batches(max=2)]]

    yield "in a task", asyncio.run(consume())
