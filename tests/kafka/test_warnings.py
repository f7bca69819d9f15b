"""A member warns if its query does not seem to fit the topic."""

from contextlib import closing

import pytest
from prometheus_client import CollectorRegistry

import flocktime.stream as fs
from flocktime import Clock
from flocktime.integrations.prometheus import FlocktimeCollector
from flocktime.stream.kafka import results
from tests.kafka.broker import Event, until
from tests.kafka.jobs import HOUR, now, positions, running

pytestmark = pytest.mark.processes

ORDERS = fs.Stream(max_delay=2).filter(lambda event: "order" in event)
PATHS = ORDERS.window(fs.Session(5), by="order").agg(steps=fs.collect("step"))


def test_split_keys_are_reported_once(broker, settings, caplog):
    """The first orders are in one partition each, so they cause no warning."""

    def send(ms, records):
        events = [Event(partition, record, ms) for partition, record in enumerate(records)]
        broker.send(settings.topic, [*events, Event(0, {}, ms + 10_000), Event(1, {}, ms + 10_000)])

    def warnings():
        return [caplog.text.count(text) for text in ("is split between", "has omitted")]

    ms = now() - HOUR
    broker.create(settings.topic, 2)
    send(ms, [{"order": order, "step": 0} for order in "ab"])
    with running(settings, PATHS, per_partition=False):
        until(lambda: positions(broker, settings) == [2, 2])
        assert warnings() == [0, 0]
        send(ms + 20_000, [{"order": "c", "step": step} for step in range(2)])
        until(lambda: positions(broker, settings) == [4, 4])
    assert warnings() == [1, 0]


def test_omitted_messages_are_committed(broker, settings, caplog):
    """A member whose partitions never match the filter keeps up with the retention, even after a bad message."""
    ms = now() - HOUR
    broker.create(settings.topic, 2)
    broker.send(settings.topic, [Event(0, {}, ms), Event(1, {}, ms)])
    with running(settings, PATHS):
        until(lambda: "the filter has omitted all 2 records" in caplog.text and positions(broker, settings) == [1, 1])
        broker.send(settings.topic, [Event(0, b"bad", ms), Event(0, {}, ms)])
        until(lambda: "could be used so far, and only a new group.id" in caplog.text)
        until(lambda: positions(broker, settings) == [3, 1])
    assert caplog.text.count("has omitted all") == 1


def test_the_lag_shows_a_blocked_query(broker, settings):
    """Another query on the same topic keeps up, and is polling during the scrapes."""
    registry = CollectorRegistry()
    registry.register(FlocktimeCollector(Clock()))
    ms, step = now() - HOUR, {"order": 1, "step": 0}
    broker.create(settings.topic)
    broker.send(settings.topic, [Event(0, step, ms)])
    config = {"bootstrap.servers": broker.address, "group.id": f"{settings.topic}-blocked"}

    def gauges():
        labels = {"partition": f"{settings.topic}/0"}
        return [registry.get_sample_value(f"flocktime_kafka_{name}", labels) for name in ("position", "lag")]

    with closing(results(PATHS, config, settings.topic)) as blocked, running(settings, PATHS):
        next(blocked)
        broker.send(settings.topic, [Event(0, step, ms)] * 100)
        until(lambda: gauges() == [1, 100] and positions(broker, settings) == [101], gauges)
        assert gauges() == [1, 100]
