"""Threads and asyncio, RESP2 and RESP3, and Redis Cluster give the same results and share their checkpoints."""

from __future__ import annotations

import asyncio
from contextlib import aclosing

import pytest
import redis
import redis.asyncio

from flocktime import Clock
from flocktime.stream.redis import Writer, results_async
from tests.addresses import free_port
from tests.redis_streams.collecting import PATIENCE_S, RUNNING_COUNT, fill
from tests.redis_streams.server import connect
from tests.stream.results import DeadLetters
from tests.waiting import until


async def count_to(total, client, stream="events", on_pane=None, **options):
    counts, stop = [], asyncio.Event()
    panes = results_async(RUNNING_COUNT, client, stream, name="test", retention=0, stop=stop, **options)
    async with asyncio.timeout(PATIENCE_S), client, aclosing(panes):
        async for pane in panes:
            counts.append(pane.value["n"])
            if on_pane:
                on_pane()
            if counts[-1] >= total:
                stop.set()
    return counts


def take_turns(collect, client, asynchronous, stream="events"):
    """Count three events with threads, asyncio and threads again. Return the counts of each turn."""
    writer = Writer(client, stream, clock=Clock())
    writer.push({})
    first = collect(RUNNING_COUNT, client=client, stream=stream, retention=0).reach(1).stop()
    writer.push({})
    second = asyncio.run(count_to(2, asynchronous, stream))
    writer.push({})
    third = collect(RUNNING_COUNT, client=client, stream=stream).reach(3).stop()
    writer.flush(PATIENCE_S)
    return [pane.value["n"] for pane in first.panes], second, [pane.value["n"] for pane in third.panes]


@pytest.mark.parametrize("decode_responses", [False, True])
@pytest.mark.parametrize("protocol", [2, 3])
def test_threads_and_asyncio_share_a_checkpoint(server, collect, protocol, decode_responses):
    """Synchronous and asynchronous collectors continue each other's count, with any protocol and decoding."""
    options = {"protocol": protocol, "decode_responses": decode_responses}
    asynchronous = redis.asyncio.Redis.from_url(server.url, **options)
    assert take_turns(collect, connect(server.url, **options), asynchronous) == ([1], [2], [3])


def test_streams_work_on_each_node_of_a_cluster(start_server, collect):
    """Collectors resume from their checkpoints in a cluster, with or without a hash tag in the stream's name."""
    nodes = []
    for slots in (0, 8191), (8192, 16_383):
        bus = free_port()
        nodes.append(start_server("--cluster-enabled", "yes", "--cluster-port", bus))
        nodes[-1].client.execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
    nodes[0].client.execute_command("CLUSTER", "MEET", "127.0.0.1", nodes[1].port, bus)
    until(lambda: all(node.client.cluster("INFO")["cluster_state"] == "ok" for node in nodes))
    with redis.RedisCluster.from_url(nodes[0].url, decode_responses=True) as cluster:
        for stream in "events", "{a}:events", "shop:{b}":
            asynchronous = redis.asyncio.RedisCluster.from_url(nodes[0].url, decode_responses=True)
            assert take_turns(collect, cluster, asynchronous, stream) == ([1], [2], [3])
    assert all(node.client.dbsize() for node in nodes)


def test_asyncio_filters_entries_and_awaits_asides(server, client):
    """``results_async`` applies ``where``, and awaits an ``aside`` that is a coroutine function."""
    reasons = []

    async def aside(each):
        await asyncio.sleep(0)
        reasons.append(each.reason)

    fill(client, 2, wanted=False)
    client.xadd("events", {"json": "{"})
    fill(client, 1, wanted=True)
    asynchronous = redis.asyncio.Redis.from_url(server.url)
    assert asyncio.run(count_to(1, asynchronous, aside=aside, where=lambda event: event["wanted"])) == [1]
    assert reasons == ["bad"]


def test_an_empty_store_receives_asides(server, client):
    """A callable is used even if it is falsy."""
    store = DeadLetters()
    client.xadd("events", {"json": "{"})
    fill(client, 1)
    assert asyncio.run(count_to(1, redis.asyncio.Redis.from_url(server.url), aside=store)) == [1]
    assert store == ["bad"]


def test_asyncio_retries_after_lost_replies(client, proxy):
    """``results_async`` emits each pane once although two replies are lost."""

    def disturb():
        if proxy.lost < 2:
            proxy.lose = b"EVAL"
            fill(client, 1)

    fill(client, 1)
    assert asyncio.run(count_to(3, redis.asyncio.Redis.from_url(proxy.url), on_pane=disturb)) == [1, 2, 3]
    assert proxy.lost == 2


def test_a_cancelled_task_hands_over(server, client, collect):
    """The cancellation propagates, and another collector continues the count."""
    fill(client, 1)
    asynchronous = redis.asyncio.Redis.from_url(server.url)
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(count_to(2, asynchronous, on_pane=lambda: asyncio.current_task().cancel()))
    fill(client, 1)
    collect(RUNNING_COUNT).reach(2)
