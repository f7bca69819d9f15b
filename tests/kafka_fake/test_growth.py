"""The Kafka reader's work per partition does not grow with the number of partitions. The test counts calls, not time."""

import sys
from pathlib import Path

import pytest

import flocktime.stream as fs
from tests.kafka_fake.cluster import Cluster
from tests.kafka_fake.collector import STREAM

PACKAGE = str(Path(fs.__file__).parent)


def calls_with(partitions, monkeypatch, record):
    """A third of the partitions get the record at each poll, and the others are idle."""
    cluster = Cluster(monkeypatch, partitions)
    calls = 0

    def send():
        for partition in range(2, partitions, 3):
            cluster.send(cluster.now, partition, **record)

    def count(frame, event, _):
        nonlocal calls
        calls += event == "call" and frame.f_code.co_filename.startswith(PACKAGE)

    cluster.at_poll = send
    query = STREAM.window(fs.Tumbling(10), by="key").agg(n=fs.count())
    sys.setprofile(count)
    try:
        list(cluster.results(query, seconds=2, aside=id, per_partition=True))
    finally:
        sys.setprofile(None)
    return calls


@pytest.mark.parametrize("record", [{"key": 1}, {}], ids=["usable records", "bad records"])
def test_ten_times_the_partitions_need_ten_times_the_calls(monkeypatch, record):
    """No turn searches all partitions, and neither does the commit guard for each idle partition."""
    assert calls_with(210, monkeypatch, record) <= 11 * calls_with(21, monkeypatch, record)
