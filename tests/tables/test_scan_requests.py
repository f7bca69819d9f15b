"""Each request of a scan on Kafka to PostgreSQL fails in turn, and the results must still be exact."""

import time
from itertools import count
from random import Random
from unittest.mock import patch

import pytest

pytest.importorskip("confluent_kafka")
pytest.importorskip("psycopg")

import psycopg

from tests.kafka_fake.cluster import START_MS, Cluster, replace_sleep
from tests.kafka_fake.timed_scan import Stored, parse_stored, plain_loop, random_event, selects, timed_scan
from tests.tables.failing import FAULTS, FailingRequest, intercepted

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]


def send(cluster, random, events):
    """Send ten events that have just happened to both partitions."""
    for number in range(10):
        event = random_event(random, len(events), START_MS + round(1000 * cluster.now) + number, waits_ms=[500, 3000])
        cluster.send((event["at"] - START_MS) / 1000, number % 2, **event)
        events.append(event)


def check_runs(database, monkeypatch, failing):
    """The first collector creates the tables, and stops with pending timers. The second collector fires them."""
    database.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    cluster = Cluster(monkeypatch, partitions=2)
    monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + cluster.now)
    replace_sleep(monkeypatch, lambda seconds: setattr(cluster, "now", cluster.now + seconds))
    random, events = Random(1), []
    with intercepted(failing.request):
        for seconds in 12, 40:
            send(cluster, random, events)
            # Only reconnections are refused, because ``Table`` raises an error if its first connection fails.
            with database.table(run=None) as table, patch.object(psycopg, "connect", failing.connect):
                table.follow(cluster.results(timed_scan(), seconds))
    assert parse_stored(*map(database.sql, selects("results"))) == Stored(plain_loop(events), [], [])
    assert database.sql("SELECT sum(records) FROM flocktime_progress") == [(len(events),)]


@pytest.mark.parametrize("fault", FAULTS)
def test_each_request_fails(database, monkeypatch, campaign, fault):
    """No output, aside or count is lost or repeated, even if the collector cannot know whether its commit has succeeded."""
    if fault != "after: lost" and not campaign:
        pytest.skip("this fault runs with --campaign")
    for number in count(step=1 if campaign else 11):
        print("request", number)
        failing = FailingRequest(number, fault)
        check_runs(database, monkeypatch, failing)
        if not failing.has_failed:
            break
    assert number >= 12
