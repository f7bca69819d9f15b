"""Without ``time``, the ordered aggregates follow the events' timestamps."""

import json
from types import MappingProxyType, SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.kafka_fake.cluster import START_MS
from tests.kafka_fake.collector import both_sinks, cluster_fixture, collector_fixture  # noqa: F401

ABC = {"all": ["a", "b", "c"], "first": "a", "last": "c", "text": "abc"}


def paths(window, unit=None, step="step"):
    windowed = fs.Stream(max_delay=1, unit=unit).window(window)
    return windowed.agg(all=fs.collect(step), first=fs.first(step), last=fs.last(step), text=fs.apply("".join, step))


def send(cluster, second, step):
    """The service's clock is 4,000 s behind the message timestamps. Only its counter shows the order."""
    stamp = Timestamp(1000 * START_MS - 4_000_000_000, ord(step))
    cluster.send(second, step=step, flocktime=str(stamp))


def send_out_of_order(cluster):
    for second, step in (1, "c"), (11, "a"), (21, "b"), (600, "z"):
        send(cluster, second, step)


def whole_paths(collector):
    values = [json.loads(value) for (value,) in collector.sql("SELECT value FROM results")]
    return [value for value in values if len(value["all"]) == 3]


@pytest.mark.parametrize("unit", [None, "s", "ms"])
@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(30, 10), fs.Session(15)])
def test_timestamps_decide_the_order_but_not_the_window(cluster, collector, window, unit):
    """No event is late, although the services' clocks are more than an hour behind."""
    send_out_of_order(cluster)
    collector.run(paths(window, unit))
    assert whole_paths(collector) == [ABC]


@both_sinks
def test_a_replay_restores_the_order(cluster, collector, sink):
    """The cause arrives after a restart."""
    send(cluster, 1, "c")
    send(cluster, 2, "b")
    collector.run(paths(fs.Session(15)), sink)
    send(cluster, 3, "a")
    send(cluster, 600, "z")
    collector.run(paths(fs.Session(15)), sink)
    assert whole_paths(collector) == [ABC]


def as_object(value):
    event = json.loads(value)
    return SimpleNamespace(step=event["step"], flocktime=Timestamp.from_str(event["flocktime"]))


@pytest.mark.parametrize(
    ("options", "step"),
    [
        ({"decode": as_object}, lambda record: record.step),
        ({"records": lambda message: [MappingProxyType(json.loads(message.value()))]}, "step"),
    ],
)
def test_any_kind_of_record_can_have_the_field(cluster, collector, options, step):
    """The field may be an attribute, and its value may be a ``Timestamp``."""
    send_out_of_order(cluster)
    collector.run(paths(fs.Tumbling(60), step=step), **options)
    assert whole_paths(collector) == [ABC]


@pytest.mark.parametrize("invalid", [None, "n/a", 7, {}])
def test_a_record_without_a_valid_timestamp_keeps_its_place(cluster, collector, invalid):
    """The record is not rejected."""
    send(cluster, 1, "c")
    cluster.send(2, step="b", flocktime=invalid)
    send(cluster, 3, "a")
    send(cluster, 600, "z")
    collector.run(paths(fs.Tumbling(60)))
    assert [value["all"] for value in whole_paths(collector)] == [ABC["all"]]
