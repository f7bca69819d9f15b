"""``linger`` with threads and asyncio. It lasts an hour here, so only the cause under test can end it."""

from __future__ import annotations

import asyncio
import math
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from importlib import import_module

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import FeedFailed, Watermark, in_order, in_order_async
from flocktime.order._feeds import Feeds
from flocktime.testing import ManualSource
from tests.buffers import TIMEOUT_S
from tests.order.live_feed import Live
from tests.order.oracle import Oracle
from tests.stamps import NOW_US, stamp

HOUR = 3600


class Feed(Live):
    """A live feed for both kinds of merge."""

    async def __aiter__(self):
        items = iter(self)
        while item := await asyncio.to_thread(next, items, None):
            yield item

    def send(self, *items):
        """Return once the merge has read these items and asks for more."""
        for item in items:
            self.sent.put(item)
        self.wait_until_asked(len(items))


class Consumer:
    """Iterates in the main thread, with a monotonic clock that only the test advances."""

    def __init__(self, merge, runner):
        self.merge, self.runner, self.now = merge, runner, 0.0
        self.asleep, self.returned = threading.Event(), threading.Event()

    def start(self, *feeds, linger=HOUR, **options):
        """Merge one event, because the first merge never lingers. The smallest timestamp waits for no other feed."""

        async def create():
            self.merged = self.merge(*feeds, max_wait=HOUR, linger=linger, **options)
            for feed in self.live:
                await asyncio.to_thread(feed.wait_until_asked)
            if self.live:
                await asyncio.to_thread(feeds[0].send, (Timestamp.MIN, "first"))
            else:
                feeds[0].push("first")

        self.live = [feed for feed in feeds if isinstance(feed, Feed)]
        self.runner.run(create())
        assert self.take().event == "first"

    def take(self):
        """The next event, or ``None`` at the end."""

        async def take_async():
            return await anext(self.merged, None)

        watchdog = threading.Timer(TIMEOUT_S, self.close)
        watchdog.start()
        self.returned.clear()
        try:
            return next(self.merged, None) if self.merge is in_order else self.runner.run(take_async())
        finally:
            watchdog.cancel()
            self.returned.set()

    def take_after(self, action):
        """The next event. Another thread calls ``action`` once the consumer lingers."""

        def act():
            assert self.asleep.wait(TIMEOUT_S), "the consumer did not linger"
            action()

        self.asleep.clear()
        with ThreadPoolExecutor(1) as thread:
            acting = thread.submit(act)
            event = self.take()
            self.runner.run(asyncio.to_thread(acting.result))
        return event

    def close(self):
        """Close the merge from another thread."""
        if self.merge is in_order:
            return self.merged.close()
        return asyncio.run_coroutine_threadsafe(self.merged.aclose(), self.runner.get_loop()).result(TIMEOUT_S)


@pytest.fixture(params=[in_order, in_order_async])
def consumer(request, monkeypatch):
    waking = Feeds.waking

    @contextmanager
    def observed(feeds, wake, *, is_lingering=False):
        with waking(feeds, wake, is_lingering=is_lingering) as is_ready:
            if is_lingering and not is_ready:
                consumer.asleep.set()
            yield is_ready

    monkeypatch.setattr(Feeds, "waking", observed)
    for module in (Feeds.__module__, request.param.__init__.__module__):
        monkeypatch.setattr(import_module(module), "monotonic", lambda: consumer.now)
    with asyncio.Runner() as runner:
        runner.get_loop().set_default_executor(ThreadPoolExecutor(8))  # Each blocked feed occupies a thread.
        consumer = Consumer(request.param, runner)
        yield consumer
        for feed in consumer.live:
            feed.sent.put(None)
        runner.run(asyncio.to_thread(consumer.close))


def test_the_events_of_a_linger_leave_as_the_oracle_says(consumer, rng) -> None:
    """Skewed feeds go back and fall silent. What arrives during a linger is merged at once, with the usual order and flags."""
    source, feeds, lead = ManualSource(NOW_US), [Feed() for _ in range(4)], timedelta(minutes=10)
    consumer.start(*feeds, clock=Clock(source=source), max_lead=lead, max_items=4 * 40)
    oracle = Oracle(4, HOUR, lead, share=40)
    oracle.take(0, [(Timestamp.MIN, "first", timedelta())], 0)

    def at(minutes):
        return stamp(source() // 1000) + timedelta(minutes=minutes)

    def send(index, events):
        items = [(at(minutes), event, timedelta(minutes=minutes)) for minutes, event in events]
        oracle.take(index, items, consumer.now)
        feeds[index].send(*[Watermark(time) if event is None else (time, event) for time, event, _ in items])

    def arrive():
        consumer.now += HOUR / 2
        source.advance(HOUR // 2 * 1_000_000)
        for index, skew in enumerate((5, -20, -100)):
            send(index, [(skew - rng.randrange(40), rng.random()) for _ in range(rng.randrange(4))])
        # The last feed ends the linger with a full share, and its event always leaves.
        send(3, [(999, "ahead")] + [(0, None)] * (oracle.connections[3].room - 1))

    oracle.release(0, at(0))
    for _ in range(12):
        first = consumer.take_after(arrive)
        expected = oracle.release(consumer.now, at(0))
        assert [first, *(consumer.take() for _ in expected[1:])] == expected


@pytest.mark.parametrize(
    ("capacity", "max_items", "count"), [(1, 100, 1), (5, 100, 3), (8, 100, 4), (100, 4, 3)], ids=str
)
@pytest.mark.parametrize("overflow", ["block", "drop_oldest"])
def test_a_buffer_ends_the_linger_before_it_is_full(consumer, capacity, max_items, count, overflow) -> None:
    """A buffer is read once it is half full or can fill its share, in which the first event still counts."""
    buffer = EventBuffer(capacity, overflow=overflow)
    consumer.start(buffer, max_items=max_items)
    first = consumer.take_after(partial(buffer.push_many, range(count)))
    assert [first.event, *(consumer.take().event for _ in range(1, count))] == list(range(count))


def test_a_full_share_ends_the_linger(consumer) -> None:
    """The earlier events do not end it, so the last event can still overtake them."""
    feed = Feed()
    consumer.start(feed, max_items=4)
    events = [(Timestamp(number), number) for number in (3, 2, 1)]
    assert consumer.take_after(partial(feed.send, *events)).event == 1


def test_a_backlog_never_lingers(consumer) -> None:
    """Many shares pass although no time does."""
    buffer = EventBuffer(1000)
    consumer.start(buffer, max_items=4)
    buffer.push_many(range(110))
    assert [consumer.take().event for _ in range(100)] == list(range(100))
    assert not consumer.asleep.is_set()


@pytest.mark.parametrize(
    ("linger", "passed_s", "lingers"), [(0, 0, False), (HOUR, HOUR, False), (timedelta(hours=1), HOUR - 0.001, True)]
)
def test_an_event_waits_only_for_the_rest_of_the_linger(consumer, linger, passed_s, lingers) -> None:
    """The linger counts from the previous merge, and expires by itself."""
    buffer = EventBuffer(100)
    consumer.start(buffer, linger=linger)
    consumer.now += passed_s
    buffer.push("next")
    assert consumer.take().event == "next"
    assert consumer.asleep.is_set() == lingers


@pytest.mark.parametrize("is_buffer", [False, True])
def test_the_end_of_a_feed_ends_the_linger(consumer, is_buffer) -> None:
    """Its last event leaves, and the iteration ends without another linger."""
    feed = EventBuffer(100) if is_buffer else Feed()
    consumer.start(feed)

    def end():
        if is_buffer:
            feed.push("last")
            feed.close()
        else:
            feed.send((Timestamp(1), "last"))
            feed.sent.put(None)

    assert consumer.take_after(end).event == "last"
    consumer.asleep.clear()
    assert consumer.take() is None
    assert not consumer.asleep.is_set()


@pytest.mark.parametrize("failure", [ConnectionError("reset"), "not an event"])
def test_a_failure_ends_the_linger(consumer, failure) -> None:
    """``FeedFailed`` is raised, and the event of the other feed follows without another linger."""
    healthy, broken = Feed(), Feed()
    consumer.start(healthy, broken)

    def fail():
        healthy.send((Timestamp(1), "kept"))
        broken.sent.put(failure)

    with pytest.raises(FeedFailed, match="feed 1"):
        consumer.take_after(fail)
    assert consumer.take().event == "kept"


def test_close_ends_the_linger(consumer) -> None:
    """The loop ends. ``close`` returns what was read from an iterable, and unread events stay in their buffer."""
    feed, buffer, rest = Feed(), EventBuffer(100), []
    consumer.start(feed, buffer)

    def close():
        feed.send((Timestamp(1), "read"))
        buffer.push("unread")
        rest.extend(consumer.close())

    assert consumer.take_after(close) is None
    assert [each.event for each in rest] == ["read"]
    assert [event for _, event in buffer.drain()] == ["unread"]


@pytest.mark.skipif(sys.platform == "win32", reason="needs pthread_kill")
def test_ctrl_c_ends_the_linger_and_loses_nothing(consumer) -> None:
    """``KeyboardInterrupt`` is raised, and the iteration can continue. With asyncio, the signal cancels ``anext``."""
    buffer = EventBuffer(100)
    consumer.start(buffer)

    def interrupt():
        buffer.push("kept")
        signal.pthread_kill(main, signal.SIGINT)
        # CPython overlooks a signal that arrives just before a blocking call, until another signal interrupts that call.
        while not consumer.returned.wait(0.01):
            signal.pthread_kill(main, signal.SIGUSR2)

    main = threading.get_ident()
    handlers = {signal.SIGINT: signal.default_int_handler, signal.SIGUSR2: lambda *_: None}
    previous = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    try:
        with pytest.raises(KeyboardInterrupt):
            consumer.take_after(interrupt)
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
    assert consumer.take_after(buffer.close).event == "kept"


@pytest.mark.parametrize("merge", [in_order, in_order_async])
@pytest.mark.parametrize(
    ("linger", "error", "message"),
    [
        *[(value, ValueError, "linger") for value in (-1, timedelta(seconds=-1), math.nan, math.inf)],
        *[(value, TypeError, "linger") for value in ("0.02", True)],
        (20, ValueError, r"linger \(20 s\) exceeds max_wait \(1 s\).*0\.02"),
    ],
)
def test_a_bad_linger_is_refused(merge, linger, error, message) -> None:
    """The call itself raises, and the message contains the argument's name."""
    with pytest.raises(error, match=message):
        merge(EventBuffer(1), linger=linger)
