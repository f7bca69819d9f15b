"""A loop that ends early keeps its progress."""

import asyncio
from contextlib import aclosing, closing
from itertools import islice
from pathlib import PurePath

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import _steps, results, results_async
from tests.redis_streams.collecting import CHECKPOINT, COUNT, PAST, PATIENCE_S, fill, set_constants

pytestmark = pytest.mark.processes
OPTIONS = {"name": "test", "retention": None}


@pytest.mark.parametrize("is_async", [False, True])
def test_a_new_loop_begins_with_the_unacknowledged_pane(server, client, monkeypatch, is_async):
    """No regular checkpoint is due in between."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600, GRACE_S=PATIENCE_S)
    fill(client, 9, start=PAST, step=1000)

    async def take_async():
        async with (
            redis.asyncio.Redis.from_url(server.url, socket_timeout=PATIENCE_S) as own,
            aclosing(results_async(COUNT, own, "events", **OPTIONS)) as panes,
        ):
            return [await anext(panes) for _ in range(3)]

    def take():
        if is_async:
            return asyncio.run(take_async())
        with closing(results(COUNT, client, "events", **OPTIONS)) as panes:
            return list(islice(panes, 3))

    assert [pane.start.second for pane in take() + take()] == [0, 1, 2, 2, 3, 4]


def test_a_cancellation_that_the_client_swallows_still_ends_the_loop():
    """``asyncio.wait_for`` of Python 3.11 does that if the reply arrives at the same moment."""

    async def swallow():
        asyncio.current_task().cancel()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.sleep(0)

    async def main():
        return [pane async for pane in _steps.perform_async(_steps.awaited(swallow()), iter(()))]

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())


def test_a_query_that_began_on_an_emptied_stream_omits_no_later_window(client, collect):
    """The entries arrive between its first and its second start."""
    fill(client, 3, start=PAST)
    client.xtrim("events", 0, approximate=False)
    collect().until(lambda: client.hexists(CHECKPOINT, "state")).stop()
    fill(client, 3)
    assert collect().reach(3).total == 3


def test_a_result_of_an_unlisted_class_fails_at_the_first_pane(client, monkeypatch):
    """Otherwise the query would fail only when a checkpoint finds an undelivered pane."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    fill(client, 1, start=PAST, part="a")
    query = COUNT.windowed.agg(path=fs.apply(lambda parts: PurePath(*parts), "part"))
    with pytest.raises(fs.InvalidState, match="classes="):
        next(results(query, client, "events", **OPTIONS))
