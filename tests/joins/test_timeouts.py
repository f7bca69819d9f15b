"""The guide's table of unanswered requests contains the timeouts that the guide announces for each choice of time."""

# pytest: slow

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import psycopg
import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.docs.pages import source
from tests.joins.recipes import GUIDE, matcher_code
from tests.kafka_fake.cluster import START_MS, Cluster
from tests.redis_streams.server import PROGRAM, Server
from tests.repository import ROOT
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

TIMEOUT_S = 30
SERVICE_CLOCKS = 'fs.Stream(time="flocktime", max_delay=2)'
REDIS_CLOCK = "fs.Stream()"
BROKER_CLOCK = 'fs.Stream(unit="ms", max_delay=2)'


class Call(NamedTuple):
    """The response takes ``latency_s``, and needs another ``delay_s`` to reach the server. ``None`` means no response."""

    latency_s: float | None
    delay_s: float = 0


CALLS = [*(Call(second + 0.5) for second in range(20, 40)), Call(None), Call(25, delay_s=10), Call(1, delay_s=200)]


def events_with(skew_s, start_s):
    """Return each event with its arrival, in that order. The called service's clock is ahead by ``skew_s``."""

    def event(key, kind, clock_s):
        return {"id": key, "kind": kind, "flocktime": str(Timestamp(round(1e6 * (start_s + clock_s))))}

    events = [(1000, event(0, "other", 1000))]
    for key, call in enumerate(CALLS):
        events.append((key, event(key, "request", key)))
        if call.latency_s is not None:
            answered_s = key + call.latency_s
            events.append((answered_s + call.delay_s, event(key, "response", answered_s + skew_s)))
    return sorted(events, key=lambda pair: pair[0])


def announced(stream, skew_s):
    """The services' clocks add their skew to each latency, and the server's clock adds the delay of the delivery."""
    timeouts = []
    for key, call in enumerate(CALLS):
        error_s = skew_s if stream == SERVICE_CLOCKS else call.delay_s
        if call.latency_s is None or call.latency_s + error_s >= TIMEOUT_S:
            timeouts.append(key)
    return timeouts


def definition(stream):
    assert f"`{stream}`" in (ROOT / "docs" / GUIDE).read_text(encoding="utf-8")
    return matcher_code(TIMEOUT_S, stream)


def unanswered(database):
    database.sql(source(GUIDE, "CREATE VIEW unanswered"))
    return sorted(int(key) for [key] in database.sql("SELECT id FROM unanswered"))


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
@pytest.mark.parametrize("skew_s", [3, -3])
@pytest.mark.parametrize("stream", [SERVICE_CLOCKS, REDIS_CLOCK])
def test_on_redis(database, stream, skew_s, monkeypatch):
    """The guide's collector reads entries whose ids are their arrivals. A corrected timeout is not in the view."""
    monkeypatch.setenv("DATABASE_URL", database.url)
    start_s = int(time.time()) - 3600
    events = events_with(skew_s, start_s)
    is_complete = f"SELECT 1 FROM flocktime_progress WHERE complete_until > to_timestamp({start_s + 900})"
    stop = threading.Event()
    with Server() as server, ThreadPoolExecutor(1) as pool:
        for arrival_s, event in events:
            fields = {"flocktime": event.pop("flocktime"), "json": json.dumps(event)}
            server.client.xadd("events", fields, id=f"{round(1000 * (start_s + arrival_s))}-*")
        address = ("redis.Redis(", f'redis.Redis("127.0.0.1", {server.port}, ')
        collector = source(GUIDE, 'name="calls"', address, ("172_800", "172_800, stop=stop"))
        following = pool.submit(exec, definition(stream) + collector, {"stop": stop})
        try:
            until(lambda: following.done() or database.sql(is_complete), ignoring=[psycopg.errors.UndefinedTable])
        finally:
            stop.set()
        following.result()
    assert database.counts() == [(len(events), 0, 0)]
    assert unanswered(database) == announced(stream, skew_s)


@pytest.mark.parametrize("skew_s", [3, -3])
@pytest.mark.parametrize("stream", [SERVICE_CLOCKS, BROKER_CLOCK])
def test_on_kafka(database, stream, skew_s, monkeypatch):
    """A fake cluster dates each message with its arrival, as a topic with ``LogAppendTime`` does."""
    cluster = Cluster(monkeypatch, partitions=2)
    for arrival_s, event in events_with(skew_s, START_MS / 1000):
        for partition in [0, 1] if event["kind"] == "other" else [event["id"] % 2]:
            cluster.send(arrival_s, partition, **event)
    names = {}
    exec(definition(stream), names)
    fs.Table(database.url, "calls").follow(cluster.results(names["calls"]))
    assert unanswered(database) == announced(stream, skew_s)
