"""The batches of a backlog share round trips to a distant Redis, as far as the link allows."""

import asyncio
import logging
import threading
from contextlib import aclosing

import fakeredis
import pytest
import redis
import redis.asyncio

from flocktime import Clock
from flocktime.stream.redis import Writer, results, results_async
from flocktime.stream.redis._pace import REQUEST_BATCHES, REQUEST_BYTES, Pace, Trial
from flocktime.stream.redis._scripts import TURN_BYTES
from tests.addresses import free_port
from tests.redis_streams.collecting import (
    CHECKPOINT,
    COUNT,
    FAR,
    PAST,
    PATIENCE_S,
    backup,
    calls,
    fill,
    restore,
    set_batch_entries,
    set_constants,
    stored_events,
)
from tests.redis_streams.server import connect
from tests.waiting import until

BATCH = 50_000


@pytest.fixture
def requests(monkeypatch):
    """The number of scripts in each pipeline of a synchronous client. Redis seems to be far away."""
    set_constants(monkeypatch.setattr, **FAR)
    sizes = []
    execute = redis.client.Pipeline.execute

    def counted(pipeline, **options):
        if pipeline.command_stack[0][0][0] == "EVAL":
            sizes.append(len(pipeline))
        return execute(pipeline, **options)

    monkeypatch.setattr(redis.client.Pipeline, "execute", counted)
    return sizes


def simulate(round_trip_s, bytes_per_s, *, batch=BATCH, pace=None, fails_above=float("inf")):
    """Send an endless backlog over a link, and return the batches of 30 requests. A failed request counts as 0."""
    pace = pace or Pace(redis.Redis())
    sent = []
    for _ in range(30):
        batches = 0
        while pace.has_room(batches, batches * batch):
            batches += 1
        size = batches * batch
        if size > fails_above:
            pace.note_failure(batches, size)
            sent.append(0)
        else:
            pace.note_reply(batches, size, round_trip_s + size / bytes_per_s)
            sent.append(batches)
    return sent


def test_requests_grow_with_the_distance():
    """A nearby Redis gets one batch at a time, and large batches reach the limit of bytes first."""
    assert set(simulate(0.001, 1e9)) == {1}
    assert simulate(0.1, 1e9)[3] == simulate(0.3, 1e9)[-1] == REQUEST_BATCHES
    assert max(simulate(0.1, 1e9, batch=2**20)) == REQUEST_BYTES // 2**20


@pytest.mark.parametrize("bytes_per_s", [10_000, 150_000, 1_000_000])
def test_requests_shrink_on_a_slow_link(bytes_per_s):
    """After one slow request, no request takes longer than a second, unless it has only one batch."""
    pace = Pace(redis.Redis())
    simulate(0.1, 1e9, pace=pace)
    for batches in simulate(0.1, bytes_per_s, pace=pace)[1:]:
        assert batches == 1 or 0.1 + batches * BATCH / bytes_per_s < 1


def test_a_size_that_fails_is_avoided():
    """A server can limit its buffers. The retry has one batch, and most later requests succeed."""
    sent = simulate(0.1, 1e9, fails_above=10 * BATCH)
    assert sent[sent.index(0) + 1] == 1
    assert sent.count(0) <= 4


@pytest.mark.parametrize(("bytes_per_s", "limit"), [(32_000, 1.35), (125_000, 1.1), (1e8, 0.05)])
def test_reading_ahead_is_hardly_slower_on_a_slow_uplink(bytes_per_s, limit):
    """The limits are relative to single reads, which upload no padding."""
    trial, read, total_s = Trial(), 1, 0.0
    trial.note_reply(1, 0.1)
    while read < 2000:
        batches = min(trial.batches, REQUEST_BATCHES)
        took_s = 0.1 if batches == 1 else 0.1 + batches * TURN_BYTES / bytes_per_s
        trial.note_reply(batches, took_s)
        read, total_s = read + batches, total_s + took_s
    assert total_s / (0.1 * read) < limit


def write_backlog(writer, client, events):
    """Push while the server accepts no writes, and then flush."""
    client.client_pause(1000 * PATIENCE_S, all=False)
    for event in events:
        writer.push(event)
    client.client_unpause()
    writer.flush(PATIENCE_S)


def test_a_writer_sends_a_backlog_in_few_requests(client, requests):
    """All batches after the first request share a request."""
    events = [{"n": n} for n in range(4000)]
    write_backlog(Writer(client, "events", clock=Clock()), client, events)
    assert stored_events(client) == events
    assert requests in ([7], [8])


def test_a_single_connection_keeps_its_database(server, client, requests):
    """A pipeline would use another connection, which has not selected the database."""
    single = connect(server.url, single_connection_client=True)
    single.select(1)
    write_backlog(Writer(single, "events", clock=Clock()), client, [{}] * 2000)
    assert (single.xlen("events"), requests) == (2000, [])


def test_fakeredis_accepts_a_backlog(monkeypatch):
    """A service's tests can push more than one batch."""
    set_constants(monkeypatch.setattr, BATCH_ENTRIES=2, **FAR)
    fake = fakeredis.FakeRedis()
    writer = Writer(fake, "events", clock=Clock())
    for n in range(50):
        writer.push({"n": n})
    writer.flush(PATIENCE_S)
    assert stored_events(fake) == [{"n": n} for n in range(50)]


def test_a_half_full_writer_warns_once(client, caplog):
    """The warning does not depend on the writer's thread, which is waiting for Redis."""
    writer = Writer(client, "events", clock=Clock(), capacity=10)
    client.client_pause(1000 * PATIENCE_S, all=False)
    writer.push({})
    until(lambda: client.info("clients")["blocked_clients"])
    for waiting in range(1, 11):
        writer.push({})
        assert len(caplog.messages) == (waiting >= 5)
    client.client_unpause()
    assert "half full: 5 events are waiting for Redis, and push raises BufferFull at 10" in caplog.text


def test_a_warning_that_overflows_the_buffer_stops_nothing(server, client, monkeypatch):
    """A logging handler pushes the writer's own warnings, for which the buffer has no room."""
    writer = Writer(client, "events", clock=Clock(), capacity=1)
    warnings = []

    class ToRedis(logging.Handler):
        def emit(self, record):
            warnings.append(record.getMessage())
            for _ in range(3):
                writer.push({})

    monkeypatch.setattr(logging.root, "handlers", [ToRedis()])
    server.kill()
    writer.push({"n": 1})
    until(lambda: any("retrying" in warning for warning in warnings))
    server.start()
    writer.flush(PATIENCE_S)
    assert stored_events(client)[0] == {"n": 1}


@pytest.fixture
def backlog(client, requests, monkeypatch):
    """Ten batches of ten entries each, for a collector that seems to be far away."""
    set_batch_entries(monkeypatch.setattr, 10)
    fill(client, 100, start=PAST)


def test_a_collector_reads_a_backlog_in_one_request(client, collect, backlog, requests):
    """The first batch reveals the backlog. The request leaves no fields behind."""
    collect().reach(100).stop()
    assert len(requests) == 1
    assert not [field for field in client.hkeys(CHECKPOINT) if field.startswith(b"ahead")]


def test_reading_ahead_ends_at_the_limit_of_bytes(client, collect, requests):
    """The small entries of the first batch suggest a long request, but the later entries are large."""
    fill(client, 500, start=PAST)
    fill(client, 1800, start=PAST + 1, body="x" * 2500)
    fill(client, 6000, start=PAST + 2)
    collect().reach(8300).stop()
    assert requests[0] == REQUEST_BATCHES + 1
    assert len(requests) > 1  # The backlog has fewer batches than the first request has scripts.


def test_a_server_with_small_output_buffers_is_read(client, collect, requests, caplog):
    """The server closes the connection of a request whose replies are too large. A single batch fits."""
    fill(client, 500, start=PAST)
    fill(client, 1500, start=PAST + 1, body="x" * 2500)
    client.config_set("client-output-buffer-limit", "normal 100kb 0 0")
    collector = collect().until(lambda: "retrying" in caplog.text)
    client.config_set("client-output-buffer-limit", "normal 400kb 0 0")
    collector.reach(2000)
    assert requests


def test_a_stop_discards_the_batches_that_were_read_ahead(client, collect, backlog):
    """The collector finishes only its current batch, and its successor reads the others again."""
    stop = threading.Event()
    seen = []

    def where(record):
        seen.append(record)
        if len(seen) == 15:
            stop.set()
        return True

    assert not list(results(COUNT, client, "events", name="test", retention=None, where=where, stop=stop))
    assert len(seen) == 20
    collect().reach(100)


def test_a_failover_within_a_request_is_noticed(client, collect, backlog, monkeypatch):
    """A cluster's client sends the last script to the new primary, which lacks entries that the other scripts have read."""
    execute = redis.client.Pipeline.execute

    def fail_over(pipeline, **options):
        monkeypatch.setattr(redis.client.Pipeline, "execute", execute)
        replica = backup(client)
        fill(client, 5, start=PAST)
        command, command_options = pipeline.command_stack.pop()
        replies = execute(pipeline, **options)
        restore(client, replica)
        return [*replies, client.execute_command(*command, **command_options)]

    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    monkeypatch.setattr(redis.client.Pipeline, "execute", fail_over)
    collect().reach(100).stop()


async def count_with_turns(client):
    """Return the first pane's count, and how many records were read between two turns of another task."""
    seen = []
    reads = [0]

    async def take_turns():
        while True:
            await asyncio.sleep(0)
            reads.append(len(seen))
            seen.clear()

    def where(record):
        seen.append(record)
        return True

    other = asyncio.create_task(take_turns())
    panes = results_async(COUNT, client, "events", name="async", retention=None, where=where)
    async with asyncio.timeout(PATIENCE_S), client, aclosing(panes):
        pane = await anext(panes)
    other.cancel()
    return pane.value["n"], max(reads)


def test_other_tasks_run_between_the_batches(server, client, backlog):
    """Reading ahead blocks the event loop no longer than one batch does."""
    assert asyncio.run(count_with_turns(redis.asyncio.Redis.from_url(server.url))) == (100, 10)
    assert calls(client, "hdel") == 2  # One request has read ahead, and the lease was released.


def test_a_cluster_carries_a_backlog(start_server, collect, monkeypatch, caplog):
    """The pipelines of a cluster's clients are separate classes."""
    set_constants(monkeypatch.setattr, **FAR)
    set_batch_entries(monkeypatch.setattr, 10)
    node = start_server("--cluster-enabled", "yes", "--cluster-port", free_port(), "--cluster-announce-ip", "127.0.0.1")
    node.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16_383)
    until(lambda: node.client.cluster("INFO")["cluster_state"] == "ok")
    fill(node.client, 100, start=PAST)
    with redis.RedisCluster.from_url(node.url, decode_responses=True, socket_timeout=PATIENCE_S) as cluster:
        collect(client=cluster).reach(100).stop()
        asynchronous = redis.asyncio.RedisCluster.from_url(node.url, decode_responses=True, socket_timeout=PATIENCE_S)
        assert asyncio.run(count_with_turns(asynchronous)) == (100, 10)
        assert calls(node.client, "hdel") == 4
        write_backlog(Writer(cluster, "events", clock=Clock()), node.client, [{"n": n} for n in range(100)])
    assert stored_events(node.client)[100:] == [{"n": n} for n in range(100)]
    assert not caplog.messages
