"""``in_order_async``: cancellation, feeds that fail, and event buffers of other threads."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import AsyncIterator
from itertools import count
from random import Random
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import FeedFailed, Ordered, in_order_async
from tests.buffers import TIMEOUT_S, Running
from tests.order.virtual_time import VirtualTime, stamp_at


async def live(queue: asyncio.Queue[Any]) -> AsyncIterator[Any]:
    """What a test puts into the queue. ``None`` ends the feed, and an exception is raised."""
    while (item := await queue.get()) is not None:
        if isinstance(item, Exception):
            raise item
        yield item


async def paced(pairs: list[tuple[Timestamp, int]], rng: Random) -> AsyncIterator[tuple[Timestamp, int]]:
    """Events with pauses, in which other tasks run."""
    for pair in pairs:
        for _ in range(rng.randrange(3)):
            await asyncio.sleep(0)
        yield pair


async def turns(number: int = 20) -> None:
    """Let all other tasks run until they wait."""
    for _ in range(number):
        await asyncio.sleep(0)


def test_cancelled_waits_lose_no_event(rng: Random) -> None:
    """A task that takes events and is cancelled again and again sees each event once, in order."""

    async def main() -> list[Any]:
        clock, feeds = Clock(), [[], [], []]  # type: ignore[var-annotated]
        for number in range(600):
            feeds[rng.randrange(3)].append((clock.now(), number))
        merged = in_order_async(*(paced(feed, rng) for feed in feeds), max_wait=TIMEOUT_S, max_items=30)
        found: list[Any] = []

        async def take() -> None:
            async for event in merged:
                found.append(event.event)

        while True:
            task = asyncio.create_task(take())
            await turns(rng.randrange(12))
            if not task.cancel():
                return found
            await asyncio.wait([task])
            if not task.cancelled():
                return found

    assert asyncio.run(main()) == list(range(600))


def test_event_buffers_of_other_threads() -> None:
    """Threads fill event buffers while a task merges them."""

    def fill(buffer: EventBuffer) -> None:
        with buffer:
            buffer.push_many(range(1000))

    async def main() -> list[Ordered]:
        buffers = [EventBuffer(50, overflow="block") for _ in range(3)]
        merged = in_order_async(*buffers, max_wait=TIMEOUT_S)
        threads = [Running(lambda buffer=buffer: fill(buffer)) for buffer in buffers]  # type: ignore[misc]
        found = [event async for event in merged]
        for thread in threads:
            thread.result()
        return found

    found = asyncio.run(main())
    assert [each.timestamp for each in found] == sorted(each.timestamp for each in found)
    for feed in range(3):
        assert [each.event for each in found if each.feed == feed] == list(range(1000))


def test_a_silent_feed_and_one_that_fails() -> None:
    """A silent feed is named after ``max_wait``. The error of a feed comes at once and ends that feed only."""

    async def main() -> None:
        silent, other = asyncio.Queue[Any](), asyncio.Queue[Any]()
        merged = in_order_async(live(silent), live(other), max_wait=0.01)
        first, second = Clock().now_many(2)
        other.put_nowait((first, "first"))
        assert await anext(merged) == Ordered(first, "first", 1, missing=(0,))
        silent.put_nowait(ConnectionError("reset by peer"))
        with pytest.raises(FeedFailed, match="feed 0 has failed: ConnectionError: reset by peer") as caught:
            await anext(merged)
        assert caught.value.feed == 0
        other.put_nowait((second, "second"))
        other.put_nowait("no event")
        with pytest.raises(FeedFailed, match="feed 1 must yield") as caught:
            await anext(merged)
        assert caught.value.item == "no event"
        assert [event async for event in merged] == [Ordered(second, "second", 1)]

    asyncio.run(main())


def test_aclose_returns_what_was_read() -> None:
    """The feeds are cancelled, and a waiting task gets the end of the iteration."""

    async def main() -> None:
        silent, other = asyncio.Queue[Any](), asyncio.Queue[Any]()
        merged = in_order_async(live(silent), live(other), max_wait=TIMEOUT_S)
        waiting = asyncio.create_task(anext(merged, "the end"))  # type: ignore[arg-type]
        timestamp = Clock().now()
        other.put_nowait((timestamp, "held back"))
        await turns()
        assert await merged.aclose() == [Ordered(timestamp, "held back", 1, missing=(0,))]
        assert await waiting == "the end"
        assert await merged.aclose() == []
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(main())


def test_an_unused_iteration_stops_reading() -> None:
    """If nothing refers to the iterator any more, the tasks of its feeds end. Until then, a full feed is not read."""

    async def main() -> None:
        read: list[int] = []

        async def endless() -> AsyncIterator[tuple[Timestamp, int]]:
            for number in count():
                read.append(number)
                yield Timestamp(number), number

        merged = in_order_async(endless(), max_items=5)
        await turns()
        assert len(read) == 5
        del merged
        gc.collect()
        await turns()
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(main())


def test_without_an_event_loop() -> None:
    """The error says what is missing, and an ordinary iterable is refused."""

    async def main() -> None:
        with pytest.raises(TypeError, match="feed 0 must be an AsyncIterable or an EventBuffer, not list"):
            in_order_async([])  # type: ignore[arg-type]

    asyncio.run(main())
    with pytest.raises(RuntimeError, match="no running event loop"):
        in_order_async()


def test_a_busy_consumer_does_not_make_a_feed_late() -> None:
    """The consumer blocks the loop for longer than ``max_wait``. An event that has arrived meanwhile is still in order."""
    time = VirtualTime()

    async def main() -> list[Ordered]:
        one, other = asyncio.Queue[Any](), asyncio.Queue[Any]()
        merged = in_order_async(live(one), live(other), clock=time.clock(), max_wait=1)
        one.put_nowait((stamp_at(-1), "third"))
        asyncio.get_running_loop().call_later(0.1, other.put_nowait, (stamp_at(-3), "first"))
        found = [await anext(merged)]
        other.put_nowait((stamp_at(-2), "second"))
        time.advance(5)
        found.append(await anext(merged))
        return found + await merged.aclose()

    assert [(each.event, each.late) for each in time.run(main())] == [
        ("first", False),
        ("second", False),
        ("third", False),
    ]


def test_simultaneous_events_are_in_order_without_any_wait() -> None:
    """With ``max_wait=0``, a feed that needs one more turn of the loop is not overtaken."""
    time = VirtualTime()

    async def slower(queue: asyncio.Queue[Any]) -> AsyncIterator[Any]:
        async for item in live(queue):
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            yield item

    async def main() -> list[Ordered]:
        one, other = asyncio.Queue[Any](), asyncio.Queue[Any]()
        merged = in_order_async(live(one), slower(other), clock=time.clock(), max_wait=0)

        def send() -> None:
            other.put_nowait((stamp_at(-2), "first"))
            one.put_nowait((stamp_at(-1), "second"))

        asyncio.get_running_loop().call_later(0.1, send)
        return [await anext(merged), await anext(merged), *await merged.aclose()]

    assert [each.event for each in time.run(main())] == ["first", "second"]
