"""Threads share the classes that are written in Python: order, live events, log records, headers, clocks and their sources."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.integrations.headers import counters, extract, inject
from flocktime.integrations.logging import EventBufferHandler, TimestampHandler
from flocktime.order import CausalBuffer, FeedFailed, NotApplied, Progress, VersionVector, in_order
from flocktime.stream import Stream, Tumbling, collect
from flocktime.testing import ManualSource, SkewedSource
from flocktime.web import EventFeed
from tests.buffers import TIMEOUT_S, Running, changed, together
from tests.children import forked
from tests.web.readers import parsed

pytestmark = pytest.mark.processes

#: How long each test takes with ``--campaign``.
CAMPAIGN_S = 60
EVENTS = 100


class Broken(Exception):
    """What feeds and readers of positions raise."""


def merged_feeds(random: Random, _: Path) -> None:
    """``in_order`` gives each event to one consumer, and raises each failure before the end."""
    buffers, clock = [EventBuffer(EVENTS) for _ in range(3)], Clock()
    number = random.randrange(3)

    def failing() -> Iterator[tuple[Timestamp, Any]]:
        yield from ((clock.now(), "of a failing feed") for _ in range(number))
        raise Broken

    merged = in_order(*buffers, failing(), failing())

    def consume() -> list[Any]:
        found: list[Any] = []
        while True:
            try:
                found.extend(each.event for each in merged)
            except FeedFailed as failure:
                found.append(failure.feed)
            else:
                return found

    def produce(buffer: EventBuffer) -> list[Any]:
        while (event := buffer.stats().pushed) < EVENTS:
            buffer.push((id(buffer), event))
            assert 0 <= buffer.stats().inside <= EVENTS
        buffer.close()
        return []

    taken = together(consume, consume, consume, *(lambda each=each: produce(each) for each in buffers))  # type: ignore[misc]
    expected = {(id(buffer), event): 1 for buffer in buffers for event in range(EVENTS)} | {3: 1, 4: 1}
    found = Counter(event for each in taken for event in each)
    assert found == Counter(expected | {"of a failing feed": 2 * number})


def applied_positions(random: Random, _: Path) -> None:
    """What was applied stays applied, whichever thread advances a log, and all waits end."""
    buffer = CausalBuffer(max_wait=30)

    def deliver() -> None:
        for position in range(1, 10 * EVENTS):
            buffer.push(None, "log", position)
            if delivery := buffer.pop():
                buffer.done(delivery)

    def advance() -> None:
        for position in range(1, 10 * EVENTS):
            buffer.progress.advance("skipped", position)
            assert not buffer.progress.missing(VersionVector({"skipped": position}))
            # This log can have an unhandled message, so the position may count only after ``done``.
            buffer.progress.advance("log", position)
            buffer.progress.wait_until(VersionVector({"log": position}), TIMEOUT_S)

    def wait() -> None:
        for position in range(1, 10 * EVENTS, random.randrange(1, EVENTS)):
            buffer.progress.wait_until(VersionVector({"log": position}), TIMEOUT_S)

    together(deliver, advance, advance, wait, wait)


def read_positions(random: Random, _: Path) -> None:
    """Threads that wait share the reads of positions, and each one learns of its own logs."""

    def read(log: str) -> int:
        if random.random() < 0.5:
            raise Broken
        return int(log) % 2

    progress = Progress(read=read)

    def wait(first: int) -> None:
        for number in range(first, first + 10, 2):
            progress.wait_until(VersionVector({str(number + 1): 1}), TIMEOUT_S)
            with pytest.raises(NotApplied):
                progress.wait_until(VersionVector({str(number): 1}), 0.000_1)

    together(*(lambda first=first: wait(first) for first in range(0, 20, 4)))  # type: ignore[misc]


def live_events(_: Random, __: Path) -> None:
    """Each reader of a feed gets all events once."""
    feed, buffer = EventFeed(), EventBuffer(EVENTS)

    async def read() -> list[int]:
        text, position = "", b""
        while text.count("event: event") < EVENTS:
            messages, position = await feed._next(position)
            text += messages.decode()
        return [entry.data for entry in parsed(text) if entry.kind == "event"]

    def publish() -> None:
        for number in range(EVENTS):
            buffer.push(number)
            feed.publish(buffer.drain())

    *found, _done = together(lambda: asyncio.run(read()), lambda: asyncio.run(read()), publish)
    assert found == [list(range(EVENTS))] * 2


class Kept(logging.Handler):
    """Keeps the timestamps and messages of records."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[tuple[str, str]] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append((str(vars(record)["flocktime"]), record.getMessage()))


def log_records(random: Random, folder: Path) -> None:
    """No record is lost while others fork, flush and create handlers, and the lines are in order."""
    loggers, kept = (logging.Logger("tests"), logging.Logger("tests")), (Kept(), Kept())
    buffered = EventBufferHandler(EventBuffer(EVENTS, overflow="block"), [kept[1]])
    loggers[0].addHandler(TimestampHandler(Clock(), [kept[0]]))
    loggers[1].addHandler(buffered)  # on the same logger, it would keep the timestamps of the first handler

    def log() -> None:
        for number in range(EVENTS):
            for logger in loggers:
                logger.warning("%d", number)

    def disturb() -> None:
        for _ in range(EVENTS // 10):
            EventBufferHandler(EventBuffer(1), [logging.NullHandler()]).close()
            random.choice([buffered.flush, buffered.close])()

    def fork() -> None:
        def child() -> bool:
            for each in kept:
                each.lines.clear()
            for logger in loggers:
                logger.warning("child")
            buffered.flush()
            return all([message for _, message in each.lines] == ["child"] for each in kept)

        assert forked([child, child], folder) == [True, True]

    together(log, log, disturb, fork)
    buffered.close()
    for each in kept:
        assert Counter(message for _, message in each.lines) == {str(number): 2 for number in range(EVENTS)}
        assert each.lines == sorted(each.lines)


def message_headers(_: Random, __: Path) -> None:
    """Each message is counted."""
    clock, far = Clock(), {"flocktime": Timestamp(Clock().now().physical_us + 10**9, node=1).to_hex()}

    def exchange() -> None:
        for _ in range(EVENTS):
            headers: dict[str, str] = {}
            inject(clock, headers)
            assert extract(clock, headers).outcome == "adopted"
            assert extract(clock, far).outcome == "refused"

    together(exchange, exchange, exchange)
    assert [counters(clock)[name] for name in ("injected", "adopted", "refused")] == [3 * EVENTS] * 3


def clocks_and_sources(_: Random, folder: Path) -> None:
    """``last`` is a timestamp that the clock has issued, and a forked child can use a source that others were moving."""
    source = ManualSource(start_us=10**15)
    skewed = SkewedSource(source=source)
    clock = Clock(source=skewed)
    seen, issued = list[Timestamp | None](), [clock.now()]

    def reset() -> None:
        issued.extend(clock.reset("test") for _ in range(10 * EVENTS))

    def look() -> None:
        seen.extend(clock.last for _ in range(10 * EVENTS))

    def move() -> None:
        for _ in range(10 * EVENTS):
            source.advance(1)
            skewed.step(0.0)

    def use() -> int:
        source.advance(1)
        skewed.step(0.0)
        return skewed()

    together(reset, look, move, move, lambda: forked([use] * 3, folder))
    assert set(seen) <= set(issued)
    assert source() == (10**15 + 20 * EVENTS) * 1000


def queries(random: Random, _: Path) -> None:
    """Threads that run the same query do not disturb each other."""
    query = Stream(time="at", unit="s").window(Tumbling(10), by="key").agg(times=collect("at"))
    records = [{"at": at, "key": random.randrange(9)} for at in range(5 * EVENTS)]
    one, *others = together(*[lambda: list(query.run(records))] * 3)
    assert others == [one] * 2


@pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")
@pytest.mark.parametrize(
    "scenario",
    [
        *(merged_feeds, applied_positions, read_positions, live_events),
        *(log_records, message_headers, clocks_and_sources, queries),
    ],
)
def test_nothing_is_lost(scenario: Callable[[Random, Path], None], rng: Random, campaign: bool, tmp_path: Path) -> None:
    """Nothing is lost, twice or torn, also during collections. ``--campaign`` takes a minute for each."""
    until = time.monotonic() + CAMPAIGN_S
    with changed(sys.getswitchinterval, sys.setswitchinterval, 0.000_005):
        while True:
            collector = Running(gc.collect)
            scenario(rng, tmp_path)
            collector.result()
            if not campaign or time.monotonic() > until:
                break
