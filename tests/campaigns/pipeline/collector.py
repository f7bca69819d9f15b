"""A collector process, which appends its panes and asides to the journal of its query."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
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

_STREAM = fs.Stream(time="flocktime", max_delay=0.7)
#: Each query is named after its key. An outage causes corrections and merged sessions in the first, and asides in the second.
QUERIES = {
    "order": _STREAM.window(fs.Session(0.5), by="order", lateness=10).agg(ids=fs.collect("id")),
    "service": _STREAM.window(fs.Tumbling(0.5), by="service").agg(ids=fs.collect("id")),
}


def window_of(pane: fs.Pane) -> list[str]:
    return [pane.key, pane.start.isoformat(), pane.end.isoformat()]


def collect(name: str, mode: str, port: str, path: str) -> None:
    """Collect until SIGTERM. Unlike the services' clients, a client from a URL leaves all retries to flocktime."""

    def store(pane: fs.Pane) -> None:
        replaces = [window_of(each) for each in pane.replaces]
        journal.append(Path(path), window=window_of(pane), ids=pane.value["ids"], replaces=replaces)

    def set_aside(aside: fs.Aside) -> None:
        journal.append(Path(path), aside=aside.record["id"], position=aside.position, reason=aside.reason)

    async def collect_async() -> None:
        stop = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        async with redis.asyncio.Redis.from_url(url) as client:
            async for pane in results_async(QUERIES[name], client, "events", stop=stop, **options):
                store(pane)

    url = f"redis://127.0.0.1:{port}?socket_timeout=5&client_name={os.getpid()}"
    options = {"name": name, "retention": 0.5, "aside": set_aside}
    if mode == "asyncio":
        asyncio.run(collect_async())
    else:
        for pane in results(QUERIES[name], redis.Redis.from_url(url), "events", **options):
            store(pane)


if __name__ == "__main__":
    with (
        patch("flocktime.stream.redis._lease.LEASE_S", LEASE_S),
        patch("flocktime.stream.redis._checkpoints.SAVE_EVERY_S", SAVE_EVERY_S),
    ):
        collect(*sys.argv[1:])
