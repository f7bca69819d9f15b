"""A real cluster of one primary and one replica, whose replica takes over."""

import subprocess

import pytest
import redis

from flocktime import Clock
from flocktime.stream.redis import Writer
from tests.addresses import free_port
from tests.redis_streams.collecting import (
    PAST,
    PATIENCE_S,
    fill,
    set_constants,
    stored_events,
    wait_for_calls,
    wait_for_checkpoint,
)
from tests.waiting import until


@pytest.fixture
def nodes(start_server):
    """The primary, which has all slots, and its replica."""
    bus = free_port()
    options = ["--cluster-enabled", "yes", "--repl-diskless-sync-delay", 0, "--repl-ping-replica-period", 1]
    primary = start_server(*options, "--cluster-port", bus)
    replica = start_server(*options, "--cluster-port", free_port())
    primary.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16_383)
    replica.client.execute_command("CLUSTER", "MEET", "127.0.0.1", primary.port, bus)
    name = primary.client.execute_command("CLUSTER", "MYID")
    until(lambda: replica.client.execute_command("CLUSTER", "REPLICATE", name), ignoring=[redis.ResponseError])
    until(lambda: is_serving(primary) and is_serving(replica))
    # A client learns of the replica only from a primary that lists it after the range of slots and itself.
    until(lambda: len(primary.client.execute_command("CLUSTER", "SLOTS")[0]) == 4)
    return primary, replica


def is_serving(node):
    return node.client.cluster("INFO")["cluster_state"] == "ok"


def fail_over(primary, replica):
    primary.kill()
    replica.client.execute_command("CLUSTER", "FAILOVER", "TAKEOVER")
    until(lambda: replica.client.info("replication")["role"] == "master" and is_serving(replica))


def test_an_idle_writer_notices_a_failover(nodes, monkeypatch, caplog):
    """The replica lacks three acknowledged events. The writer logs that, and sends them again without a further ``push``."""
    primary, replica = nodes
    set_constants(monkeypatch.setattr, IDLE_S=0, CHECK_S=0.05, KEEP_S=3600)
    with redis.RedisCluster("127.0.0.1", primary.port, socket_timeout=10) as cluster:
        writer = Writer(cluster, "events", clock=Clock())
        writer.push({"number": 0})
        writer.flush(PATIENCE_S)
        until(lambda: replica.client.dbsize() == 2)  # The keys are the stream and the writer's key.

        replica.client.config_set("masterauth", "wrong")  # The replica cannot connect again.
        replica.client.client_kill_filter(_type="master")
        for number in (1, 2, 3):
            writer.push({"number": number})
        writer.flush(PATIENCE_S)
        fail_over(primary, replica)

        until(lambda: replica.client.xlen("events") >= 4)
    assert stored_events(replica.client) == [{"number": number} for number in range(4)]
    assert "Redis has lost 3 acknowledged events" in caplog.text


def test_the_longest_retention_applies_in_a_cluster(nodes, collect):
    """Two queries share their retentions through the stream's own key."""
    primary, _ = nodes
    primary.client.config_set("stream-node-max-entries", 1)
    fill(primary.client, 10, start=PAST - 7_200_000)
    last = fill(primary.client, 10, start=PAST)
    with redis.RedisCluster("127.0.0.1", primary.port, socket_timeout=10) as cluster:
        collect(client=cluster, name="billing", retention=7200).reach(20).stop()
        dashboard = collect(client=cluster, retention=0)
        wait_for_checkpoint(primary.client, last)
        wait_for_calls(primary.client, "xtrim")
        dashboard.stop()
    assert primary.client.xlen("events") == 10


JOB = """
import sys, redis
from flocktime import Clock
from flocktime.stream.redis import Writer
from flocktime.stream.redis._writing import sender

sender.EXIT_S = 3600
client = redis.RedisCluster("127.0.0.1", int(sys.argv[1]), socket_timeout=10)
client.get("settings")
print("connected", flush=True)
input()
Writer(client, "events", clock=Clock()).push({})
"""


def test_an_exit_delivers_after_a_node_was_replaced(nodes, python):
    """The first attempt succeeds, so nothing is logged. If the former primary were silent, each attempt would cost a timeout."""
    primary, replica = nodes
    job = python("-c", JOB, primary.port, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert job.stdout.readline() == "connected\n"
    fail_over(primary, replica)
    _, log = job.communicate("\n")
    assert log == ""
    assert replica.client.xlen("events") == 1
