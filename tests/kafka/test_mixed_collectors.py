"""A collector whose partitions share transactions works in one group with a collector of 0.11.0, which has one per partition."""

import json
import os
import signal
import subprocess
from contextlib import ExitStack, nullcontext
from itertools import count
from uuid import uuid4

import psycopg
import pytest

from tests.compatibility.releases import HERE as RELEASES
from tests.interpreters import Python, environment
from tests.kafka.broker import Event, until
from tests.kafka.jobs import HOUR, now
from tests.kafka.sessions_job import sessions
from tests.repository import ROOT
from tests.tables.storage import in_postgresql, through_pgbouncer

pytestmark = pytest.mark.processes

PARTITIONS = 12
FORMER = "0.11.0"
FINAL_ROWS = "SELECT key, window_start, window_end, value FROM results WHERE key NOT LIKE 'last%'"


@pytest.fixture
def former_release(tmp_path):
    """The environment of a process that imports the former release from git, with its pure-Python backend."""
    commit = (RELEASES / FORMER / "commit.txt").read_text().strip()
    archive = subprocess.run(["git", "archive", commit, "python"], cwd=ROOT, capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive, check=True)
    return environment(PYTHONPATH=os.pathsep.join([str(tmp_path / "python"), str(ROOT)]), FLOCKTIME_PURE="1")


def orders_in(rng, start_ms, numbers):
    """Twenty seconds of orders with three steps. The clocks of the steps differ, and a few steps correct a closed session."""
    events = []
    for _ in range(300):
        order = next(numbers)
        at = start_ms + rng.randrange(20_000)
        for step, skew_ms in enumerate([0, -400, 300]):
            delay_ms = rng.choice([0] * 9 + [15_000])
            record = {"order": order, "step": step, "at": at + 1000 * step + skew_ms}
            events.append(Event(order % PARTITIONS, record, record["at"] + delay_ms))
    return sorted(events, key=lambda event: event.ms)


@pytest.mark.parametrize("has_pgbouncer", [False, True], ids=["direct", "pgbouncer"])
def test_kills_and_freezes_of_both_versions(broker, postgres, former_release, tmp_path, rng, campaign, has_pgbouncer):
    """Either collector is killed or frozen while it works, and the other takes over. The rows equal a batch."""
    if not (campaign or has_pgbouncer):
        pytest.skip("this scenario runs with --campaign")
    topic = uuid4().hex
    broker.create(topic, PARTITIONS)
    config = {"bootstrap.servers": broker.address, "group.id": topic}
    config |= {"session.timeout.ms": 2000, "heartbeat.interval.ms": 200}
    log = tmp_path / "collectors.log"
    accidents = [(version, signal.SIGKILL) for version in ("former", "current")] * (14 if campaign else 1)
    accidents += (
        [("current", signal.SIGSTOP), ("former", signal.SIGSTOP)] * 4 if campaign else [("current", signal.SIGSTOP)]
    )
    rng.shuffle(accidents)

    with ExitStack() as stack:
        database = stack.enter_context(in_postgresql(postgres))
        url = stack.enter_context(through_pgbouncer(database, postgres) if has_pgbouncer else nullcontext(database.url))
        output = stack.enter_context(log.open("a"))

        def start(version):
            variables = former_release if version == "former" else environment()
            arguments = json.dumps([url, topic, config])
            collector = Python(
                "-P", "-m", "tests.kafka.sessions_job", arguments, env=variables, stdout=output, stderr=output
            )
            stack.callback(collector.wait)
            stack.callback(collector.kill)
            return collector

        def both_have_partitions():
            assert all(each.poll() is None for each in collectors.values()), log.read_text()
            [answer] = broker.admin.describe_consumer_groups([topic]).values()
            return [len(each.assignment.topic_partitions) for each in answer.result().members] == [PARTITIONS // 2] * 2

        def partitions_with_orders_from(first):
            return database.sql(f"SELECT count(DISTINCT partition) FROM results WHERE key::integer >= {first}")[0][0]

        collectors = {version: start(version) for version in ("former", "current")}
        events = []
        numbers = count()
        start_ms = now() - HOUR
        for place, (version, accident) in enumerate(accidents):
            until(both_have_partitions, log.read_text)
            first = next(numbers)
            batch = orders_in(rng, start_ms + 40_000 * place, numbers)
            broker.send(topic, batch)
            events += batch
            until(
                lambda first=first: partitions_with_orders_from(first),
                pause_s=0.002,
                ignoring=[psycopg.errors.UndefinedTable],
            )
            collectors[version].send_signal(accident)
            until(lambda first=first: partitions_with_orders_from(first) == PARTITIONS, log.read_text)
            if accident == signal.SIGSTOP:
                until(lambda: not both_have_partitions())
                collectors[version].send_signal(signal.SIGCONT)
            else:
                collectors[version] = start(version)

        end_ms = now()
        broker.send(
            topic,
            [Event(each, {"order": f"last{each}", "step": 0, "at": end_ms}, end_ms) for each in range(PARTITIONS)],
        )
        panes = sessions.run([event.value for event in events])
        expected = sorted((str(pane.key), pane.start, pane.end, pane.value) for pane in panes)
        until(lambda: sum(records for records, _, _ in database.counts()) == len(events) + PARTITIONS, log.read_text)
        assert sorted(database.sql(FINAL_ROWS)) == expected
        assert {counts[1:] for counts in database.counts()} == {(0, 0)}
    assert f"version {FORMER}" in log.read_text()
    print(f"{len(expected)} rows are right after {len(accidents)} kills and freezes")
