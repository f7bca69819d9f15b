"""A member warns if its query does not seem to fit the topic."""

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.kafka.broker import Event, until
from tests.kafka.test_kafka import HOUR, now, settings  # noqa: F401
from tests.kafka.test_ordinary_cluster import positions, running

# ruff: noqa: F811  # the fixture is imported

pytestmark = pytest.mark.processes

ORDERS = fs.Stream(max_delay=2).filter(lambda event: "order" in event)
PATHS = ORDERS.window(fs.Session(5), by="order").agg(steps=fs.collect("step"))


def test_split_keys_and_ignored_timestamps_are_reported_once(broker, settings, caplog):
    """The first orders are in one partition each and have no timestamps, so they cause no warning."""

    def send(ms, records):
        events = [Event(partition, record, ms) for partition, record in enumerate(records)]
        broker.send(settings.topic, [*events, Event(0, {}, ms + 10_000), Event(1, {}, ms + 10_000)])

    def warnings():
        return [caplog.text.count(text) for text in ("is split between", "time='flocktime'", "has omitted")]

    ms = now() - HOUR
    broker.create(settings.topic, 2)
    send(ms, [{"order": order, "step": 0} for order in "ab"])
    with running(settings, PATHS):
        until(lambda: positions(broker, settings) == [2, 2])
        assert warnings() == [0, 0, 0]
        send(ms + 20_000, [{"order": "c", "step": step, "flocktime": str(Timestamp(step))} for step in range(2)])
        until(lambda: positions(broker, settings) == [4, 4])
    assert warnings() == [1, 1, 0]


def test_commits_begin_with_the_first_match_of_a_filter(broker, settings, caplog):
    """A misspelt filter does not use up the topic. After one match, omitted records are committed in all partitions."""
    ms = now() - HOUR
    omitted = [Event(0, {}, ms), Event(1, {}, ms)]
    broker.create(settings.topic, 2)
    broker.send(settings.topic, omitted)
    with running(settings, PATHS):
        until(lambda: "the filter has omitted all 2 records" in caplog.text)
        assert max(positions(broker, settings)) < 0
        broker.send(settings.topic, [Event(0, {"order": 1, "step": 0}, ms)])
        until(lambda: positions(broker, settings) == [2, 1])
        broker.send(settings.topic, omitted)
        until(lambda: positions(broker, settings) == [3, 2])
    assert caplog.text.count("no position is committed") == 1
