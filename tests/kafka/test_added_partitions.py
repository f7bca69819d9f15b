"""An operator adds partitions to a topic, and the client keeps its default settings."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from confluent_kafka.admin import NewPartitions

import flocktime.stream as fs
from flocktime.stream.kafka import results
from tests.interpreters import run_python
from tests.kafka.broker import Event, until
from tests.kafka.jobs import HOUR, now
from tests.kafka.sweep.faults import OUTAGE, Fault
from tests.kafka.sweep.relay import Relay

pytestmark = pytest.mark.processes

QUERY = fs.Stream(unit="ms", max_delay=1).window(fs.Tumbling(10)).agg(n=fs.count())


def read_until(partition, config, topic, meanwhile=lambda: None):
    """Read until this partition has a result. ``meanwhile`` is called after the first result."""
    stop = threading.Event()
    seen = set()

    def read():
        for number, _ in results(QUERY, config, topic, stop=stop):
            seen.add(number)

    with ThreadPoolExecutor(1) as thread:
        reading = thread.submit(read)
        try:
            until(lambda: seen or reading.done())
            meanwhile()
            until(lambda: partition in seen or reading.done())
        finally:
            stop.set()
        reading.result()
    assert partition in seen


@pytest.mark.parametrize("member", ["running", "static-restarting"])
def test_a_new_partition_is_read(broker, member, monkeypatch):
    """A static member gets its former assignment back after a restart, so it must force a rebalance."""
    monkeypatch.setattr("tests.waiting.LIMIT_S", 200)  # The client's own refresh after five minutes must be too late.
    topic = f"growing-{member}"
    config = {"bootstrap.servers": broker.address, "group.id": topic}

    def grow():
        broker.admin.create_partitions([NewPartitions(topic, 2)])[topic].result()
        until(lambda: len(broker.admin.list_topics(topic, timeout=10).topics[topic].partitions) == 2)
        broker.send(topic, [Event(1, {}, now() - HOUR)])

    broker.create(topic)
    broker.send(topic, [Event(0, {}, now() - HOUR)])
    if member == "running":
        read_until(1, config, topic, meanwhile=grow)
    else:
        config["group.instance.id"] = "only"
        read_until(0, config, topic)
        grow()
        read_until(1, config, topic)


WAITS_FOR_ITS_COORDINATOR = """
import sys, time
from flocktime.stream.kafka._client import topic as _topic

_topic.ATTEMPT_S = 1
_topic.GROUP_PATIENCE_S = float(sys.argv[2])
topic = _topic.Topic("any", {"bootstrap.servers": sys.argv[1]}, stop=None)
topic.ask_about_group("any")
time.sleep(3)
topic.check_in_background()
topic.ask_about_group("any").exception()
time.sleep(1)
"""


@pytest.mark.parametrize("patience_s", [600, 1])
def test_the_check_of_assignments_survives_an_outage(broker, patience_s, monkeypatch):
    """librdkafka aborts the process if the coordinator returns after that request has timed out."""
    monkeypatch.setattr("tests.kafka.sweep.relay.OUTAGE_S", 6)
    with closing(Relay(broker.address, [Fault("ApiVersions", 1, OUTAGE)], move_leaders=list)) as relay:
        run_python("-P", "-c", WAITS_FOR_ITS_COORDINATOR, relay.address, str(patience_s))
