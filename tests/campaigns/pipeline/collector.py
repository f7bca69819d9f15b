"""A collector process, which fills a ``Table``. The journal of its query gets the asides, and the panes of a loop."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import threading
from pathlib import Path
from unittest.mock import patch

import redis
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results, results_async
from tests.campaigns.pipeline import journal

#: Both are shorter than the defaults, so that a short run contains several takeovers and many checkpoints.
LEASE_S = 2.0
SAVE_EVERY_S = 0.7

_STREAM = fs.Stream(time="flocktime", max_delay=0.7).filter(lambda event: "order" in event)
#: Each query is named after its key. An outage causes corrections and merged sessions in the first, and asides in the second.
QUERIES = {
    "order": _STREAM.window(fs.Session(0.5), by="order", lateness=10).agg(ids=fs.collect("id")),
    "service": _STREAM.window(fs.Tumbling(0.5), by="service").agg(ids=fs.collect("id")),
}


def window_of(pane: fs.Pane) -> list[str]:
    """The key and the bounds, in the format of a table in SQLite."""
    return [pane.key, *(time.isoformat(" ", "microseconds") for time in (pane.start, pane.end))]


def collect(name: str, sink: str, mode: str, port: str, path: str, database: str) -> None:
    """Collect until SIGTERM. Unlike the services' clients, a client from a URL leaves all retries to flocktime."""

    def record(pane: fs.Pane) -> None:
        replaces = [window_of(each) for each in pane.replaces]
        journal.append(Path(path), window=window_of(pane), ids=pane.value["ids"], replaces=replaces)

    def set_aside(aside: fs.Aside) -> None:
        journal.append(Path(path), aside=aside.record["id"], position=aside.position, reason=aside.reason)

    async def collect_async() -> None:
        stop = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        async with redis.asyncio.Redis.from_url(url) as client:
            source = results_async(QUERIES[name], client, "events", stop=stop, **options)
            with fs.Table(database, "panes", run=source) as table:
                async for pane in source:
                    await asyncio.to_thread(table.write, pane)
                    record(pane)

    async def follow_in_thread() -> None:
        stop = threading.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        await asyncio.to_thread(follow, stop)

    def follow(stop: threading.Event | None = None) -> None:
        with fs.Table(database, "panes") as table:
            table.follow(results(QUERIES[name], redis.Redis.from_url(url), "events", stop=stop, **options))

    url = f"redis://127.0.0.1:{port}?socket_timeout=5&client_name={os.getpid()}"
    options = {"name": name, "retention": 0.5, "aside": set_aside}
    if mode == "asyncio":
        asyncio.run(follow_in_thread() if sink == "follow" else collect_async())
    elif sink == "follow":
        follow()
    else:
        source = results(QUERIES[name], redis.Redis.from_url(url), "events", **options)
        with fs.Table(database, "panes", run=source) as table:
            for pane in source:
                table.write(pane)
                record(pane)


if __name__ == "__main__":
    with (
        patch("flocktime.stream.redis._collecting.lease.LEASE_S", LEASE_S),
        patch("flocktime.stream.redis._collecting.checkpoints.SAVE_EVERY_S", SAVE_EVERY_S),
    ):
        collect(*sys.argv[1:])
