"""A collector keeps its lease while a window closes, however long its keys take together."""

import asyncio
import threading
from contextlib import aclosing, closing
from itertools import islice
from types import SimpleNamespace

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results, results_async
from flocktime.stream.redis._collecting import collector, lease
from tests.redis_streams.collecting import CHECKPOINT, PAST, fill, set_constants

pytestmark = pytest.mark.processes

KEYS = 5


def windows(window, **options):
    return lambda slow: fs.Stream().window(window, by="key", **options).agg(n=fs.apply(slow, "key"))


QUERIES = {
    "tumbling": windows(fs.Tumbling(60)),
    "lateness": windows(fs.Tumbling(60), lateness=60),
    "trigger": windows(fs.Tumbling(60), early=fs.Every(10)),
    "sliding": windows(fs.Sliding(120, 60)),
    "session": windows(fs.Session(60)),
    "scan": lambda slow: fs.Stream().scan(lambda state, event: (state, slow(event)), by="key", expire=None),
}


@pytest.fixture
def clock(client, monkeypatch):
    """The collector's monotonic time. The stream has one overdue event for each key."""
    clock = SimpleNamespace(now=0)
    set_constants(monkeypatch.setattr, LEASE_S=15, SAVE_EVERY_S=3600)
    for module in collector, lease:
        monkeypatch.setattr(module, "monotonic", lambda: clock.now)
    for key in range(KEYS):
        fill(client, 1, start=PAST, key=key)
    return clock


def first_panes(query, server, is_async=False):
    async def read():
        async with redis.asyncio.Redis.from_url(server.url, socket_timeout=10) as connection:
            panes = results_async(query, connection, "events", name="test", retention=None)
            async with aclosing(panes):
                return [await anext(panes) for _ in range(KEYS)]

    if is_async:
        return asyncio.run(read())
    with closing(results(query, server.client, "events", name="test", retention=None)) as panes:
        return list(islice(panes, KEYS))


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("closer", ["tick", "record"])
@pytest.mark.parametrize("kind", QUERIES)
def test_the_lease_is_renewed_between_keys(server, client, clock, kind, closer, is_async):
    """Each key takes 4 s, and is computed once. The lease keeps its length, so a failover stays quick."""
    serials = []

    def slow(_):
        serials.append(int(client.hget(CHECKPOINT, "serial")))
        clock.now += 4
        return 1

    if closer == "record":
        fill(client, 1, start=PAST + 600_000, key="later")
    panes = first_panes(QUERIES[kind](slow), server, is_async)
    assert [pane.key for pane in panes] == list(range(KEYS))
    assert serials[:KEYS] == list(range(serials[0], serials[0] + KEYS))
    assert client.hget(CHECKPOINT, "lease") == b"15000"


@pytest.mark.parametrize(("seconds", "lease_ms"), [(10, 30_000), (10_000, 45_000)])
def test_one_slow_key_lengthens_the_lease(server, client, clock, seconds, lease_ms):
    """The lease at most triples, because the process may only have been frozen."""

    def slow(keys):
        if list(keys) == [0]:
            clock.now += seconds

    first_panes(QUERIES["tumbling"](slow), server)
    assert int(client.hget(CHECKPOINT, "lease")) == lease_ms


def test_a_displaced_collector_lengthens_the_lease_of_its_successor(client, clock):
    """The successor needs just as long for that key, and would otherwise be displaced in turn."""
    stop = threading.Event()

    def slow(_):
        clock.now += 20
        client.hset(CHECKPOINT, "owner", "successor")
        stop.set()

    assert list(results(QUERIES["scan"](slow), client, "events", name="test", retention=None, stop=stop)) == []
    assert client.hmget(CHECKPOINT, "owner", "lease") == [b"successor", b"45000"]


def test_the_lease_shrinks_only_after_an_hour_without_a_long_pause(client, clock):
    """Otherwise a key that is slow in every window would cause a takeover each hour."""
    held = lease.Lease(client, "events", "test")
    lengths = []
    for pause_s in 20, 19, 0, 0:
        clock.now += 3000
        held.outlast(pause_s)
        lengths.append(held.length_s)
    assert lengths == [60, 60, 60, 15]
