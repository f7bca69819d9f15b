"""``in_order`` stops cleanly, and accounts for the events that it has read."""

from __future__ import annotations

import asyncio
import gc
import sys
from contextlib import suppress
from itertools import count

import pytest

from flocktime import Clock, EventBuffer
from flocktime.order import in_order, in_order_async


def filled(*sizes):
    clock = Clock()
    buffers = [EventBuffer(100, clock=clock) for _ in sizes]
    for index, (buffer, size) in enumerate(zip(buffers, sizes, strict=True)):
        buffer.push_many([(index, number) for number in range(size)])
        buffer.close()
    return buffers


def test_close_flags_events_whose_causes_are_unread() -> None:
    """Only the events beyond the unread part of another feed have ``missing``."""
    merged = in_order(*filled(10, 1), max_items=4)
    next(merged)
    assert [(each.event, each.missing) for each in merged.close()] == [((0, 1), ()), ((1, 0), (0,))]


def closed_at(moment):
    """The events of a loop and of a handler that calls ``close`` at that call or return, and how many were read."""
    buffers = filled(5, 3)
    merged, events, calls = in_order(*buffers, max_items=4), [], count()

    def handler(frame, *_):
        if frame.f_globals["__name__"].startswith("flocktime.order") and next(calls) == moment:
            events.extend(merged.close())

    sys.setprofile(handler)
    try:
        for each in merged:
            events += [each]
    finally:
        sys.setprofile(None)
    return [each.event for each in events], sum(each.stats().drained for each in buffers), next(calls) > moment


def test_a_signal_handler_may_close_at_any_moment() -> None:
    """The call returns, and each event that has left a buffer reaches either the handler or the loop, once."""
    for moment in count():
        events, drained, was_closed = closed_at(moment)
        assert len(set(events)) == len(events) == drained, moment
        if not was_closed:
            break
    assert moment > 100


@pytest.mark.parametrize("yields_again", [True, False])
def test_aclose_returns_after_a_swallowed_cancellation(yields_again, monkeypatch) -> None:
    """The feed ends whether it then yields an event or waits again, and that event is returned."""
    monkeypatch.setattr("flocktime.order._in_order_async._CLEANUP_S", 3600 if yields_again else 0.01)

    async def feed():
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        if yields_again:
            yield Clock().now(), "last"
        await asyncio.Event().wait()

    async def main():
        merged = in_order_async(feed())
        await asyncio.sleep(0)
        return await asyncio.wait_for(merged.aclose(), 60)

    assert [each.event for each in asyncio.run(main())] == (["last"] if yields_again else [])


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("is_closed", [False, True])
def test_a_discarded_iterator_logs_its_lost_events(is_async, is_closed, caplog) -> None:
    """The warning has the number of events, and does not appear if ``close`` has returned them."""

    async def main():
        merged = (in_order_async if is_async else in_order)(*filled(5, 3))
        await anext(merged) if is_async else next(merged)
        if is_closed:
            await merged.aclose() if is_async else merged.close()

    gc.collect()
    caplog.clear()
    asyncio.run(main())
    gc.collect()
    assert ["with 7 event(s)" in message for message in caplog.messages] == ([] if is_closed else [True])
