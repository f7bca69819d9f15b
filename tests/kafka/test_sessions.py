"""Sessions on a real broker equal the sessions of one process. ``test_kafka.py`` adds freezes and a broker failover."""

from __future__ import annotations

import json
import re
import sqlite3
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from tests.causal_histories import history
from tests.kafka.broker import Event, until
from tests.kafka.jobs import HOUR, now, positions, rows, running, truth, visits
from tests.kafka.paths_job import final, paths
from tests.redis_streams.collecting import Collector
from tests.redis_streams.server import PROGRAM, Server

pytestmark = pytest.mark.processes


def wait_for(condition, jobs):
    """Wait for a condition, but fail at once if a job has ended."""

    def is_met():
        assert not [output() for job, output in jobs if job.poll() is not None]
        return condition()

    until(is_met)


def on_redis(events):
    with Server() as server:
        with server.client.pipeline(transaction=False) as pipeline:
            for _, record, ms in events:
                fields = {"flocktime": record["flocktime"], "json": json.dumps(record)}
                pipeline.xadd("events", fields, id=f"{ms}-*")
            pipeline.execute()
        with Collector(paths(), client=server.client) as collector:
            return final(collector.reach(len(events)).panes)


def on_kafka(events, broker, settings, start):
    """Read four partitions with two members. Each member is killed twice, just after it has emitted panes."""

    def member(number):
        job = start(replace(settings, config=settings.config | {"group.instance.id": str(number)}), "paths_job")
        outputs.append(job[1])
        return job

    def both_have_partitions():
        [group] = broker.admin.describe_consumer_groups([settings.config["group.id"]]).values()
        return [len(each.assignment.topic_partitions) for each in group.result().members] == [2, 2]

    def printed(output):
        return set(re.findall("pane .*;", output()))  # A kill can cut the last line.

    broker.create(settings.topic, 4, retention_ms="-1")
    outputs, size = [], len(events) // 5
    jobs = [member(0), member(1)]
    for step in range(4):
        wait_for(both_have_partitions, jobs)
        victim, output = jobs[step % 2]
        before = printed(output)
        broker.send(settings.topic, events[step * size : (step + 1) * size])
        sent = (step + 1) * size
        wait_for(lambda: printed(output) != before or sum(positions(broker, settings)) == sent, jobs)  # noqa: B023
        victim.kill()
        victim.wait()
        jobs[step % 2] = member(step % 2)
    last = [Event(partition, {}, events[-1].ms + 60_000) for partition in range(4)]
    broker.send(settings.topic, events[4 * size :] + last)
    wait_for(lambda: sum(positions(broker, settings)) == len(events) + len(last), jobs)
    return set().union(*map(printed, outputs))


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
def test_paths_are_equal_in_process_on_redis_and_on_kafka(broker, settings, start, rng):
    """Clocks are skewed, a new epoch begins halfway, and delays of up to 0.5 s let effects arrive before their causes."""
    events = []
    for event in history(rng.getrandbits(32), requests=3000, epoch=True):
        record = {"flocktime": str(event.at), "request": event.request, "step": event.step}
        events.append(Event(event.request % 4, record, event.true_us // 1000 + rng.randrange(500)))
    events.sort(key=lambda event: event.ms)
    records = [{**record, "arrival": datetime.fromtimestamp(ms / 1000, UTC)} for _, record, ms in events]
    panes = list(paths("arrival").run(records))
    assert sorted(pane.key for pane in panes) == list(range(3000))
    assert all(pane.value == {"n": 6, "steps": [0, 1, 2, 3, 4, 5], "first": 0, "last": 5} for pane in panes)
    assert on_redis(events) == final(panes)
    assert on_kafka(events, broker, settings, start) == final(panes)


@pytest.mark.kills_broker
def test_sessions_span_transactions_kills_and_a_broker_restart(broker, settings, start):
    """Each replay passes transaction markers, and aborted messages whose timestamps would close all sessions."""
    settings.gap = 2
    del settings.config["group.instance.id"]  # After an outage, librdkafka's delayed commit can fence a static member.
    events = visits(900, now() - HOUR)
    broker.create(settings.topic)
    for step in range(3):
        job, output = start(settings)
        broker.send(settings.topic, events[step * 300 : (step + 1) * 300], "commit")
        broker.send(settings.topic, visits(10, now()), "abort")
        end = (step + 1) * 312  # Each transaction ends with a marker.
        if step == 2:
            wait_for(lambda: positions(broker, settings) > [2 * 312], [(job, output)])
            broker.nodes[0].kill()
            broker.nodes[0].start()
            until(broker.is_ready, broker.log)
            later = visits(300, events[-1].ms)
            broker.send(settings.topic, later)
            events, end = events + later, end + len(later)
        wait_for(lambda end=end: positions(broker, settings) == [end], [(job, output)])
        job.kill()
        job.wait()
        assert "aside" not in output()
    assert len(rows(settings)) > 100
    assert rows(settings) == truth(settings, events)


def test_another_gap_needs_a_new_group(broker, settings):
    """A member with a changed gap raises, and leaves the committed offsets unchanged."""
    settings.gap = 2
    broker.create(settings.topic)
    broker.send(settings.topic, visits(100, now() - HOUR))
    with running(settings):
        until(lambda: positions(broker, settings) == [100])
    with running(replace(settings, gap=3)) as member, pytest.raises(ValueError, match=r"new group\.id"):
        member.loop.result(timeout=600)
    assert positions(broker, settings) == [100]


@pytest.mark.kills_broker
def test_a_table_has_whole_paths_after_a_broker_restart(broker, settings, start, rng, tmp_path, campaign):
    """Clocks are skewed, and the collector is killed twice. The outage delays all events of one service by 30 s."""
    del settings.config["group.instance.id"]  # After an outage, librdkafka's delayed commit can fence a static member.
    orders, punctual, delayed = 1680 if campaign else 200, [], []
    for event in history(rng.getrandbits(32), requests=orders):
        record = {"flocktime": str(event.at), "order": event.request, "step": event.step}
        message = Event(event.request % 2, record, event.true_us // 1000)
        if event.service == "stock":
            delayed.append(message._replace(ms=message.ms + 30_000))
        else:
            punctual.append(message)
    omitted = [Event(partition, {}, delayed[-1].ms + 2000) for partition in range(2)]
    settings.database, sent = str(tmp_path / "results.db"), 0
    broker.create(settings.topic, 2, retention_ms="-1")
    for step, events in enumerate([punctual, delayed[:100], delayed[100:] + omitted]):
        job, output = start(settings, "table_job")
        broker.send(settings.topic, events)
        sent += len(events)
        wait_for(lambda sent=sent: sum(positions(broker, settings)) == sent, [(job, output)])
        if step == 0:
            broker.nodes[0].kill()
            broker.nodes[0].start()
            until(broker.is_ready, broker.log)
        job.kill()
        job.wait()
    with closing(sqlite3.connect(settings.database)) as database:
        stored = [
            (int(key), json.loads(value)["steps"]) for key, value in database.execute("SELECT key, value FROM paths")
        ]
    assert sorted(stored) == [(order, [0, 1, 2, 3, 4, 5]) for order in range(orders)]
