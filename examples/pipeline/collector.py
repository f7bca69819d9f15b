"""A collector that runs two queries over the services' events, and stores each query's panes in an SQLite table."""

import asyncio
from pathlib import Path

import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results_async

EVENTS = fs.Stream(time="flocktime", max_delay=1).filter(lambda event: "order" in event)
QUERIES = {
    "paths": EVENTS.window(fs.Session(2), by="order", lateness=300).agg(n=fs.count(), path=fs.collect("service")),
    "latency": EVENTS.window(fs.Tumbling(10), lateness=300).agg(n=fs.count(), p95=fs.quantile("ms", 0.95)),
}


async def run_query(client: redis.asyncio.Redis, file: Path, name: str) -> None:
    source = results_async(QUERIES[name], client, "events", name=name, retention=3600)
    with fs.Table(file, name, run=source) as table:
        async for pane in source:
            await asyncio.to_thread(table.write, pane)


async def run_queries(url: str, file: Path) -> None:
    async with redis.asyncio.Redis.from_url(url, socket_timeout=5) as client, asyncio.TaskGroup() as tasks:
        for name in QUERIES:
            tasks.create_task(run_query(client, file, name))


def collect(url: str, file: Path) -> None:
    asyncio.run(run_queries(url, file))
