"""The job with one producer thread, which sends events to the feeds in turn at a given rate. Windows are 1 s long."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import chain
from queue import SimpleQueue
from threading import Thread
from time import monotonic, process_time, sleep, thread_time
from typing import Any

from benches.python.pipeline import with_flocktime, with_stdlib, with_timeout
from benches.python.pipeline.job import CAPACITY, Event, Result, check_counts, sources

from flocktime import Clock, EventBuffer
from flocktime.order import in_order, in_order_async

WINDOW_S, LINGER_S, MAX_WAIT_S = 1, 0.02, 10
QUERY = with_flocktime.query(WINDOW_S)


class Producer:
    """A thread that sends ``rate`` events per second, or runs at full speed if ``rate`` is ``None``."""

    def __init__(self, events: list[Event], rate: int | None) -> None:
        self.events = events
        self.rate = rate
        self.cpu_s = 0.0

    def start(self, channels: Sequence[Any], put: Callable[..., object], close: Callable[..., object]) -> None:
        self.thread = Thread(target=self._send, args=(channels, put, close), daemon=True)
        self.thread.start()

    def _send(self, channels: Sequence[Any], put: Callable[..., object], close: Callable[..., object]) -> None:
        start = monotonic()
        for index, event in enumerate(self.events):
            if self.rate and (wait_s := start + index / self.rate - monotonic()) > 0:
                sleep(wait_s)
            put(channels[index % len(channels)], event)
        for channel in channels:
            close(channel)
        self.cpu_s = thread_time()


def _start_buffers(producer: Producer, feeds: int) -> list[EventBuffer]:
    buffers = [with_flocktime.channel(CAPACITY) for _ in range(feeds)]
    producer.start(buffers, lambda buffer, event: buffer.push(event), EventBuffer.close)
    return buffers


def _start_queues(producer: Producer, feeds: int, put: Callable[..., object]) -> list[SimpleQueue[Any]]:
    queues = [SimpleQueue[Any]() for _ in range(feeds)]
    producer.start(queues, put, lambda queue: queue.put(None))
    return queues


def _collect(feeds: Sequence[EventBuffer | Iterator[Any]], linger: float | None) -> list[Result]:
    merged = in_order(*feeds, max_wait=MAX_WAIT_S, linger=linger)
    return [Result(pane.key, **pane.value) for pane in QUERY.run(merged)]


def _buffers(producer: Producer, feeds: int, linger: float | None) -> list[Result]:
    return _collect(_start_buffers(producer, feeds), linger)


def _iterables(producer: Producer, feeds: int, linger: float | None) -> list[Result]:
    clock = Clock()
    queues = _start_queues(producer, feeds, lambda queue, event: queue.put((clock.now(), event)))
    return _collect([iter(queue.get, None) for queue in queues], linger)


async def _buffers_async(producer: Producer, feeds: int, linger: float | None) -> list[Result]:
    merged = in_order_async(*_start_buffers(producer, feeds), max_wait=MAX_WAIT_S, linger=linger)
    return [Result(pane.key, **pane.value) async for pane in QUERY.run_async(merged)]


def _baseline(producer: Producer, feeds: int) -> list[Result]:
    queues = _start_queues(producer, feeds, lambda queue, event: queue.put((time.time_ns(), event)))
    merged = with_stdlib.merge(queues)
    return list(with_stdlib.windows(merged, WINDOW_S * 10**9))


async def _baseline_async(producer: Producer, feeds: int) -> list[Result]:
    loop = asyncio.get_running_loop()
    queues = [asyncio.Queue[Any]() for _ in range(feeds)]
    producer.start(
        range(feeds),
        lambda index, event: loop.call_soon_threadsafe(queues[index].put_nowait, (time.time_ns(), index, event)),
        lambda index: loop.call_soon_threadsafe(queues[index].put_nowait, None),
    )
    return await with_stdlib.collect_async(queues, WINDOW_S * 10**9)


def _start_inbox(producer: Producer, feeds: int, put: Callable[[with_timeout.Message], object]) -> None:
    """All feeds share one queue, which is the cheapest way to wait for any of them."""
    producer.start(
        range(feeds),
        lambda feed, event: put((time.time_ns(), feed, event)),
        lambda feed: put((with_timeout.END, feed, None)),
    )


def _timeout_buffers(producer: Producer, feeds: int) -> list[Result]:
    inbox = SimpleQueue[with_timeout.Message]()
    _start_inbox(producer, feeds, inbox.put)
    return list(with_stdlib.windows(with_timeout.merge(inbox, feeds, MAX_WAIT_S), WINDOW_S * 10**9))


def _timeout_iterables(producer: Producer, feeds: int) -> list[Result]:
    queues = _start_queues(producer, feeds, lambda queue, event: queue.put((time.time_ns(), event)))
    inbox = with_timeout.read_in_threads([iter(queue.get, None) for queue in queues])
    return list(with_stdlib.windows(with_timeout.merge(inbox, feeds, MAX_WAIT_S), WINDOW_S * 10**9))


async def _timeout_async(producer: Producer, feeds: int) -> list[Result]:
    inbox = asyncio.Queue[with_timeout.Message]()
    _start_inbox(producer, feeds, partial(asyncio.get_running_loop().call_soon_threadsafe, inbox.put_nowait))
    merged = [pair async for pair in with_timeout.merge_async(inbox, feeds, MAX_WAIT_S)]
    return list(with_stdlib.windows(merged, WINDOW_S * 10**9))


#: For each kind of feed: flocktime's collector, the plain baseline, and the baseline with a timeout.
COLLECTORS = {
    "buffers": (_buffers, _baseline, _timeout_buffers),
    "iterables": (_iterables, _baseline, _timeout_iterables),
    "buffers with asyncio": (_buffers_async, _baseline_async, _timeout_async),
}


def event_us(collect: Callable[..., Any], feeds: int, rate: int | None, events: int, seed: int) -> float:
    """The CPU microseconds per event of one collector."""
    producer = Producer(list(chain(*sources(events, seed))), rate)
    start = process_time()
    results = collect(producer, feeds)
    if asyncio.iscoroutine(results):
        results = asyncio.run(results)
    producer.thread.join()
    cpu_s = process_time() - start
    if rate:
        cpu_s -= producer.cpu_s  # The sleeps that set the rate are no cost of the pipeline.
    check_counts(results, events, seed)
    return cpu_s / events * 1e6


def costs(*, kind: str, feeds: int, rate: int | None, events: int, turns: int, seed: int) -> list[dict[str, float]]:
    """The CPU microseconds per event of each subject in each turn."""
    collect, plain, with_a_timeout = COLLECTORS[kind]
    subjects = {
        "plain": plain,
        "with a timeout": with_a_timeout,
        "without linger": partial(collect, linger=0),
        "with linger": partial(collect, linger=LINGER_S),
    }
    return [
        {name: event_us(subject, feeds, rate, events, seed) for name, subject in subjects.items()} for _ in range(turns)
    ]


def idle_percent(feeds: int, seconds: float) -> float:
    """The percentage of a core that a query uses while all its buffers are empty, without linger."""
    buffers = [EventBuffer(16) for _ in range(feeds)]
    with ThreadPoolExecutor() as pool, ExitStack() as open_buffers:
        for buffer in buffers:
            open_buffers.enter_context(buffer)
        collector = pool.submit(_collect, buffers, linger=0)
        sleep(seconds / 4)  # This excludes the start of the merge.
        start, cpu_start = monotonic(), process_time()
        sleep(seconds)
        share = (process_time() - cpu_start) / (monotonic() - start)
    collector.result()
    return 100 * share
