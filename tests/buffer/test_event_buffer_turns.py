"""Fairness: tasks run between batches, a blocked event loop does not delay threads, and long calls are split."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from flocktime import EventBuffer
from flocktime.events import _buffer as events_buffer
from tests.buffers import Running, Watched

pytestmark = pytest.mark.processes


def test_other_tasks_run_before_each_batch() -> None:
    """This holds even if all events are already in the buffer."""

    async def scenario() -> list[int]:
        buffer, turns, seen = EventBuffer(100), 0, []

        async def count_turns() -> None:
            nonlocal turns
            while True:
                turns += 1
                await asyncio.sleep(0)

        task = asyncio.create_task(count_turns())
        buffer.push_many(range(100))
        buffer.close()
        async for _ in buffer.batches(max=10):
            seen.append(turns)
        task.cancel()
        return seen

    seen = asyncio.run(scenario())
    assert len(seen) == len(set(seen)) == 10


def test_a_stopped_event_loop_delays_no_thread() -> None:
    """If the first waiter is a task of a stopped event loop, the thread that waits behind it gets the event."""
    buffer, loop = Watched(10), asyncio.new_event_loop()
    task = loop.create_task(buffer.pop_async())
    loop.run_until_complete(asyncio.sleep(0))
    buffer.wait_for_waiters()
    consumer = Running(buffer.pop)
    buffer.wait_for_waiters()
    stamp = buffer.push("event")
    assert consumer.result() == (stamp, "event")
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        loop.run_until_complete(task)
    loop.close()


def test_large_batches_are_split(monkeypatch: pytest.MonkeyPatch) -> None:
    """``push_many`` adds parts of a batch, so that other threads can run in between. Refused events are counted."""
    monkeypatch.setattr(events_buffer, "RUN", 4)
    parts: list[tuple[int, int]] = []

    class Parts(EventBuffer):
        def _try_push_run(self, events: list[Any], start: int, end: int) -> int:
            parts.append((start, end))
            return super()._try_push_run(events, start, end)

    assert Parts(10).push_many(range(10)) == 10
    assert parts == [(0, 4), (4, 8), (8, 10)]
    full = Parts(6)
    with pytest.raises(events_buffer.EventBufferError) as refused:
        full.push_many(range(11))
    assert (refused.value.pushed, refused.value.events) == (6, [6, 7, 8, 9, 10])
    assert (full.stats().rejected, full.stats().pushed) == (5, 11)
