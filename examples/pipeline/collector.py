"""A collector that runs two queries over the services' events, and stores their panes in SQLite."""

import asyncio
import json
import sqlite3
from pathlib import Path

import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results_async

EVENTS = fs.Stream(time="flocktime", max_delay=1)
QUERIES = {
    "paths": EVENTS.window(fs.Session(2), by="order", lateness=300).agg(n=fs.count(), path=fs.collect("service")),
    "latency": EVENTS.window(fs.Tumbling(10), lateness=300).agg(n=fs.count(), p95=fs.quantile("ms", 0.95)),
}


def open_results(file: Path) -> sqlite3.Connection:
    db = sqlite3.connect(file)
    db.execute("""CREATE TABLE IF NOT EXISTS panes (
        name TEXT, key TEXT, epoch INTEGER, starts TEXT, ends TEXT, value TEXT,
        PRIMARY KEY (name, key, epoch, starts, ends))""")
    return db


def row_id(name: str, pane: fs.Pane) -> tuple[object, ...]:
    return name, str(pane.key), pane.epoch, pane.start.isoformat(), pane.end.isoformat()


def store(db: sqlite3.Connection, name: str, pane: fs.Pane) -> None:
    """Keep the table correct, even if a restart repeats panes or a delayed event merges sessions."""
    with db:
        for old in pane.replaces:
            db.execute("DELETE FROM panes WHERE (name, key, epoch, starts, ends) = (?, ?, ?, ?, ?)", row_id(name, old))
        db.execute("REPLACE INTO panes VALUES (?, ?, ?, ?, ?, ?)", (*row_id(name, pane), json.dumps(pane.value)))


async def run_query(client: redis.asyncio.Redis, db: sqlite3.Connection, name: str) -> None:
    async for pane in results_async(QUERIES[name], client, "events", name=name, retention=3600):
        store(db, name, pane)


async def run_queries(url: str, db: sqlite3.Connection) -> None:
    async with redis.asyncio.Redis.from_url(url, socket_timeout=5) as client, asyncio.TaskGroup() as tasks:
        for name in QUERIES:
            tasks.create_task(run_query(client, db, name))


def collect(url: str, file: Path) -> None:
    asyncio.run(run_queries(url, open_results(file)))
