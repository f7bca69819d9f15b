"""``in_order`` with real threads and event buffers."""

from __future__ import annotations

import gc
import re
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import count, islice, pairwise
from queue import SimpleQueue
from random import Random

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import ForkedBuffer
from flocktime.order import FeedFailed, Ordered, Watermark, in_order, merge
from flocktime.testing import ManualSource, SkewedSource
from tests.buffers import TIMEOUT_S, Running
from tests.children import forked
from tests.order.live_feed import Live
from tests.stamps import NOW_US, stamp

Pairs = list[tuple[Timestamp, int]]


def numbered(clock: Clock, rng: Random, feeds: int, events: int) -> list[Pairs]:
    """Events with ascending numbers, divided among the feeds."""
    found: list[Pairs] = [[] for _ in range(feeds)]
    for number in range(events):
        found[rng.randrange(feeds)].append((clock.now(), number))
    return found


@pytest.mark.parametrize("max_items", [3, 100, 10_000])
def test_finite_feeds_are_merged(max_items: int, rng: Random) -> None:
    """All events come out once, in the order of their timestamps and without flags, however little memory there is."""
    feeds = numbered(Clock(), rng, 3, 500)
    merged = list(in_order(*feeds, max_items=max_items, max_wait=TIMEOUT_S))
    assert [each.event for each in merged] == list(range(500))
    assert merged[0] == Ordered(*next(pair for feed in feeds for pair in feed if pair[1] == 0), feed=merged[0].feed)
    assert all(each == Ordered(each.timestamp, each.event, each.feed) for each in merged)


def test_event_buffers_with_producers() -> None:
    """Threads that answer each other push into buffers of their own. Each answer comes after its question."""
    buffers = [EventBuffer(64, clock=Clock(), overflow="block") for _ in range(3)]
    turns = [SimpleQueue[Timestamp | None]() for _ in buffers]

    def serve(index: int) -> None:
        with buffers[index] as buffer:
            while (question := turns[index].get(timeout=TIMEOUT_S)) is not None:
                buffer.clock.update(question)
                turns[(index + 1) % 3].put(buffer.push(question))
            turns[(index + 1) % 3].put(None)

    threads = [Running(lambda index=index: serve(index)) for index in range(3)]  # type: ignore[misc]
    turns[0].put(Timestamp.MIN)
    merged = in_order(*buffers, max_wait=TIMEOUT_S)
    seen = list(islice(merged, 3000))
    turns[1].put(None)
    seen += merged
    for thread in threads:
        thread.result()
    assert all(answer.event == question.timestamp for question, answer in pairwise(seen))
    assert not any(each.late or each.ahead or each.missing for each in seen)


def test_an_empty_buffer_holds_nothing_back() -> None:
    """The watermark of an empty event buffer advances with its clock, without an event."""
    live, quiet = Live(), EventBuffer(4)
    merged = in_order(live, quiet, max_wait=TIMEOUT_S)
    sent = Clock().now() + timedelta(milliseconds=20)
    live.sent.put((sent, "ahead of the quiet buffer"))
    assert next(merged) == Ordered(sent, "ahead of the quiet buffer", 0)


def test_given_timestamps_need_a_delay() -> None:
    """A buffer without a watermark is refused. With ``max_delay``, events that were pushed out of order come in order."""
    with pytest.raises(ValueError, match=r"feed 1 is an EventBuffer without a watermark. Create it with max_delay="):
        unordered = EventBuffer(4)
        unordered.push("given", Clock().now())
        in_order([], unordered)
    source = ManualSource(start_us=NOW_US)
    with EventBuffer(4, clock=Clock(source=source), max_delay=1) as buffer:
        buffer.push(5, stamp(NOW_US + 5))  # a producer may begin before the merge
        merged = in_order(buffer, clock=buffer.clock, max_wait=TIMEOUT_S)
        for microsecond in (3, 4):
            buffer.push(microsecond, stamp(NOW_US + microsecond))
    assert [each.event for each in merged] == [3, 4, 5]


def test_a_silent_feed_is_named() -> None:
    """After ``max_wait`` an event is released without the feeds that are silent. What they send later is late."""
    silent, live = Live(), Live()
    merged = in_order(silent, live, max_wait=0.01)
    first, second = Clock().now_many(2)
    live.sent.put((second, "second"))
    assert next(merged) == Ordered(second, "second", 1, missing=(0,))
    silent.sent.put((first, "first"))
    assert next(merged) == Ordered(first, "first", 0, late=True)


def test_a_watermark_releases_the_events_of_others() -> None:
    """A feed without events says how far it has got."""
    quiet, live = Live(), Live()
    merged = in_order(quiet, live, max_wait=TIMEOUT_S)
    first, second = Clock().now_many(2)
    live.sent.put((first, "event"))
    quiet.sent.put(Watermark(second))
    assert next(merged) == Ordered(first, "event", 1)


def test_an_event_from_the_future_is_released_at_once() -> None:
    """It does not wait for the silent feed, and makes the next event neither late nor wait."""
    source = ManualSource(start_us=NOW_US)
    ahead, live = Live(), Live()
    merged = in_order(ahead, live, clock=Clock(source=source), max_wait=TIMEOUT_S)
    ahead.sent.put((stamp(NOW_US + 3_600_000_000), "from the future"))
    assert next(merged) == Ordered(stamp(NOW_US + 3_600_000_000), "from the future", 0, ahead=timedelta(hours=1))
    live.sent.put((stamp(NOW_US), "now"))
    assert next(merged) == Ordered(stamp(NOW_US), "now", 1)


def test_a_clock_that_has_just_begun() -> None:
    """No time before 1970 is calculated, even while one feed has filled its share and the other is silent."""
    feed = [(Timestamp(number), number) for number in range(1, 51)]
    merged = in_order(feed, Live(), clock=Clock(source=ManualSource(start_us=0)), max_wait=0.01, max_items=6)
    assert [next(merged)[1:] for _ in feed] == [(number, 0, False, None, (1,)) for _, number in feed]


@pytest.mark.parametrize("first", [0, 3600])
@pytest.mark.parametrize("epoch", [0, 1])
def test_the_os_clock_is_set_back(epoch: int, first: int, caplog: pytest.LogCaptureFixture) -> None:
    """Events stay in order, and wait for a feed as before, because timestamps do not go back. A warning says so once.

    The same holds if the clock is set back before the first event.
    """
    source = SkewedSource(0)
    clock = Clock(source=source)
    if epoch:
        clock.advance_epoch("test", force=True)
        caplog.clear()
    buffers = [EventBuffer(100, clock=clock) for _ in range(2)]
    clock.now()
    merged = in_order(*buffers, clock=clock if epoch else Clock(source=source), max_wait=TIMEOUT_S)
    for set_back_s in range(first, 7201, 3600):
        source.set_wall(-set_back_s)
        for number in range(6):
            buffers[number % 2].push(number)
        assert [next(merged)[1:] for _ in range(6)] == [(number, number % 2, False, None, ()) for number in range(6)]
    (record,) = caplog.records
    behind = re.match(r"in_order: the OS clock is ([\d.]+) s behind the timestamps of this clock", record.getMessage())
    assert behind and 3600 - TIMEOUT_S < float(behind[1]) <= 3600


def test_time_passes_before_the_first_event_although_the_clock_is_set_back() -> None:
    """An event that is stamped and received 100 s after the start is not ahead of the clock."""
    source = SkewedSource(0)
    clock, start = Clock(source=source), Clock(source=source).now()
    merged = merge.Merge(1, clock, max_wait=1, max_lead=timedelta(seconds=1), share=10, now=0)
    source.set_wall(-3600)
    assert merged.lead.ahead(start + timedelta(seconds=100), now=100) <= timedelta(seconds=1)


def test_an_earlier_epoch_does_not_show_that_the_clock_was_set_back(caplog: pytest.LogCaptureFixture) -> None:
    """Its timestamps may be of any time: a clock in the future is why the next epoch has begun."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    clock.advance_epoch("a clock was in 2051", force=True)
    caplog.clear()
    feed = Live()
    merged = in_order(feed, clock=clock, max_wait=TIMEOUT_S)
    for timestamp in (clock.now(), stamp(NOW_US + 10**15)):
        feed.sent.put((timestamp, timestamp.epoch))
        assert next(merged).event == timestamp.epoch
    assert not caplog.records


def test_a_new_epoch_is_followed_one_step_at_a_time() -> None:
    """The clock accepts the next epoch. An epoch that it refuses counts as ahead."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    clock.now()
    merged = in_order([(stamp(NOW_US, epoch=1), "next"), (stamp(NOW_US, epoch=9), "invented")], clock=clock)
    assert {(each.event, each.ahead) for each in merged} == {("next", None), ("invented", timedelta.max)}
    assert clock.epoch == 1


def test_a_feed_that_raises_has_ended() -> None:
    """The error names the feed and has its exception as cause. Its earlier events and the other feeds continue."""
    broken, live = Live(), Live()
    merged = in_order(broken, live, max_wait=TIMEOUT_S)
    first, second = Clock().now_many(2)
    broken.sent.put((first, "before"))
    broken.sent.put(ConnectionError("reset by peer"))
    with pytest.raises(FeedFailed, match="feed 0 has failed: ConnectionError: reset by peer") as caught:
        next(merged)
    assert (caught.value.feed, type(caught.value.__cause__)) == (0, ConnectionError)
    live.sent.put((second, "after"))
    live.sent.put(None)
    assert [each.event for each in merged] == ["before", "after"]


@pytest.mark.parametrize("item", ["text", (1, 2), (Timestamp.MIN, 1, 2), None, Watermark(3)])  # type: ignore[arg-type]
def test_what_is_not_an_event_is_refused(item: object) -> None:
    """The error has the item, and the other feeds continue."""
    # The event waits for the first feed, so the error comes first, whichever thread is faster.
    merged = in_order([item], [(stamp(1), "event")], max_wait=TIMEOUT_S)  # type: ignore[list-item]
    with pytest.raises(
        FeedFailed, match=r"feed 0 must yield \(Timestamp, event\) or Watermark\(Timestamp\), got"
    ) as caught:
        next(merged)
    assert caught.value.item is item
    assert [each.event for each in merged] == ["event"]


def test_a_time_of_another_type_is_named() -> None:
    """If a feed yields another kind of time, the error says which, and how to convert it."""
    for time, name in ((datetime.now(UTC), "datetime"), (Timestamp.MIN.to_hex(), "str")):
        with pytest.raises(FeedFailed, match=rf"got \({name}, str\)\. .* Timestamp\.from_datetime"):
            next(in_order([(time, "event")]))  # type: ignore[list-item]


def test_the_time_in_a_wrong_watermark_is_named() -> None:
    """The error shows what the watermark contains, and how to convert it."""
    with pytest.raises(FeedFailed, match=r"got Watermark\(int\)\. .* convert times"):
        next(in_order([Watermark(5)]))  # type: ignore[arg-type]


def test_a_buffer_in_a_list_is_named() -> None:
    """The error names the type with the right article."""
    with pytest.raises(FeedFailed, match=r"got an EventBuffer\. Pass each feed as a separate argument"):
        next(in_order([EventBuffer(1)]))  # type: ignore[list-item]


def test_a_full_feed_is_not_read() -> None:
    """While the caller takes nothing, each feed is read up to its share of ``max_items``."""
    clock, full = Clock(), threading.Event()
    taken = [0, 0]

    def endless(index: int) -> Iterator[tuple[Timestamp, int]]:
        for number in count():
            taken[index] = number + 1
            if taken == [50, 50]:
                full.set()
            yield clock.now(), number

    merged = in_order(endless(0), endless(1), max_items=100, max_wait=TIMEOUT_S)
    assert full.wait(TIMEOUT_S)
    assert [each.late for each in islice(merged, 1000)] == [False] * 1000
    assert sum(taken) <= 1000 + 100
    merged.close()


def test_swapped_neighbours_move_few_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """If two threads write a feed, its events are sorted from the swapped one on, however many wait for another feed."""
    examined = []

    def timestamp(event: merge.Fields) -> Timestamp:
        examined.append(event)
        return event[0]

    clock = Clock(source=ManualSource(start_us=NOW_US))
    waiting = merge.Merge(2, clock, max_wait=1, max_lead=timedelta(), share=10_000, now=0)
    events = [(stamp(NOW_US - 5_000 + number), number, 0, False, None, ()) for number in range(5_000)]
    swapped = events.pop(-2)
    waiting.take(0, events, now=0)
    monkeypatch.setattr(merge, "_timestamp", timestamp)
    waiting.take(0, [swapped], now=0)
    assert len(examined) < 100
    waiting.release_all()
    assert [event.event for event in waiting.released()] == list(range(5_000))


def test_close_returns_what_was_read() -> None:
    """No event is lost: neither those that were held back, nor the one for which a feed was still waiting."""
    silent, live, others = Live(), Live(), set(threading.enumerate())
    merged = in_order(silent, live, max_wait=TIMEOUT_S)
    first, second, third = Clock().now_many(3)
    for event in [(second, "held back"), (second + timedelta(days=1), "of a wrong clock")]:
        live.sent.put(event)
    live.wait_until_asked(3)
    assert [each.event for each in merged.close()] == ["held back", "of a wrong clock"]
    assert list(merged) == []
    live.sent.put((third, "one more"))
    silent.sent.put((first, "another"))
    for thread in set(threading.enumerate()) - others:
        thread.join(TIMEOUT_S)
    assert [each.event for each in merged.close()] == ["another", "one more"]
    assert merged.close() == []


def test_close_ends_a_wait() -> None:
    """A thread that waits for the next event gets the end of the iteration."""
    live = Live()
    merged = in_order(live, EventBuffer(1), max_wait=TIMEOUT_S)
    waiting = Running(lambda: list(merged))
    live.wait_until_asked()
    merged.close()
    assert waiting.result() == []
    live.sent.put(None)


def test_several_threads_take_each_event_once(rng: Random) -> None:
    """Consumers in several threads share the events."""
    merged = in_order(*numbered(Clock(), rng, 4, 5000), max_items=64)
    consumers = [Running(lambda: [each.event for each in merged]) for _ in range(3)]
    assert sorted(event for consumer in consumers for event in consumer.result()) == list(range(5000))


def test_an_unused_iteration_stops_reading() -> None:
    """If nothing refers to the iterator any more, the threads of its feeds end."""
    read: list[int] = []

    def endless() -> Iterator[tuple[Timestamp, int]]:
        for number in count():
            read.append(number)
            yield Timestamp(number), number

    others = set(threading.enumerate())
    merged = in_order(endless(), max_items=5)
    next(merged)
    (thread,) = set(threading.enumerate()) - others
    del merged
    gc.collect()
    thread.join(TIMEOUT_S)
    assert not thread.is_alive()


def test_arguments() -> None:
    """Wrong arguments are refused at once, with the value and the limit."""
    for wrong, message in (
        ({"max_wait": -1}, "max_wait must be from 0 to 86400 seconds, got -1"),
        ({"max_lead": float("nan")}, "max_lead must be from 0 to 86400 seconds, got nan"),
        ({"max_items": 1}, "max_items must be from 2 to 16777216, got 1"),
    ):
        with pytest.raises(ValueError, match=message):
            in_order([], [], **wrong)  # type: ignore[arg-type]
    for feeds, wrong, message in (
        ((5,), {}, "feed 0 must be an Iterable or an EventBuffer, not int"),
        (((),), {"clock": 5}, "clock must be a Clock, not int"),
        (((),), {"max_wait": None}, "max_wait must be a number of seconds or a timedelta, not NoneType"),
    ):
        with pytest.raises(TypeError, match=message):
            in_order(*feeds, **wrong)  # type: ignore[arg-type]
    assert list(in_order()) == []


def test_a_forked_child_is_told(tmp_path) -> None:
    """The threads of the feeds do not exist in a forked child. There, ``next`` raises instead of waiting for ever."""
    merged = in_order(Live(), max_wait=TIMEOUT_S)

    def child():
        with pytest.raises(ForkedBuffer):
            next(merged)

    forked([child], tmp_path)
