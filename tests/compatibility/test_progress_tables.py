"""``follow`` continues from the databases that are recorded in ``progress_tables/``, and writes the same progress."""

# pytest: slow

import json
import pickle
import threading
from contextlib import suppress

import pytest

import flocktime.stream as fs
from flocktime.stream._table import progress
from flocktime.stream.redis import results
from tests.compatibility import kafka_job
from tests.compatibility.redis_job import START_MS
from tests.compatibility.releases import HERE
from tests.redis_streams.server import PROGRAM, Server
from tests.tables.storage import database  # noqa: F401  # a fixture

QUERY = fs.Stream().window(fs.Tumbling(60)).agg(n=fs.count())
TABLES = "on_redis", "on_kafka", "flocktime_progress", "flocktime_checkpoints"
LATER_DETAILS = {
    "version-1": ["query", "gap_from_ms", "gap_until_ms", "omitted_until_ms", "kept_from_ms"],
    "version-2": [],
}


def follow_redis(url, client, *seconds):
    """Add an entry at each second, and follow until the bad entry after them."""
    for second in seconds:
        client.xadd("events", {"json": "{}"}, id=f"{START_MS + 1000 * second}-0")
    client.xadd("events", {"json": "bad"})
    stop = threading.Event()
    source = results(QUERY, client, "events", name="minutes", retention=None, aside=lambda _: stop.set(), stop=stop)
    fs.Table(url, "on_redis").follow(source)


def follow_kafka(url, broker):
    with kafka_job.running(broker) as source, suppress(kafka_job.Drained):
        fs.Table(url, "on_kafka").follow(source)


def write(url, client):
    """Stop both sources within their second window, and return their marks."""
    follow_redis(url, client, 0, 20, 40, 60, 80)
    follow_kafka(url, broker := kafka_job.Broker(end=5))
    return {"redis": client.hget("flocktime:checkpoint:{events}:minutes", "followed").decode(), "kafka": broker.commit}


def contents(connection):
    """The columns and rows of all tables, without the values that differ in each run."""
    found = {}
    for name in TABLES:
        cursor = connection.execute(f"SELECT * FROM {name} ORDER BY 1")
        columns = dict(column[:2] for column in cursor.description)
        rows = [dict(zip(columns, row, strict=True), updated_at=None, token=None) for row in cursor.fetchall()]
        for row in rows:
            if state := row.get("state"):
                row["state"] = state[:8], pickle.loads(state[14:])
            if details := row.get("details"):
                row["details"] = json.loads(details) | {"table_oid": 0}
        found[name] = columns, rows
    return found


def without_later_details(written, version):
    """Remove the optional keys of ``details`` that the format's later versions have added."""
    _, rows = written["flocktime_progress"]
    for row in rows:
        for key in LATER_DETAILS[version]:
            del row["details"][key]
    return written


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
@pytest.mark.parametrize("folder", sorted(HERE.glob("progress_tables/*")), ids=lambda path: path.name)
def test_both_directions(database, folder, monkeypatch):  # noqa: F811
    """New tables equal the recorded tables. The recorded checkpoints complete the open windows, and continue the counts."""
    monkeypatch.setattr(progress, "HEARTBEAT_S", 0)
    with Server() as server:
        marks = write(database.url, server.client)
        assert marks == json.loads((folder / "marks.json").read_text())
        written = without_later_details(contents(database.connection), folder.name)
        for name in TABLES:
            database.sql(f"DROP TABLE {name}")
        for statement in (folder / f"{database.kind}.sql").read_text().split(";\n"):
            database.sql(statement)
        assert contents(database.connection) == written
        server.client.xtrim("events", 0, approximate=False)
        follow_redis(database.url, server.client, 100, 130)
    follow_kafka(database.url, kafka_job.Broker(marks["kafka"]))
    for name in "on_redis", "on_kafka":
        assert database.sql(f"SELECT CAST(value AS text) FROM {name}") == [('{"n": 3}',)] * 2
    assert sorted(database.counts()) == [(7, 0, 0), (9, 0, 2)]
