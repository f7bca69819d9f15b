"""The parts of a pipeline that need no server: filters, tables in SQLite, and a writer on fakeredis."""

from __future__ import annotations

import json
import sqlite3
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import fakeredis

import flocktime.stream as fs
from flocktime.stream.redis import Writer
from tests.compatibility.programs import Results, at, attempt, manual_clock

STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
READINGS = [
    {"pump": 7, "at": 10, "received": 12, "bar": 2},
    {"pump": "7", "at": 50, "received": 51, "bar": 3},
    {"pump": 7, "at": 90, "received": 91, "bar": 4},
    {"pump": 7, "at": 55, "received": 200, "bar": 5},  # It is late, and joins two sessions.
]
MINUTES = STREAM.window(fs.Tumbling(60), by="pump", lateness=3600).agg(bar=fs.sum("bar"))
SESSIONS = STREAM.window(fs.Session(50), by="pump", lateness=3600).agg(bar=fs.sum("bar"))


def _selected(stream: fs.Stream) -> object:
    asides: list[fs.Aside] = []
    query = stream.window(fs.Tumbling(60)).agg(bars=fs.collect("bar"))
    panes = list(query.run([*READINGS, {"received": 201}], aside=asides.append))
    return [(pane.start, pane.value) for pane in panes], [aside.reason for aside in asides]


def filters() -> Results:
    measured = STREAM.filter(lambda record: record.get("bar"))
    yield "one filter", _selected(measured)
    yield "two filters", _selected(measured.filter(lambda record: record["bar"] % 2 == 0))
    yield "the original stream", _selected(STREAM)
    yield "a filter that raises", _selected(STREAM.filter(lambda record: record["bar"] < 4))
    yield "not callable", attempt(STREAM.filter, "bar")


@contextmanager
def _database() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder, "results.db")


def _rows(database: Path) -> object:
    with closing(sqlite3.connect(database)) as connection:
        select = "SELECT key, window_start, window_end, value, kind, run FROM results ORDER BY window_start, key_id"
        return connection.execute(select).fetchall()


def batch_tables() -> Results:
    with _database() as database, fs.Table(database, "results") as table:
        yield "replace", (table.replace(MINUTES.run(READINGS)), _rows(database))
        table.replace(MINUTES.run(READINGS[:1]), between=(0, 60))
        yield "replace a period", _rows(database)
        yield "outside the period", attempt(table.replace, MINUTES.run(READINGS), between=(0, 60))
        table.replace([])
        yield "replace with nothing", _rows(database)
        yield "write without a run", attempt(table.write, [])
        yield "malformed name", attempt(fs.Table, database, "two words")


def live_tables() -> Results:
    panes = list(SESSIONS.run(READINGS))
    with _database() as database:
        with fs.Table(database, "results", run="first") as table:
            yield "write a pane", (table.write(panes[0]), _rows(database))
            table.write(panes[1:])
            yield "merged sessions", _rows(database)
            table.write(panes)
            yield "repeated panes", _rows(database)
            yield "not a pane", attempt(table.write, READINGS)
            yield "replace with a run", attempt(table.replace, panes)
        yield "closed", attempt(table.write, panes)
        with fs.Table(database, "results", run="second") as table:
            yield "another run", attempt(table.write, panes)


def _events(client: fakeredis.FakeRedis) -> object:
    return [json.loads(fields[b"json"]) for _, fields in client.xrange("events")]


def _after_a_lost_write(**options: bool) -> object:
    """The events in Redis, which loses the second of three acknowledged writes."""
    client = fakeredis.FakeRedis(socket_timeout=5)
    writer = Writer(client, "events", clock=manual_clock(), **options)

    def send(number: int) -> None:
        writer.push({"number": number})
        writer.flush(60)

    send(1)
    [key] = client.keys("flocktime:writer:*")
    token = client.get(key)
    send(2)
    [(lost_id, _)] = client.xrevrange("events", count=1)
    client.xdel("events", lost_id)
    client.set(key, token)
    send(3)
    return _events(client)


def writers() -> Results:
    client = fakeredis.FakeRedis(socket_timeout=5)
    writer = Writer(client, "events", clock=manual_clock())
    yield "push", writer.push({"id": UUID(int=7), "price": Decimal("1.10"), "ts": at(1), "at": at(1).to_datetime()})
    yield "flush", (writer.flush(60), _events(client))
    yield "a lost write", _after_a_lost_write()
    yield "a lost write with resend", _after_a_lost_write(resend=True)
    yield "resend is not a bool", attempt(Writer, client, "events", clock=manual_clock(), resend="yes")
