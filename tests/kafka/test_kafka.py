"""``flocktime.stream.kafka`` with a real broker: what the log says is in the table, whatever happens to the job."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import psycopg
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from prometheus_client import CollectorRegistry

from flocktime import Clock
from flocktime.integrations.prometheus import FlocktimeCollector
from flocktime.stream.kafka import results
from tests.kafka.broker import Broker, Event, started, until
from tests.kafka.conftest import Job
from tests.kafka.job import TABLE, Settings
from tests.kafka.jobs import HOUR, Start, a_log, now, rows, truth, visits

pytestmark = pytest.mark.processes


def await_truth(settings: Settings, events: list[Event], is_ready: Callable[[], bool] = lambda: True) -> None:
    """Wait until the table has what the log says. A check of the jobs may come first."""
    expected = truth(settings, events)

    def differences() -> object:
        found = rows(settings)
        return sorted(
            (key, found.get(key), expected.get(key))
            for key in found.keys() | expected
            if found.get(key) != expected.get(key)
        )

    until(lambda: is_ready() and rows(settings) == expected, differences)


def test_old_timestamps_and_pauses(broker: Broker, settings: Settings, start: Start) -> None:
    """Messages that are an hour old are not late, although there is silence between them. A new group has the same table."""
    broker.create(settings.topic)
    events = a_log(200, now() - HOUR)
    start(settings)
    for first in range(0, 200, 50):
        broker.send(settings.topic, events[first : first + 50])
        await_truth(settings, events[: first + 50])  # silence shows the latest windows
    again = replace(settings, table=f"{settings.table}_again", config=settings.config | {"group.id": "again"})
    with psycopg.connect(settings.database, autocommit=True) as database:
        database.execute(TABLE.format(again.table))
    start(again)
    await_truth(again, events)


def test_a_topic_is_made_again(broker: Broker, settings: Settings, start: Start) -> None:
    """The job begins the new topic at 0, although its committed position is that of the old one."""
    old, new = a_log(200, now() - 2 * HOUR), a_log(250, now() - HOUR)
    broker.create(settings.topic)
    broker.send(settings.topic, old)
    job, output = start(settings)
    await_truth(settings, old)
    broker.delete(settings.topic)
    broker.create(settings.topic)
    broker.send(settings.topic, new)
    until(lambda: job.poll() is not None, output)
    start(settings)
    await_truth(settings, old + new)


def test_a_topic_is_made_again_unnoticed(broker: Broker, settings: Settings, start: Start) -> None:
    """The new topic is longer than the old one before the job reads again, so that Kafka reports no error to it."""
    old, new = a_log(200, now() - 2 * HOUR), a_log(250, now() - HOUR)
    broker.create(settings.topic)
    broker.send(settings.topic, old)
    job, output = start(settings)
    await_truth(settings, old)
    job.send_signal(signal.SIGSTOP)
    broker.delete(settings.topic)
    broker.create(settings.topic)
    broker.send(settings.topic, new)
    job.send_signal(signal.SIGCONT)
    until(lambda: job.poll() is not None, output)
    assert "was deleted and made again" in output()
    start(settings)
    await_truth(settings, old + new)


@pytest.mark.kills_broker
def test_a_log_that_was_cut(broker: Broker, settings: Settings, start: Start) -> None:
    """A broker loses its latest messages in a power failure, and gets others. The job names where they begin."""
    ms = now() - HOUR
    broker.create(settings.topic)
    broker.send(settings.topic, a_log(50, ms))
    [log] = broker.nodes[0].folder.glob(f"data/{settings.topic}-0/*.log")
    size = log.stat().st_size
    broker.send(settings.topic, a_log(50, ms + 25_000))
    job, output = start(settings)
    until(lambda: _committed(broker, settings) == 100, output)
    job.kill()
    job.wait()
    broker.nodes[0].kill()
    os.truncate(log, size)
    broker.nodes[0].start()
    until(broker.is_ready)
    broker.send(settings.topic, a_log(80, ms + 25_000))
    job, output = start(settings)
    until(lambda: job.poll() is not None, output)
    assert "a_log_that_was_cut[0] lost messages that were read, and has others. Delete" in output()


def test_bad_messages(broker: Broker, settings: Settings, start: Start) -> None:
    """Messages that are no records go to ``aside``, also if they are the first ones of a partition or of a replay."""
    ms = now() - HOUR
    values = [None, b"{", b"5", b"[" * 100_000, b'{"key": "k", "at": "noon", "value": 1}']
    bad = [Event(partition, value, ms) for partition, value in enumerate(values)]
    events = a_log(200, ms, partitions=len(bad))
    broker.create(settings.topic, len(bad))
    broker.send(settings.topic, bad * 3)
    job, output = start(settings)
    until(lambda: output().count("aside bad") == 3 * len(bad), output)
    for sent in events[:100], events[100:]:
        job.kill()
        job.wait()
        broker.send(settings.topic, [*bad, *sent])
        job, output = start(settings)
        await_truth(settings, events[: events.index(sent[-1]) + 1])
    assert job.poll() is None, output()


def test_an_error_that_is_not_the_messages_fault(
    broker: Broker, settings: Settings, start: Start, tmp_path: Path
) -> None:
    """If the schema registry is away, the job ends before it commits the position, and loses nothing."""
    is_away = tmp_path / "away"
    is_away.touch()
    settings.is_away = str(is_away)
    events = a_log(100, now() - HOUR)
    broker.create(settings.topic)
    broker.send(settings.topic, events)
    job, output = start(settings)
    until(lambda: job.poll() is not None, output)
    assert "the registry is away" in output()
    assert "at offset 0. If that message is bad, raise a ValueError" in output()
    is_away.unlink()
    start(settings)
    await_truth(settings, events)


def test_an_open_transaction(broker: Broker, settings: Settings, start: Start) -> None:
    """Messages of a transaction that is committed long after others are not late."""
    ms = now() - HOUR
    events = a_log(12, ms, every=100)
    broker.create(settings.topic)
    broker.send(settings.topic, events[:5])
    start(settings)
    await_truth(settings, events[:5])
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": settings.topic})
    producer.init_transactions()
    producer.begin_transaction()
    for _, value, at in events[5:]:
        producer.produce(settings.topic, json.dumps(value), partition=0, timestamp=at)
    producer.flush()
    broker.send(settings.topic, later := a_log(40, ms + 60_000))
    producer.commit_transaction()
    await_truth(settings, events + later)


def test_a_correction_after_a_restart(broker: Broker, settings: Settings, start: Start) -> None:
    """A restart counts the results of a window anew, but its next correction still replaces the row."""
    settings.lateness = 60
    ms = now() // 10_000 * 10_000 - HOUR
    record = {"key": "k", "at": ms, "value": 1}
    events = [Event(0, record, ms + each) for each in (0, 1, 2, 3, 4, 20_000, 20_001, 20_002)]
    broker.create(settings.topic)
    for event in events:
        broker.send(settings.topic, [event])
    job, _ = start(settings)
    await_truth(settings, events)
    job.kill()
    job.wait()
    start(settings)
    broker.send(settings.topic, [Event(0, record, ms + 20_003)])
    await_truth(settings, [*events, Event(0, record, ms + 20_003)])


def test_deleted_messages_are_named(broker: Broker, settings: Settings, start: Start) -> None:
    """If a window lacks messages because Kafka has deleted them, no row is replaced by a part, and the window is named."""
    settings.size = 600
    ms = now() // 600_000 * 600_000 - HOUR
    broker.create(settings.topic, retention_ms="300000000")
    events = a_log(60, ms, every=1000)
    broker.send(settings.topic, events)
    job, output = start(settings)
    await_truth(settings, events)  # silence shows the open window
    until(lambda: _committed(broker, settings) == 60)
    job.kill()
    job.wait()
    broker.delete_before(settings.topic, 30)
    broker.send(settings.topic, a_log(3, ms + 700_000))
    job, output = start(settings)
    until(lambda: output().count("aside bad None") == 3, output)
    assert "Kafka may have deleted messages of open windows" in output()
    assert "Kafka has deleted messages that the window of 'k0' may need" in output()
    assert {key: row for key, row in rows(settings).items() if key[1] == ms} == truth(settings, events)


def _committed(broker: Broker, settings: Settings, partition: int = 0) -> int:
    """The committed position."""
    return broker.positions(settings.topic, settings.config["group.id"])[partition]


def test_a_new_group_replaces_no_row_by_a_part(broker: Broker, settings: Settings, start: Start) -> None:
    """One of two producers lags by 6 s, and the begin of the log is deleted. Rows of an earlier group stay right."""
    settings.lateness = 5
    ms = now() // 10_000 * 10_000 - HOUR
    events = [
        Event(0, {"key": "k", "at": ms + i * 500, "value": i}, ms + i * 500 - lag)
        for i in range(100)
        for lag in (0, 6000)
    ]
    broker.create(settings.topic)
    broker.send(settings.topic, events)
    job, _ = start(settings)
    await_truth(settings, events)
    job.kill()
    job.wait()
    broker.delete_before(settings.topic, 51)
    _, output = start(replace(settings, config=settings.config | {"group.id": "new"}))
    until(lambda: "aside bad" in output(), output)
    until(lambda: _committed(broker, replace(settings, config={"group.id": "new"})) == 200, output)
    assert rows(settings) == truth(settings, events)


def test_settings_of_the_topic(broker: Broker, settings: Settings, caplog: pytest.LogCaptureFixture) -> None:
    """Each setting that does not fit the query is named with the command that corrects it."""
    settings.lateness = 600
    broker.create(settings.topic, retention_ms="600000", message_timestamp_after_max_ms="86400000")
    del settings.config["group.instance.id"]  # the same process joins twice

    def correct(setting: str) -> None:
        entry = ConfigEntry(*setting.split("="), incremental_operation=AlterConfigOpType.SET)
        topic = ConfigResource(ConfigResource.Type.TOPIC, settings.topic, incremental_configs=[entry])
        [done] = broker.admin.incremental_alter_configs([topic]).values()
        done.result()

    def check() -> list[str]:
        caplog.clear()
        running = results(settings.query(), settings.config, settings.topic)
        broker.send(settings.topic, a_log(2, now() - 30_000))
        next(running)
        running.close()
        return [record.getMessage() for record in caplog.records if "--add-config" in record.getMessage()]

    found = [line.rpartition(" ")[2] for line in check()]
    assert found == ["retention.ms=87017000", "message.timestamp.type=LogAppendTime"]
    for setting in found:
        correct(setting)
    # The broker applies changes in order, so it knows the corrections once it knows a later topic.
    broker.create(f"{settings.topic}-later")
    assert check() == []


def test_metrics(broker: Broker, settings: Settings) -> None:
    """A scrape finds the position and lag of a running job. After a restart, it finds how many messages are read again."""
    del settings.config["group.instance.id"]  # the same process joins twice
    registry = CollectorRegistry()
    registry.register(FlocktimeCollector(Clock()))
    scrapes = list[list[float | None]]()

    def decode(value: bytes) -> Any:
        record = json.loads(value)
        if record["value"] % 500 == 0:
            names = [f"flocktime_kafka_{name}" for name in ("position", "lag", "replay")]
            scrapes.append([registry.get_sample_value(name, {"partition": f"{settings.topic}/0"}) for name in names])
        return record

    def run() -> None:
        running = results(settings.query(), settings.config, settings.topic, decode=decode)
        while next(running)[1][-1].kind != "early":  # until it has read all
            pass
        running.close()

    broker.create(settings.topic)
    ms = now() - HOUR
    broker.send(settings.topic, a_log(12_000, ms, every=10))
    run()
    position, lag, replay = scrapes[-1]
    assert (position or 0) + (lag or 0) == 12_000
    assert scrapes[0] == [0, 12_000, 0]
    assert lag
    assert not replay
    scrapes.clear()
    run()
    position, lag, replay = scrapes[0]
    assert 10_299 <= (position or 0) < 12_000  # it reads the messages of the latest 17 s again
    assert lag == replay == 12_000 - (position or 0)


@pytest.mark.parametrize("gap", [0, 2], ids=["tumbling", "sessions"])
def test_leaders_change(gap: float, settings: Settings, start: Start, tmp_path: Path, campaign: bool) -> None:
    """Of three brokers, a leader is killed and started again while two members work: both go on, and no window is wrong."""
    if not campaign:
        pytest.skip("three brokers take long to start")
    settings.gap = gap
    del settings.config["group.instance.id"]
    with started(tmp_path, os.environ["KAFKA_JARS"], replicas=3) as cluster:
        settings.config["bootstrap.servers"] = cluster.address
        cluster.create(settings.topic, 6, min_insync_replicas="2")
        jobs, events, ms = [start(settings)], list[Event](), now() - HOUR
        for number in (2, 3, 2, 3):
            until(lambda number=number: number in cluster.leaders(settings.topic))
            node = cluster.nodes[number - 1]
            for change in (lambda: None, node.kill, node.start):
                change()
                if len(jobs) < 2 and events:
                    jobs.append(start(settings))  # it gets its partitions while another broker takes over
                if gap:
                    batch = visits(2000, ms + len(events) * 100, partitions=6)
                else:
                    batch = a_log(2000, ms + len(events) * 20, partitions=6, every=20)
                cluster.send(settings.topic, batch)
                events += batch
            until(cluster.is_ready, cluster.log)

        def are_alive() -> bool:
            assert not [output() for job, output in jobs if job.poll() is not None]
            return True

        await_truth(settings, events, are_alive)


def test_a_message_from_the_future(broker: Broker, settings: Settings, start: Start) -> None:
    """Later records are late, until the message is deleted and the job starts again."""
    ms = now() // 10_000 * 10_000 - HOUR
    broker.create(settings.topic, message_timestamp_after_max_ms="864000000")
    broker.send(settings.topic, [*a_log(20, ms), Event(0, {"key": "k", "at": ms, "value": 1}, ms + 48 * HOUR)])
    job, output = start(settings)
    until(lambda: _committed(broker, settings) == 21, output)
    later = a_log(100, ms + 60_000)
    broker.send(settings.topic, later[:1])
    until(lambda: "aside late 21" in output(), output)
    until(lambda: _committed(broker, settings) == 22, output)
    job.kill()
    job.wait()
    broker.delete_before(settings.topic, 21)
    start(settings)
    broker.send(settings.topic, later[1:])
    complete = {key: row for key, row in truth(settings, later).items() if key[1] >= ms + 70_000}
    until(lambda: complete.items() <= rows(settings).items(), output)


def test_compacted_topics_are_refused(broker: Broker, settings: Settings) -> None:
    """Their messages disappear, and windows would lack them in silence."""
    broker.create(settings.topic, cleanup_policy="compact,delete")
    with pytest.raises(ValueError, match="is compacted, .* Do not change the policy of this one: retention would"):
        next(results(settings.query(), settings.config, settings.topic))


def test_members_keep_their_partitions(broker: Broker, settings: Settings, start: Start) -> None:
    """By default, a rebalance takes only those partitions from a member that it loses."""
    broker.create(settings.topic, 3)
    _, output = start(settings)

    def strategy() -> str:
        [found] = broker.admin.describe_consumer_groups([settings.config["group.id"]]).values()
        return str(found.result().partition_assignor)

    until(lambda: strategy() == "cooperative-sticky", output)


def test_positions_beyond_the_log(broker: Broker, settings: Settings, start: Start) -> None:
    """If unread messages are deleted, the job names the command with which to continue."""
    events = a_log(100, now() - HOUR)
    broker.create(settings.topic)
    broker.send(settings.topic, events[:50])
    job, output = start(settings)
    await_truth(settings, events[:50])
    until(lambda: _committed(broker, settings) == 50)
    job.kill()
    job.wait()
    broker.send(settings.topic, events[50:])
    broker.delete_before(settings.topic, 60)
    job, output = start(settings)
    until(lambda: job.poll() is not None, output)
    [line] = [line for line in output().splitlines() if "RecordsDeleted: " in line]
    assert "positions_beyond_the_log[0] was read until offset 50, but has only the offsets from 60 to 100" in line
    assert "--topic positions_beyond_the_log:0 --reset-offsets --to-earliest --execute" in line
    earliest = ConsumerGroupTopicPartitions(settings.config["group.id"], [TopicPartition(settings.topic, 0, 60)])

    def reset() -> bool:
        [done] = broker.admin.alter_consumer_group_offsets([earliest]).values()
        done.result()
        return _committed(broker, settings) == 60  # at first, the group still has a member, and Kafka refuses it

    until(reset)
    job, output = start(settings)
    until(lambda: _committed(broker, settings) == 100, output)


@pytest.mark.parametrize(
    ("protocol", "gap"), [("classic", 0), ("consumer", 0), ("classic", 0.5)], ids=["classic", "consumer", "sessions"]
)
def test_kills_and_freezes(
    protocol: str, gap: float, broker: Broker, settings: Settings, start: Start, rng: Random, campaign: bool
) -> None:
    """Three members are killed, frozen until others have their partitions, and refused by the database: no window is wrong.
    No member ends for another reason, although the client calls back all the time.

    Half of the partitions have timestamps that are 30 s old. Messages pause while a member is killed or frozen.
    """
    broker.create(settings.topic, 6)
    settings.lateness, settings.fails, settings.has_callbacks = 5, 0.02, True
    if gap:
        settings.gap, settings.lateness = gap, 0
    del settings.config["group.instance.id"]
    if protocol == "consumer":
        del settings.config["session.timeout.ms"], settings.config["heartbeat.interval.ms"]
        settings.config["group.protocol"] = "consumer"
    jobs = [start(settings) for _ in range(3)]

    def has_caught_up() -> bool:
        """Start again what has ended, and ask Kafka whether all messages are acknowledged."""
        for job, output in jobs:
            assert job.poll() in (None, -signal.SIGKILL) or "the database is away" in output(), output()
        jobs[:] = [start(settings) if job[0].poll() is not None else job for job in jobs]
        return sum(max(0, each) for each in broker.positions(settings.topic, settings.config["group.id"])) == len(
            events
        )

    clock, events, frozen = now() - 60_000, list[Event](), list[Job]()
    accidents = ["kill"] * 20 + ["freeze"] * 10 if campaign else ["kill"] * 4 + ["freeze"] * 2
    rng.shuffle(accidents)
    size = 1_000_000 // len(accidents) if campaign else 2000
    for accident in accidents:
        batch, since, clock = [], clock, now()
        for i in range(size):
            partition = rng.choice([0, 0, 0, 1, 2, 3, 4])
            ms = since + (clock - since) * i // size - partition % 2 * 30_000
            delay = rng.choice([0, 100, 1000, 5000, 15_000, 30_000]) if rng.random() < 0.05 else rng.randrange(1000)
            record = {"key": f"k{rng.randrange(50)}", "at": ms - delay, "value": rng.randrange(100)}
            batch.append(Event(partition, record, ms))
        broker.send(settings.topic, batch)
        events += batch
        for job, _ in frozen:
            job.send_signal(signal.SIGCONT)
        frozen = []
        member = rng.randrange(3)
        if accident == "kill":
            jobs[member][0].kill()
        else:
            jobs[member][0].send_signal(signal.SIGSTOP)
            frozen.append(jobs[member])
        before = rows(settings)
        until(lambda before=before: has_caught_up() or rows(settings) != before)  # the others go on
    for job, _ in frozen:
        job.send_signal(signal.SIGCONT)
    if gap:
        closing = a_log(6, clock + 10_000, partitions=6)
        broker.send(settings.topic, closing)
        events += closing
    until(has_caught_up)
    print(f"The group has read all {len(events)} messages.")
    await_truth(settings, events, has_caught_up)
