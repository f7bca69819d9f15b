"""The job with event buffers, ``in_order`` and a query."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator

from benches.python.pipeline.job import CAPACITY, QUANTILE, WINDOW_US, Events, Result

from flocktime import EventBuffer
from flocktime.order import Ordered, in_order, in_order_async
from flocktime.stream import Query, Stream, Tumbling, count, quantile


def query(window_s: float) -> Query:
    return Stream().window(Tumbling(window_s), by="key").agg(events=count(), p95=quantile("ms", QUANTILE))


QUERY = query(WINDOW_US / 1e6)


def channel(capacity: int) -> EventBuffer:
    return EventBuffer(capacity, overflow="block")


def produce(buffer: EventBuffer, events: Events) -> None:
    with buffer:
        for event in events:
            buffer.push(event)


def merge(buffers: list[EventBuffer]) -> Iterator[Ordered]:
    return in_order(*buffers)


def windows(merged: Iterable[Ordered]) -> Iterator[Result]:
    for pane in QUERY.start(stamped=True).panes(merged):
        yield Result(pane.key, **pane.value)


async def _produce_async(buffer: EventBuffer, events: Events) -> None:
    with buffer:
        for event in events:
            await buffer.push_async(event)


async def whole_async(sources: list[Events]) -> list[Result]:
    buffers = [channel(CAPACITY) for _ in sources]
    async with asyncio.TaskGroup() as producers:
        for buffer, events in zip(buffers, sources, strict=True):
            producers.create_task(_produce_async(buffer, events))
        return [Result(pane.key, **pane.value) async for pane in QUERY.run_async(in_order_async(*buffers))]
