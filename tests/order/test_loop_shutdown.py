"""At its shutdown, asyncio closes the generators that are still suspended. Our clean-ups in them finish without a warning."""

import asyncio

import pytest

from flocktime import Clock
from flocktime.flock import Flock
from flocktime.order import in_order_async

pytestmark = pytest.mark.filterwarnings("error")


def leave_suspended(generator):
    """Return the generator's first item. The caller's reference keeps the generator alive until the shutdown."""

    async def main():
        return await anext(generator)

    return asyncio.run(main())


def test_a_flock_is_closed(caplog):
    """If the clean-up raised a warning, asyncio would only log it, and the member would keep running."""

    async def flocks():
        async with Flock(listen="127.0.0.1:0") as flock:
            yield flock

    flock = leave_suspended(flocks())
    state = flock.state
    flock.close()
    assert state == "stopped"
    assert "ResourceWarning" not in caplog.text


def test_aclose_returns_the_events(caplog):
    """By then, asyncio has cancelled the task that reads the feed."""
    left = []

    async def feed():
        for number, timestamp in enumerate(Clock().now_many(10)):
            yield timestamp, number
        await asyncio.Event().wait()

    async def events():
        merged = in_order_async(feed())
        try:
            yield await anext(merged)
        finally:
            left.extend(await merged.aclose())

    first = leave_suspended(events())
    assert [each.event for each in (first, *left)] == list(range(10))
    assert not caplog.records
