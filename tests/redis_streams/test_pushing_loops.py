"""A ``Writer`` that cannot send its events does not hold up a collector in the same process."""

from __future__ import annotations

import threading

import pytest

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream.redis import Writer, results
from tests.kafka_fake.collector import MINUTES, cluster_fixture, send  # noqa: F401  # a fixture
from tests.redis_streams.collecting import PATIENCE_S
from tests.redis_streams.server import connect


@pytest.fixture
def on_redis(client):
    """Runs a loop that handles its first pane with the given function and then stops. Returns that pane's start."""
    for minute in 1, 2:
        client.xadd("causes", {"n": 1}, id=f"{60_000 * minute}-0")

    def run(handle):
        stop = threading.Event()
        query = fs.Stream().window(fs.Tumbling(60)).agg(n=fs.count())
        for pane in results(query, client, "causes", name="alerts", retention=None, stop=stop):
            handle()
            stop.set()
            start = pane.start
        return [start]

    return run


@pytest.fixture
def on_kafka(cluster):
    """Runs a loop that handles each step with the given function, until the topic ends. Returns the starts of the panes."""
    send(cluster, [1, 200])

    def run(handle):
        starts = []
        for _, panes in cluster.results(MINUTES):
            handle()
            starts += [pane.start for pane in panes]
        return starts

    return run


@pytest.mark.parametrize("source", ["on_redis", "on_kafka"])
def test_a_collector_saves_its_progress_during_the_outage_of_a_writer(source, request, start_server):
    """A restart repeats no pane, and the writer sends the loop's events once its Redis accepts writes again."""
    run = request.getfixturevalue(source)
    target = start_server()
    alerts = Writer(connect(target.url, socket_timeout=3600), "alerts", clock=Clock())
    pushed = []
    target.client.client_pause(3_600_000, all=False)
    first = run(lambda: pushed.append(alerts.push({})))
    target.client.client_unpause()
    alerts.flush(PATIENCE_S)
    assert target.client.xlen("alerts") == len(pushed)
    assert first[0] not in run(lambda: None)
