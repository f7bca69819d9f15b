"""Creates the tables that are recorded in ``result_tables`` and ``progress_tables``, and reads their contents."""

import json
import threading
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from uuid import UUID

import redis

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream import kafka
from flocktime.stream import redis as on_redis
from tests.compatibility import kafka_job
from tests.compatibility.redis_job import START_MS
from tests.tables.storage import START, pane

QUERY = fs.Stream(max_delay=1).window(fs.Tumbling(60)).agg(n=fs.count())
KEYS = [7, "7", 0.5, None, True, ("a", 1), b"\xff", "é\0\ud83c", "x" * 98, "x" * 99, START, START.date(), UUID(int=7)]
VALUE = {
    "at": START,
    "ts": Timestamp(5),
    "price": Decimal("1.10"),
    "nan": float("nan"),
    "took": timedelta(1),
    "of": {2, 1},
}
#: The tables of ``write_results``.
WRITTEN = "on_redis", "on_kafka", "own", "batch"
#: The tables of ``follow_both``.
FOLLOWED = "on_redis", "on_kafka", "flocktime_progress", "flocktime_checkpoints", "flocktime_asides"
#: The JSON keys that were added since the latest recording. The previous release ignores them.
ADDED_KEYS = ("identity",)


def drop(database, tables):
    for name in tables:
        database.sql(f"DROP TABLE {name}")


def write_results(url):
    """Write a table for each kind of run. The sources are never read, so they do not connect."""
    source = on_redis.results(
        QUERY, redis.Redis(unix_socket_path="unused", socket_timeout=5), "events", name="paths", retention=None
    )
    fs.Table(url, "on_redis", run=source).write([pane(key, n=1) for key in KEYS])
    source = kafka.results(QUERY, {"group.id": "paths", "bootstrap.servers": ""}, "events")
    idle_correction = pane("a", n=2)._replace(kind="early", index=40, epoch=1, replaces=(pane("a"),))
    fs.Table(url, "on_kafka", run=source).write((3, [idle_correction]))
    fs.Table(url, "own", run="first").write(pane("a", **VALUE)._replace(kind="late", index=2))
    fs.Table(url, "batch").replace([pane("a", n=1)._replace(start=0.5, end=60)])


def results_in(database):
    """The columns and rows of the tables in ``WRITTEN``."""
    tables = {name: database.connection.execute(f"SELECT * FROM {name} ORDER BY key_id") for name in WRITTEN}
    return {name: ([column[:2] for column in rows.description], rows.fetchall()) for name, rows in tables.items()}


def follow_redis(url, client, *seconds):
    """Add an entry at each second, and follow until the bad entry after them."""
    for second in seconds:
        client.xadd("events", {"json": "{}"}, id=f"{START_MS + 1000 * second}-0")
    client.xadd("events", {"json": "bad"})
    stop = threading.Event()
    query = fs.Stream().window(fs.Tumbling(60)).agg(n=fs.count())
    source = on_redis.results(
        query, client, "events", name="minutes", retention=None, aside=lambda _: stop.set(), stop=stop
    )
    fs.Table(url, "on_redis").follow(source)


def follow_kafka(url, broker):
    with kafka_job.running(broker) as source, suppress(kafka_job.Drained):
        fs.Table(url, "on_kafka").follow(source)


def follow_both(url, client):
    """Stop both sources within their second window, and return their marks."""
    follow_redis(url, client, 0, 20, 40, 60, 80)
    follow_kafka(url, broker := kafka_job.Broker(end=5))
    return {"redis": client.hget("flocktime:checkpoint:{events}:minutes", "followed").decode(), "kafka": broker.commit}


def _without_added_keys(text):
    return {key: value for key, value in json.loads(text).items() if key not in ADDED_KEYS}


def progress_in(database):
    """The columns and rows of the tables in ``FOLLOWED``, without saved runs and the values that differ in each run."""
    found = {}
    for name in FOLLOWED:
        cursor = database.connection.execute(f"SELECT * FROM {name} ORDER BY 1")
        columns = dict(column[:2] for column in cursor.description)
        rows = [
            dict(zip(columns, row, strict=True), updated_at=None, token=None, state=None) for row in cursor.fetchall()
        ]
        for row in rows:
            if details := row.get("details"):
                row["details"] = _without_added_keys(details) | {"table_oid": 0, "progress_oid": 0}
            if position := row.get("position"):
                row["position"] = _without_added_keys(position)
        found[name] = columns, rows
    return found
