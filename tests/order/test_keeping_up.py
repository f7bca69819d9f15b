"""``in_order`` makes progress, in simulated time and with small shares. The oracle checks only single decisions."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Iterable
from datetime import timedelta

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import Watermark
from flocktime.order._feeds import Feeds
from flocktime.testing import ManualSource
from tests.stamps import NOW_US

STEP_S = 0.02
SHARE = 20


class Collector:
    """A consumer of event buffers and connections. A connection is a ``deque`` of what has arrived at its socket."""

    def __init__(self, monkeypatch) -> None:
        monkeypatch.setattr("flocktime.order._feeds.monotonic", lambda: self.now)
        self.now, self.source = 0.0, ManualSource(start_us=NOW_US)
        self.clock = Clock(source=self.source)
        self.received = []

    def connect(self, *inputs) -> None:
        self.inputs = inputs
        self.feeds = Feeds(inputs, Iterable, clock=self.clock, max_wait=1, max_lead=0.5, max_items=SHARE * len(inputs))

    def steps(self, seconds, *, is_reading=True):
        """Yield once for each step, in which the caller produces events. The consumer then takes up to four batches."""
        for step in range(round(seconds / STEP_S)):
            self.now += STEP_S
            self.source.advance(round(STEP_S * 1e6))
            yield step
            for _ in range(4 if is_reading else 0):
                for connection, inbox in zip(self.inputs, self.feeds.inboxes, strict=True):
                    while isinstance(connection, deque) and connection and len(inbox.arrivals) < inbox.room:
                        inbox.add(connection.popleft())
                self.feeds.release(self.now)
                self.received += self.feeds.merge.ready

    def ago(self, seconds) -> Timestamp:
        return self.clock.now() - timedelta(seconds=seconds)

    def lag_s(self, feed) -> float:
        latest = max(each.timestamp for each in self.received if each.feed == feed)
        return -self.clock.offset_of(latest).total_seconds()

    @property
    def is_in_order(self) -> bool:
        timestamps = [each.timestamp for each in self.received]
        return timestamps == sorted(timestamps) and not any(each.late for each in self.received)


@pytest.fixture
def collector(monkeypatch) -> Collector:
    return Collector(monkeypatch)


@pytest.mark.parametrize("max_delay", [None, 0.05, 0.8])
@pytest.mark.parametrize("disturbance", ["none", "pause", "burst"])
def test_the_lag_of_buffers_returns_to_normal(collector, max_delay, disturbance, seed) -> None:
    """A fast consumer catches up in order, also if more than a share of events arrives within ``max_delay``."""
    chance = random.Random(seed)
    buffers = [EventBuffer(10_000, clock=collector.clock, max_delay=max_delay) for _ in range(3)]
    collector.connect(*buffers)

    def produce(steps, per_step):
        for _ in steps:
            for buffer in chance.choices(buffers, k=per_step):
                buffer.push("event", collector.ago(chance.uniform(0, 0.04)) if max_delay else None)

    produce(collector.steps(1), 6)
    produce(collector.steps(2, is_reading=disturbance != "pause"), 150 if disturbance == "burst" else 6)
    produce(collector.steps(6), 6)
    assert collector.is_in_order
    assert min(map(collector.lag_s, range(3))) < (max_delay or 0) + 0.2


def test_a_slow_consumer_leaves_the_backlog_in_the_buffer(collector) -> None:
    """A buffer is emptied only for its own watermark, and not while its events wait for another feed."""
    buffer = EventBuffer(100, clock=collector.clock, max_delay=0.05)
    collector.connect(buffer, deque())
    for _ in collector.steps(0.9):
        buffer.push_many(range(100 - len(buffer)))
    assert buffer.stats().drained <= SHARE + 100 * 4


@pytest.mark.parametrize("speed", [1.5, 3, 50])
def test_a_feed_that_catches_up_is_awaited(collector, speed) -> None:
    """After a restart, a quiet feed's backlog waits for a busy feed that replays slowly and never fills its share."""
    stored = deque((collector.ago(10 - number / 10), "busy") for number in range(100))
    busy, quiet = deque(), deque((collector.ago(10 - number), "quiet") for number in range(10))
    collector.connect(busy, quiet)
    for _ in collector.steps(9):
        while stored and stored[0][0] < collector.ago(10 - (speed - 1) * collector.now):
            busy.append(stored.popleft())
    assert collector.is_in_order
    assert len(collector.received) == 110


def replay_beside(collector, live, *, pushes) -> None:
    """For 8 s, one feed replays a backlog at twenty times real time. The first steps each push one live event."""
    replay = deque()
    collector.connect(live, replay)
    for step in collector.steps(8):
        replay.append((collector.ago(600 - 19 * collector.now), "old"))
        if step < pushes:
            live.push("live")


@pytest.mark.parametrize("max_delay", [None, 0.05])
@pytest.mark.parametrize("overflow", ["reject", "drop_oldest"])
def test_a_replay_does_not_overflow_a_live_buffer(collector, overflow, max_delay, caplog) -> None:
    """Every live event arrives. One warning names both feeds and the capacity."""
    with EventBuffer(100, clock=collector.clock, overflow=overflow, max_delay=max_delay) as live:
        replay_beside(collector, live, pushes=400)
    list(collector.steps(3))
    assert [each.late for each in collector.received if each.event == "live"] == [False] * 400
    (warning,) = caplog.messages
    assert "waiting for feed 1" in warning
    assert "Feed 0 is an EventBuffer" in warning
    assert "capacity (now 100)" in warning


@pytest.mark.parametrize(
    ("overflow", "level", "waits"), [("reject", 50, True), ("reject", 51, False), ("block", 101, True)]
)
def test_a_buffer_waits_for_a_replay_until_it_is_half_full(collector, overflow, level, waits, caplog) -> None:
    """A buffer that blocks its producers loses nothing, so it waits even when it is full."""
    replay_beside(collector, EventBuffer(101, clock=collector.clock, overflow=overflow), pushes=SHARE + level)
    assert collector.is_in_order == waits
    assert (caplog.messages == []) == waits


def test_a_closed_buffer_waits_for_a_replay(collector) -> None:
    """It receives no more events, so it cannot overflow."""
    with EventBuffer(100, clock=collector.clock) as full:
        full.push_many(range(100))
    replay_beside(collector, full, pushes=0)
    assert {each.event for each in collector.received} == {"old"}


def test_a_buffer_near_overflow_causes_no_busy_loop(collector) -> None:
    """Its level prevents the consumer from sleeping only until the merge has seen that level."""
    live = EventBuffer(100, clock=collector.clock)
    collector.connect(live, deque())
    live.push_many(range(SHARE + 49))
    for is_news in (True, False):
        collector.feeds.release(collector.now)
        live.push("live")
        with collector.feeds.waking(lambda: None) as is_ready:
            assert is_ready == is_news


def test_a_replay_with_slow_pages_is_awaited(collector) -> None:
    """Only its first page arrives within ``max_wait`` of the other feed's events."""
    paged, quiet = deque(), deque([(collector.ago(1), "quiet")])
    collector.connect(paged, quiet)
    for step in collector.steps(3):
        if step % 30 == 29:
            paged.append((collector.ago(600 - step), "page"))
    assert [each.event for each in collector.received] == ["page"] * 5


@pytest.mark.parametrize(("speed", "warnings"), [(0.5, 0), (1, 1), (2, 0)])
def test_a_slow_clock_that_fills_its_share_is_named(collector, speed, warnings, caplog) -> None:
    """The warning appears once, and neither for a backlog that shrinks nor for a slow consumer."""
    lagging = deque()
    collector.connect(deque([(collector.ago(0), "waits")]), lagging)
    for _ in collector.steps(16):
        lagging += [(collector.ago(600 - (speed - 1) * collector.now), "event") for _ in range(SHARE)]
    assert sum("for feed 1" in message and "max_items" in message for message in caplog.messages) == warnings


def test_feeds_that_reconnect_one_after_the_other_stay_in_order(collector) -> None:
    """After an outage of all feeds, the first backlog waits ``max_wait`` for the others, although it fills its share."""
    first, second = deque(), deque()
    collector.connect(first, second)
    for step in collector.steps(8):
        if step in (250, 275):
            connection = first if step == 250 else second
            connection += [(collector.ago(5 - number / 20), "event") for number in range(100)]
    assert collector.is_in_order
    assert len(collector.received) == 200


@pytest.mark.parametrize("fault", ["dead", "heartbeats", "events", "old epoch", "bursts in a buffer"])
def test_a_slow_clock_does_not_throttle_the_others(collector, fault, seed) -> None:
    """Beside a feed that stays behind, another feed delivers many shares in each ``max_wait``."""
    chance = random.Random(seed)
    slow_clock = Clock(source=lambda: collector.source() - 600 * 10**9)
    busy, slow = deque(), EventBuffer(1_000, clock=slow_clock) if "buffer" in fault else deque()
    collector.connect(busy, slow)
    for step in collector.steps(10):
        time_us = collector.source() // 1000
        busy += [(Timestamp(time_us, logical, epoch=int(fault == "old epoch")), "event") for logical in range(5)]
        if step % 10 == 0 and fault != "dead":
            delayed = Timestamp(time_us) if fault == "old epoch" else collector.ago(600 + chance.uniform(0, 0.15))
            if "buffer" in fault:
                slow.push_many(range(3 * SHARE))
            else:
                slow.append(Watermark(delayed) if fault == "heartbeats" else (delayed, "event"))
    assert collector.lag_s(0) < 1.2
    assert not any(each.late or each.ahead for each in collector.received if each.feed == 0)


def test_the_watermark_waits_as_an_event_would(collector) -> None:
    """It follows the heartbeats of all feeds, leaves a dead feed after ``max_wait``, and never follows a fast clock."""
    healthy, dying, fast = deque(), deque(), deque()
    collector.connect(healthy, dying, fast)
    collector.feeds.tick_s = STEP_S / 2

    def lag_after(seconds, *alive):
        for _ in collector.steps(seconds):
            fast.append(Watermark(collector.ago(-3600)))
            for connection in alive:
                connection.append(Watermark(collector.clock.now()))
        return -collector.clock.offset_of(collector.feeds.watermark).total_seconds()

    assert lag_after(1, healthy, dying) == 0
    assert lag_after(5) == 5
    assert lag_after(0.5, healthy) == 5.5
    assert lag_after(2, healthy) == pytest.approx(1, abs=2 * STEP_S)
