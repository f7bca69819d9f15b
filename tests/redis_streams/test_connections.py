"""Connections that a firewall drops silently, and uploads that outlast the client's timeout."""

import asyncio
import subprocess
import threading
from contextlib import aclosing
from unittest.mock import MagicMock

import pytest
import redis
import redis.asyncio
import trustme

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream.redis import Writer, results_async
from flocktime.stream.redis._collecting import lease
from flocktime.stream.redis._scripts import CLAIM
from flocktime.stream.redis._writing import dropped
from tests.addresses import free_port
from tests.children import forked
from tests.distance import DelayingProxy
from tests.redis_streams.collecting import PATIENCE_S, calls, fill, set_constants
from tests.redis_streams.server import Sentinel, connect
from tests.waiting import until

#: ``flush`` gives up long before this timeout, so a test fails if the writer waits for it.
PATIENT = {"socket_timeout": 3600}
TEXTS = fs.Stream().window(fs.Session(86_400)).agg(texts=fs.collect("text"))


@pytest.fixture
def link(server):
    with DelayingProxy(server.port) as proxy:
        yield proxy


@pytest.fixture
def idle(server, monkeypatch):
    """Each batch counts as following an idle period."""
    set_constants(monkeypatch.setattr, IDLE_S=0, SILENCE_S=0.02, CHECK_S=3600)


def url_of(link):
    return f"redis://127.0.0.1:{link.port}"


def deliver(writer):
    writer.push({})
    writer.flush(PATIENCE_S)


def accepted_connections(client):
    return client.info("stats")["total_connections_received"]


def deliver_around_a_drop(client, *links):
    writer = Writer(client, "events", clock=Clock())
    deliver(writer)
    for link in links:
        link.drop_silently()
    deliver(writer)


@pytest.mark.parametrize(
    "options",
    [{}, {"protocol": 2}, {"protocol": 3}, {"single_connection_client": True}],
    ids=str,
)
def test_an_idle_writer_replaces_a_dropped_connection(client, link, idle, caplog, options):
    """The event is stored once, without a timeout or a warning."""
    deliver_around_a_drop(connect(url_of(link), **PATIENT, **options), link)
    assert client.xlen("events") == 2
    assert not caplog.messages


def test_the_health_check_of_the_client_does_not_delay_the_event(client, link, idle):
    """That check is due after an idle period, and would wait for the whole timeout."""
    shared = connect(url_of(link), health_check_interval=3600, **PATIENT)
    with shared.client() as borrower:
        borrower.connection.next_health_check = -1
    link.drop_silently()
    deliver(Writer(shared, "events", clock=Clock()))
    assert client.xlen("events") == 1


@pytest.mark.parametrize("kind", [redis.ConnectionPool, redis.BlockingConnectionPool])
def test_the_first_event_passes_several_dropped_connections(client, link, monkeypatch, kind):
    """The program has filled the pool long before its first push."""
    set_constants(monkeypatch.setattr, SILENCE_S=0.02)
    shared = redis.Redis(connection_pool=kind.from_url(url_of(link), max_connections=5, **PATIENT))
    for borrower in [shared.client() for _ in range(5)]:
        borrower.close()
    link.drop_silently()
    writer = Writer(shared, "events", clock=Clock())
    deliver(writer)
    deliver(writer)
    assert client.xlen("events") == 2


def test_a_dropped_connection_does_not_block_the_check_for_lost_batches(client, link, idle, monkeypatch):
    """A process that resumes after a suspension can run that check before its next batch."""
    set_constants(monkeypatch.setattr, CHECK_S=0.02)
    writer = Writer(connect(url_of(link), **PATIENT), "events", clock=Clock())
    deliver(writer)
    is_dropped = threading.Event()

    def drop_before_the_next_check(*_):
        if not is_dropped.is_set():
            link.drop_silently()
            is_dropped.set()
        return True

    monkeypatch.setattr("flocktime.stream.redis._writing.sender.allows_idle_calls", drop_before_the_next_check)
    assert is_dropped.wait(PATIENCE_S)
    until(lambda: link.connections > 1)
    deliver(writer)
    assert client.xlen("events") == 2


def test_connections_to_the_primary_and_to_a_sentinel_are_replaced(client, link, idle):
    """To reconnect, the client must first ask the Sentinel."""
    with Sentinel(link) as sentinel, DelayingProxy(sentinel.port) as link_to_sentinel:
        sentinels = redis.Sentinel([("127.0.0.1", link_to_sentinel.port)], **PATIENT)
        deliver_around_a_drop(sentinels.master_for("shop"), link, link_to_sentinel)
    assert client.xlen("events") == 2


def test_a_connection_to_a_node_of_a_cluster_is_replaced(start_server, idle):
    """The writer tests the connection to the node that has its stream.

    It opens no connection for a comparison. If the node were lost, that connection would delay the failover by a timeout.
    """
    node = start_server("--cluster-enabled", "yes", "--cluster-port", free_port())
    node.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16_383)
    until(lambda: node.client.cluster("INFO")["cluster_state"] == "ok")
    with DelayingProxy(node.port) as link:
        address = "127.0.0.1", link.port
        with redis.RedisCluster(*address, address_remap=lambda _: address, **PATIENT) as cluster:
            cluster.ping()
            opened = link.connections
            link.drop_silently()
            deliver(Writer(cluster, "events", clock=Clock()))
            assert link.connections == opened + 1
            deliver_around_a_drop(cluster, link)
    assert node.client.xlen("events") == 3


def with_cache(url, monkeypatch):
    """Return a client with client-side caching, which redis-py otherwise allows only from Redis 7.4."""
    cache = pytest.importorskip("redis.cache")
    monkeypatch.setattr(redis.connection.CacheProxyConnection, "MIN_ALLOWED_VERSION", "7.0.0")
    return connect(url, protocol=3, cache_config=cache.CacheConfig(), **PATIENT)


def test_an_unread_invalidation_does_not_hide_a_dropped_connection(client, link, idle, monkeypatch):
    """The server has sent the invalidation before the firewall dropped the connection."""
    shared = with_cache(url_of(link), monkeypatch)
    with shared.client() as borrower:
        borrower.get("settings")
        client.set("settings", 1)
        until(borrower.connection.can_read)
    link.drop_silently()
    deliver(Writer(shared, "events", clock=Clock()))
    assert client.xlen("events") == 1


@pytest.mark.parametrize("kind", ["plain", "blocking", "single", "cache"])
@pytest.mark.parametrize("state", ["closed by the server", "closed by the client"])
def test_only_the_call_itself_connects(server, client, monkeypatch, kind, state):
    """If the server were lost, a test that connects would double the wait for the timeout."""
    if kind == "cache":
        shared = with_cache(server.url, monkeypatch)
    elif kind == "blocking":
        shared = redis.Redis(connection_pool=redis.BlockingConnectionPool.from_url(server.url, **PATIENT))
    else:
        shared = connect(server.url, single_connection_client=kind == "single", **PATIENT)
    connection_id = shared.client_id()
    if state == "closed by the server":
        client.client_kill_filter(_id=connection_id)
    else:
        shared.connection_pool.disconnect()
    before = accepted_connections(client)
    dropped.close_if_dropped(shared, "events")
    assert accepted_connections(client) == before


def test_only_the_call_itself_connects_after_a_fork(server, client, tmp_path):
    """The parent's connection is open, but the child's pool would replace it."""
    shared = connect(server.url, **PATIENT)
    shared.client_id()
    before = accepted_connections(client)
    forked([lambda: dropped.close_if_dropped(shared, "events")], tmp_path)
    assert accepted_connections(client) == before


def test_a_failing_test_does_not_delay_the_event(server, client, idle, monkeypatch, caplog):
    """A program's own kind of pool can lack the undocumented attributes of redis-py."""
    monkeypatch.setattr(dropped, "_lends_without_connecting", MagicMock(side_effect=AttributeError))
    deliver(Writer(connect(server.url), "events", clock=Clock()))
    assert (client.xlen("events"), caplog.messages) == (1, [])


DISTANT_JOB = """
import sys, redis
from flocktime import Clock
from flocktime.stream.redis import Writer
from flocktime.stream.redis._writing import dropped, sender

dropped.SILENCE_S = 0.02
sender.EXIT_S = 3600
client = redis.Redis.from_url(sys.argv[1], ssl_ca_certs=sys.argv[2], client_name="job", socket_timeout=3600)
client.get("settings")
print("connected", flush=True)
input()
Writer(client, "events", clock=Clock()).push({})
"""


def test_an_exit_over_a_slow_link_waits_for_no_second_handshake(start_server, python, tmp_path):
    """The connection for the comparison gives up before its own ``PING``, and the event uses the job's connection."""
    authority, trusted, identity = trustme.CA(), tmp_path / "authority.pem", tmp_path / "identity.pem"
    authority.cert_pem.write_to_path(trusted)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(identity)
    port, files = free_port(), ["--tls-cert-file", identity, "--tls-key-file", identity]
    client = start_server("--tls-port", port, "--tls-auth-clients", "no", *files).client
    with DelayingProxy(port) as link:
        url = f"rediss://127.0.0.1:{link.port}"
        job = python("-c", DISTANT_JOB, url, trusted, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert job.stdout.readline() == "connected\n"
        link.rtt_s = 0.4
        job.communicate("\n")
        assert link.connections <= 2
    assert client.xlen("events") == 1
    assert calls(client, "ping") == 1


def test_a_lost_server_costs_only_one_timeout(client, link, idle, monkeypatch):
    """The new connection has used up the timeout, and the address now leads to another server, as after a failover."""
    waited_s = []

    def time_out(_pool, _older):
        waited_s.append(PATIENT["socket_timeout"])
        return False

    monkeypatch.setattr(dropped, "_answers_new_connection", time_out)
    monkeypatch.setattr(dropped, "monotonic", lambda: sum(waited_s))
    deliver_around_a_drop(connect(url_of(link), **PATIENT), link)
    assert waited_s
    assert client.xlen("events") == 2


@pytest.mark.parametrize("condition", ["near", "distant", "busy", "busy and full", "no permission", "new password"])
def test_an_idle_writer_keeps_a_healthy_connection(server, link, idle, monkeypatch, condition):
    """The program's connection stays open, and receives no stray reply, even if the answer to ``PING`` is slow or an error."""
    set_constants(monkeypatch.setattr, SILENCE_S=0.1)
    client = server.client
    client.execute_command("ACL", "SETUSER", "shop", "on", ">first", "~*", "+@all")
    # Redis answers the older connection first. In the proxy, a new connection can overtake a thread that stands still.
    url = url_of(link) if condition == "distant" else server.url
    shared = connect(url, username="shop", password="first", **PATIENT)
    connection_id = shared.client_id()
    if condition == "distant":
        link.rtt_s = 0.25
    elif condition == "busy":
        client.client_pause(500)
    elif condition == "busy and full":
        client.config_set("maxclients", 2)
        client.client_pause(500)
    elif condition == "no permission":
        client.execute_command("ACL", "SETUSER", "shop", "-ping")
    elif condition == "new password":
        client.execute_command("ACL", "SETUSER", "shop", "resetpass", ">second")
    deliver(Writer(shared, "events", clock=Clock()))
    link.rtt_s = 0
    assert shared.client_id() == connection_id


def test_a_busy_writer_tests_its_connection_only_once(server, client, monkeypatch):
    """Further batches cost no additional round trip."""
    set_constants(monkeypatch.setattr, IDLE_S=3600, SILENCE_S=3600)
    shared = connect(server.url, **PATIENT)
    shared.client_id()
    writer = Writer(shared, "events", clock=Clock())
    for _ in range(3):
        deliver(writer)
    assert calls(client, "ping") == 1


def test_a_patched_client_opens_no_connection(link, monkeypatch, caplog):
    """A program's tests may replace the class ``redis.Redis``, or a method of the client."""
    patched = connect(url_of(link))
    monkeypatch.setattr(patched, "execute_command", MagicMock())
    monkeypatch.setattr(redis, "Redis", MagicMock())
    deliver(Writer(patched, "events", clock=Clock()))
    assert (link.connections, caplog.messages) == (0, [])


@pytest.fixture
def slow_link(server, client, monkeypatch):
    """The checkpoint of ``TEXTS`` has 0.5 MB, so it needs 5 s on this link."""
    evaluate = lease.evaluate

    def claim_without_the_link(far, script, *arguments):
        """A collector does not retry its first call, so that call must not depend on the short timeout."""
        return evaluate(client if script == CLAIM else far, script, *arguments)

    monkeypatch.setattr(lease, "evaluate", claim_without_the_link)
    fill(client, 1, text="x" * 500_000)
    with DelayingProxy(server.port, upload_bytes_per_s=100_000) as proxy:
        yield proxy
        proxy.drop_silently()  # Do not wait for the rest of the upload.


def is_explained(caplog):
    return "A checkpoint of 0.5 MB must reach Redis within the client's socket_timeout" in caplog.text


def test_a_slow_upload_is_explained(slow_link, collect, caplog):
    """The warning contains the checkpoint's size, and the option to change."""
    collector = collect(TEXTS, client=connect(url_of(slow_link), socket_timeout=1))
    collector.until(lambda: is_explained(caplog))
    slow_link.upload_bytes_per_s = None
    collector.stop()


def test_a_slow_upload_is_explained_with_asyncio(slow_link, caplog):
    """The asyncio client causes the same warning."""

    async def stop_when_explained(stop):
        await asyncio.to_thread(until, lambda: is_explained(caplog))
        slow_link.upload_bytes_per_s = None
        stop.set()

    async def run():
        stop = asyncio.Event()
        far = redis.asyncio.Redis.from_url(url_of(slow_link), socket_timeout=1)
        panes = results_async(TEXTS, far, "events", name="test", retention=None, stop=stop)
        async with asyncio.timeout(PATIENCE_S), far, aclosing(panes), asyncio.TaskGroup() as tasks:
            tasks.create_task(stop_when_explained(stop))
            assert [pane async for pane in panes] == []

    asyncio.run(run())
