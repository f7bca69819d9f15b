"""The Kafka gauges that ``record`` writes when partitions move and collectors stop."""

from __future__ import annotations

import sys
from types import SimpleNamespace

import pytest
from prometheus_client import CollectorRegistry, Gauge

from flocktime import Clock
from flocktime.integrations import prometheus


class Reader:
    """A Kafka reader whose partitions have a lag of 900 and a replay of 50."""

    def __init__(self, *numbers, topic="orders"):
        self.topic = topic
        self.assign(*numbers)

    def assign(self, *numbers):
        self.partitions = {number: SimpleNamespace(position=100, end=1000, ready=150) for number in numbers}

    def refresh_ends(self):
        pass


@pytest.fixture
def follow(monkeypatch):
    """Record once for each ``yield`` of a scenario, and return each lag and replay of the partition orders/1."""

    def run(scenario):
        readers, registry, seen = set(), CollectorRegistry(), []
        steps = scenario(readers)

        def sleep(_seconds):
            names = ("flocktime_kafka_lag", "flocktime_kafka_replay")
            seen.append(tuple(registry.get_sample_value(name, {"partition": "orders/1"}) for name in names))
            next(steps)

        monkeypatch.setitem(sys.modules, "flocktime.stream.kafka", SimpleNamespace(readers=readers))
        monkeypatch.setattr(prometheus, "time", SimpleNamespace(sleep=sleep))
        monkeypatch.setattr(prometheus, "_MemberGauges", lambda: SimpleNamespace(set=lambda found: None))
        gauges = {each: Gauge(each.name, each.help, [each.label], registry=registry) for each in prometheus._PARTITIONS}
        next(steps)
        with pytest.raises(StopIteration):
            prometheus._record(Clock(), gauges, 1.0)
        return seen

    return run


BEHIND, NOTHING = (900, 50), (0, 0)


def test_a_revoked_partition_has_no_lag(follow):
    """Its alert ends, and does not return when the collector stops later."""

    def scenario(readers):
        reader = Reader(0, 1)
        readers.add(reader)
        yield
        reader.assign(0)
        yield
        readers.clear()
        yield

    assert follow(scenario) == [BEHIND, NOTHING, NOTHING]


def test_a_stopped_collector_keeps_its_lag_until_it_is_replaced(follow):
    """Other queries do not end its alert, but a restart that gets other partitions does."""

    def scenario(readers):
        reader = Reader(1)
        readers.update([reader, Reader(0)])
        yield
        readers.remove(reader)
        readers.add(Reader(1, topic="payments"))
        yield
        readers.add(Reader(2))
        yield

    assert follow(scenario) == [BEHIND, BEHIND, NOTHING]


def test_a_collector_keeps_its_lag_until_a_rebalance_has_ended(follow):
    """A reader is not listed between losing all partitions and its next assignment, which an outage can delay."""

    def scenario(readers):
        reader = Reader(1)
        readers.add(reader)
        yield
        readers.clear()
        reader.assign()
        yield
        readers.add(reader)
        yield
        readers.clear()
        yield

    assert follow(scenario) == [BEHIND, BEHIND, NOTHING, NOTHING]


def test_a_collector_that_dies_during_an_update_keeps_its_lag(follow):
    """Closing its client removes its partitions, which does not count as a revocation."""

    def scenario(readers):
        reader = Reader(1)
        readers.add(reader)
        yield
        reader.assign()
        reader.refresh_ends = readers.clear
        yield

    assert follow(scenario) == [BEHIND, BEHIND]
