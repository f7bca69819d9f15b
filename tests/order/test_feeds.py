"""What ``in_order`` and ``in_order_async`` have in common: waking for a buffer near overflow, and errors for a list of feeds."""

from __future__ import annotations

import asyncio
import threading
from contextlib import contextmanager
from datetime import timedelta
from importlib import import_module

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import FeedFailed, in_order, in_order_async
from flocktime.order._feeds import Feeds

HOUR = 3600
PAIR = Timestamp(1), "event"


@pytest.mark.parametrize("merge", [in_order, in_order_async])
def test_a_half_full_buffer_wakes_the_consumer(merge, monkeypatch) -> None:
    """An overdue event waits for a replay. No timer expires during the test, so only the buffer's level can end that wait."""
    now, asleep = 0.0, threading.Event()
    for module in (Feeds.__module__, merge.__init__.__module__):
        monkeypatch.setattr(import_module(module), "monotonic", lambda: now)
    waking = Feeds.waking

    @contextmanager
    def observed(feeds, wake, **options):
        with waking(feeds, wake, **options) as is_ready:
            if not is_ready:
                asleep.set()
            yield is_ready

    monkeypatch.setattr(Feeds, "waking", observed)
    live, ended = EventBuffer(10), threading.Event()
    live.push_many(["live"] * 3)
    start = Clock().now() - timedelta(days=9)
    may_continue = threading.Event()

    def replay():
        yield start, "old"
        may_continue.wait()
        yield start + timedelta(days=1), "old"
        ended.wait()

    async def replay_async():
        events = replay()
        while event := await asyncio.to_thread(next, events, None):
            yield event

    async def main():
        nonlocal now
        merged = merge(live, replay() if merge is in_order else replay_async(), max_wait=HOUR, max_items=6)

        async def take():
            taking = asyncio.to_thread(next, merged, None) if merge is in_order else anext(merged)
            return (await asyncio.wait_for(taking, 30)).event

        try:
            assert await take() == "old"
            now = 0.9 * HOUR
            may_continue.set()
            assert await take() == "old"
            now = 1.1 * HOUR
            asleep.clear()
            waiting = asyncio.create_task(take())
            assert await asyncio.to_thread(asleep.wait, 30)
            live.push_many(["live"] * 5)
            assert await waiting == "live"
        finally:
            may_continue.set()
            ended.set()
            if merge is in_order:
                merged.close()
            else:
                await merged.aclose()

    asyncio.run(main())


@pytest.mark.parametrize("feed", [EventBuffer(1), [PAIR], (PAIR, PAIR), [], iter([PAIR])])
def test_the_error_for_a_list_of_feeds_names_the_remedy(feed) -> None:
    """``in_order`` can tell only from the first item, because a list is a valid feed."""
    with pytest.raises(FeedFailed, match="Pass each feed as a separate argument"):
        next(in_order([feed, feed]))
    with pytest.raises(TypeError, match="Pass each feed as a separate argument"):
        in_order_async([feed, feed])


def test_a_list_of_pairs_is_one_feed() -> None:
    """That also holds if its events are lists of pairs."""
    pairs = [(Timestamp(1), [PAIR]), (Timestamp(2), [PAIR])]
    assert [each[:2] for each in in_order(pairs)] == pairs


@pytest.mark.parametrize(("pushed", "warnings"), [(10, 0), (11, 1)])
def test_a_paused_buffer_that_overflows_is_reported_once(pushed, warnings, caplog) -> None:
    """It waits for a silent feed."""
    live = EventBuffer(10, overflow="drop_oldest")
    feeds = Feeds((live, []), list, clock=None, max_wait=HOUR, max_lead=1, max_items=6)
    for count in (3, pushed, 0):
        live.push_many(range(count))
        feeds.release(0)
    assert caplog.text.count("has dropped or rejected") == warnings


def test_an_idle_buffer_is_not_missing_at_close() -> None:
    """Its watermark had passed the event at the latest merge, although no event was waiting then."""
    feeds = Feeds(([], EventBuffer(10)), list, clock=None, max_wait=HOUR, max_lead=1, max_items=6)
    feeds.release(0)
    feeds.inboxes[0].add(PAIR)
    feeds.close()
    assert [each.missing for each in feeds.merge.released()] == [()]
