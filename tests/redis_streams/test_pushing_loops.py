"""A checkpoint or a commit never passes a pane for which the loop has pushed an event that is still unsent."""

from __future__ import annotations

import threading

import pytest

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream import _pushed
from flocktime.stream.redis import Writer, results
from flocktime.stream.redis._writing import sender
from tests.kafka_fake.collector import MINUTES, cluster_fixture, send  # noqa: F401  # a fixture
from tests.kafka_fake.test_scan import shop_fixture  # noqa: F401  # a fixture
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


@pytest.fixture(params=["on_redis", "on_kafka"])
def run(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def target(start_server):
    return start_server()


@pytest.fixture
def alerts(target):
    return Writer(connect(target.url, socket_timeout=3600), "alerts", clock=Clock())


def test_a_restart_repeats_the_panes_whose_events_are_unsent(run, target, alerts, monkeypatch, caplog):
    """The target of the events accepts no writes while the loop runs and stops."""
    monkeypatch.setattr(_pushed, "WAIT_S", 0.01)
    monkeypatch.setattr(_pushed, "is_due", lambda *_: True)
    target.client.client_pause(3_600_000, all=False)
    first = run(lambda: alerts.push({}))
    target.client.client_unpause()
    assert first[0] in run(lambda: None)
    assert "events for 'alerts', so the collector postpones its checkpoint or commit" in caplog.text


def test_a_collector_sends_the_events_and_then_moves_on(run, target, alerts, monkeypatch):
    """With a healthy target, the events are stored when the loop ends, and a restart repeats nothing."""
    monkeypatch.setattr(_pushed, "WAIT_S", PATIENCE_S)
    monkeypatch.setattr(sender, "FORK_S", PATIENCE_S)
    monkeypatch.setattr(sender, "LINGER_S", 3600)
    first = run(lambda: alerts.push({}))
    assert target.client.xlen("alerts") >= 1
    assert first[0] not in run(lambda: None)


def test_events_from_before_the_loop_delay_no_checkpoint(run, target, alerts):
    """The loop cannot have caused those events."""
    target.client.client_pause(3_600_000, all=False)
    alerts.push({})
    first = run(lambda: None)
    target.client.client_unpause()
    assert first[0] not in run(lambda: None)


def test_a_scan_on_kafka_repeats_the_asides_whose_events_are_unsent(shop, target, alerts, monkeypatch):
    """The ``aside`` function pushes an alert while the target accepts no writes. The outputs are stored once."""
    monkeypatch.setattr(_pushed, "WAIT_S", 0.01)
    shop.sell()
    shop.sell("many")
    target.client.client_pause(3_600_000, all=False)
    shop.follow(aside=lambda _: alerts.push({}))
    target.client.client_unpause()
    repeated = []
    shop.follow(aside=repeated.append)
    assert [aside.record["cents"] for aside in repeated] == ["many"]
    assert shop.outputs() == [1]
