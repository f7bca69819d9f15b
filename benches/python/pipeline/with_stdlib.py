"""The baseline: ``time_ns``, ``SimpleQueue``, ``heapq.merge`` and a ``dict``. It handles neither clock skew nor idle feeds."""

from __future__ import annotations

import asyncio
import heapq
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from operator import itemgetter
from queue import SimpleQueue
from typing import Any

from benches.python.pipeline.job import CAPACITY, QUANTILE, WINDOW_US, Event, Events, Result

WINDOW_NS = WINDOW_US * 1000


def channel(_capacity: int) -> SimpleQueue[Any]:
    """A ``SimpleQueue`` is unbounded, so its producer never waits."""
    return SimpleQueue()


def produce(queue: SimpleQueue[Any], events: Events) -> None:
    for event in events:
        queue.put((time.time_ns(), event))
    queue.put(None)


def merge(queues: list[SimpleQueue[Any]]) -> Iterator[tuple[int, Event]]:
    return heapq.merge(*(iter(queue.get, None) for queue in queues), key=itemgetter(0))


def windows(merged: Iterable[tuple[int, Event]], window_ns: int = WINDOW_NS) -> Iterator[Result]:
    window: dict[str, list[float]] = defaultdict(list)
    end_ns = 0
    for at_ns, event in merged:
        if at_ns >= end_ns:
            yield from _close(window)
            end_ns = (at_ns // window_ns + 1) * window_ns
        window[event["key"]].append(event["ms"])
    yield from _close(window)


def _close(window: dict[str, list[float]]) -> Iterator[Result]:
    while window:
        key, values = window.popitem()
        values.sort()
        rank, weight = divmod(QUANTILE * (len(values) - 1), 1)
        nearest = values[int(rank) : int(rank) + 2]
        yield Result(key, len(values), nearest[0] + (nearest[-1] - nearest[0]) * weight)


async def _produce_async(queue: asyncio.Queue[Any], index: int, events: Events) -> None:
    for event in events:
        await queue.put((time.time_ns(), index, event))
    await queue.put(None)


async def whole_async(sources: list[Events]) -> list[Result]:
    queues = [asyncio.Queue[Any](CAPACITY) for _ in sources]
    async with asyncio.TaskGroup() as producers:
        for index, events in enumerate(sources):
            producers.create_task(_produce_async(queues[index], index, events))
        return await collect_async(queues)


async def collect_async(queues: list[asyncio.Queue[Any]], window_ns: int = WINDOW_NS) -> list[Result]:
    """Merge and aggregate the events. The merge is written out, because ``heapq.merge`` cannot await."""
    results: list[Result] = []
    window: dict[str, list[float]] = defaultdict(list)
    end_ns = 0
    heap = sorted([await queue.get() for queue in queues])
    while heap:
        at_ns, index, event = heap[0]
        if at_ns >= end_ns:
            results += _close(window)
            end_ns = (at_ns // window_ns + 1) * window_ns
        window[event["key"]].append(event["ms"])
        if following := await queues[index].get():
            heapq.heapreplace(heap, following)
        else:
            heapq.heappop(heap)
    return [*results, *_close(window)]
