"""The fixtures ``cluster`` and ``collector``, which run queries on the fake Kafka cluster and store their results."""

import json
import sqlite3
import time
from contextlib import closing
from datetime import datetime

import pytest

import flocktime.stream as fs
from tests.kafka_fake.cluster import Cluster

STREAM = fs.Stream(time="at", unit="ms", max_delay=2, max_lead=1)
MINUTES = STREAM.window(fs.Tumbling(60)).agg(n=fs.count())
both_sinks = pytest.mark.parametrize("sink", ["follow", "write"])


class Collector:
    """Runs queries on a cluster, and stores their results in one SQLite table."""

    def __init__(self, cluster, file):
        self.cluster = cluster
        self.file = file

    def run(self, query=MINUTES, sink="follow", **options):
        source = self.cluster.results(query, **options)
        with fs.Table(self.file, "results", run=source) as table:
            if sink == "follow":
                table.follow(source)
            else:
                for result in source:
                    table.write(result)

    def sql(self, statement):
        with closing(sqlite3.connect(self.file)) as connection, connection:
            return connection.execute(statement).fetchall()

    def counts(self):
        return [json.loads(value)["n"] for (value,) in self.sql("SELECT value FROM results ORDER BY window_start")]

    def idle_since(self, moment_s):
        """The partitions that were reported idle after a moment of the wall clock."""
        rows = self.sql("SELECT partition, idle_until FROM flocktime_progress WHERE idle_until IS NOT NULL")
        return {number for number, text in rows if datetime.fromisoformat(text).timestamp() + 2 >= moment_s}


@pytest.fixture(name="cluster")
def cluster_fixture(monkeypatch, request):
    """The wall clock follows the simulated time, and is long after all messages."""
    found = Cluster(monkeypatch, partitions=getattr(request, "param", 1))
    monkeypatch.setattr(time, "time", lambda: 1_800_000_000 + found.now)
    return found


@pytest.fixture(name="collector")
def collector_fixture(cluster, tmp_path):
    return Collector(cluster, tmp_path / "results.db")


def send(cluster, seconds):
    for second in seconds:
        cluster.send(second)
