"""A collector that runs two queries over the services' events, and stores each query's panes in an SQLite table."""

import asyncio
import threading
from pathlib import Path

import redis

import flocktime.stream as fs
from flocktime.stream.redis import results

EVENTS = fs.Stream(time="flocktime", max_delay=1).filter(lambda event: "order" in event)
QUERIES = {
    "paths": EVENTS.window(fs.Session(2), by="order", lateness=300).agg(n=fs.count(), path=fs.collect("service")),
    "latency": EVENTS.window(fs.Tumbling(10), lateness=300).agg(n=fs.count(), p95=fs.quantile("ms", 0.95)),
}


def run_query(url: str, file: Path, name: str, stop: threading.Event) -> None:
    with redis.Redis.from_url(url, socket_timeout=5) as client, fs.Table(file, name) as table:
        table.follow(results(QUERIES[name], client, "events", name=name, retention=172_800, stop=stop))


async def run_queries(url: str, file: Path) -> None:
    stop = threading.Event()
    try:
        await asyncio.gather(*(asyncio.to_thread(run_query, url, file, name, stop) for name in QUERIES))
    finally:
        stop.set()  # If a query fails or this task is cancelled, the threads must end too.


def collect(url: str, file: Path) -> None:
    asyncio.run(run_queries(url, file))
