"""What every real cluster has: retention, transactions, access rights, slow sinks, deployments, and mistakes in a query."""

from __future__ import annotations

import ast
import asyncio
import base64
import json
import re
import signal
import threading
import time
from typing import Any

import pytest
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, ResourcePatternType, ResourceType
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

import flocktime.stream as fs
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka import RecordsDeleted, results
from tests.docs.pages import source
from tests.kafka.broker import Broker, Event, until
from tests.kafka.job import Settings
from tests.kafka.jobs import HOUR, Start, a_log, now, positions, running, truth

pytestmark = pytest.mark.processes

RECIPES = "../examples/kafka/README.md"

DAY = 24 * HOUR


def members(broker: Broker, settings: Settings) -> int:
    [found] = broker.admin.describe_consumer_groups([settings.config["group.id"]]).values()
    return len(found.result().members)


def test_retention_of_old_transactions_is_no_loss(broker: Broker, settings: Settings, caplog: Any) -> None:
    """The position passes markers and aborted messages. After they are deleted, the next windows are whole."""
    old, new = a_log(10, now() - 8 * DAY), a_log(100, now() - HOUR)
    broker.create(settings.topic, retention_ms="-1")
    broker.send(settings.topic, old, "commit")
    broker.send(settings.topic, old, "abort")
    with running(settings) as member:
        until(lambda: member.has(truth(settings, old)) and positions(broker, settings) == [22])
    broker.delete_before(settings.topic, 22)
    broker.send(settings.topic, new)
    with running(settings) as member:
        until(lambda: member.has(truth(settings, new)), lambda: member)
    assert member.asides == []
    assert "deleted" not in caplog.text


def test_a_restart_does_not_reread_old_transactions(broker: Broker, settings: Settings) -> None:
    """The markers of a backlog are dated today, unlike its messages. A restart still reads back only to the open windows."""
    log, read = a_log(1300, now() - DAY), list[Any]()

    def decode(value: bytes) -> Any:
        read.append(value)
        return json.loads(value)

    broker.create(settings.topic)
    for first in range(0, 1200, 400):
        broker.send(settings.topic, log[first : first + 400], "commit")
    with running(settings) as before:
        until(lambda: before.has(truth(settings, log[:1200])) and positions(broker, settings) == [1203])
    broker.send(settings.topic, log[1200:], "commit")
    with running(settings, decode=decode) as after:
        until(lambda: before.table | after.table == truth(settings, log), lambda: after)
    assert 100 < len(read) < 200
    assert after.asides == []


def test_the_remedy_for_messages_from_the_future(broker: Broker, settings: Settings, caplog: Any) -> None:
    """On a default topic, the warning's entry makes a stuck group count its late records. A new group has the same table."""
    good = a_log(200, now() - HOUR, partitions=2)
    ahead = [Event(1, {"key": "fast", "at": ms, "value": 1}, ms) for ms in (now() + HOUR // 2, now() + HOUR * 3 // 4)]
    broker.create(settings.topic, 2)
    broker.send(settings.topic, [*good[:70], ahead[0], *good[70:120], ahead[1], *good[120:]])
    with running(settings) as stuck:
        until(lambda: positions(broker, settings) == [100, 102])
    assert sum(aside.reason == "late" for aside in stuck.asides) == 65
    limits = ast.literal_eval(re.findall(r"max_timestamps=(\[.*?\])", caplog.text)[0])

    expected = truth(settings, good)
    with running(settings, max_timestamps=limits) as rescued:
        until(lambda: expected.items() <= (stuck.table | rescued.table).items(), lambda: rescued)
    assert [(aside.partition, aside.position, aside.reason) for aside in rescued.asides] == [
        (1, 35, "future"),
        (1, 61, "future"),
    ]
    with running(settings, max_timestamps=limits) as restarted:
        until(lambda: {partition for _, _, partition in restarted.table} == {0, 1}, lambda: restarted)
    assert restarted.asides == []
    assert restarted.table.items() <= expected.items()

    settings.config["group.id"] += "-replay"
    with running(settings, max_timestamps=limits) as replay:
        until(lambda: replay.has(expected), lambda: replay)
    assert len(broker.read(settings.topic)) == 202
    with pytest.raises(ValueError, match="contains partition 2, but .* only the partitions 0 to 1"):
        next(results(settings.query(), settings.config, settings.topic, max_timestamps=[(2, 0, 0)]))


def test_a_loss_while_running(broker: Broker, settings: Settings, start: Start) -> None:
    """One error names all partitions that have lost unread messages, and one command."""
    broker.create(settings.topic, 3)
    broker.send(settings.topic, a_log(30, now() - HOUR, partitions=3))
    job, output = start(settings)
    until(lambda: positions(broker, settings) == [10] * 3, output)
    job.send_signal(signal.SIGSTOP)
    for _ in range(3):  # a fetch that is under way gets the first of these
        broker.send(settings.topic, a_log(30, now() - HOUR // 2, partitions=3))
    for partition in (0, 2):
        broker.delete_before(settings.topic, 35, partition)
    job.send_signal(signal.SIGCONT)
    until(lambda: job.poll() is not None, output)
    assert f"{RecordsDeleted.__name__}: {settings.topic}[0] was read until offset" in output()
    assert f"--topic {settings.topic}:0,2 --reset-offsets" in output()


def test_a_login_by_token_with_the_rights_of_a_consumer(broker: Broker, settings: Settings) -> None:
    """The advice that needs more rights is skipped. Without any right, the error names the topic and the remedy."""

    def token(_: Any) -> tuple[str, float]:
        parts = {"alg": "none"}, {"sub": "job", "iat": time.time() - 5, "exp": time.time() + 3600}
        return "".join(
            f"{base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip('=')}." for part in parts
        ), parts[1]["exp"]

    events = a_log(50, now() - HOUR)
    broker.create(settings.topic)
    broker.send(settings.topic, events)
    settings.config |= {"bootstrap.servers": broker.login_address, "security.protocol": "SASL_PLAINTEXT"}
    settings.config |= {"sasl.mechanism": "OAUTHBEARER", "oauth_cb": token}
    with pytest.raises(KafkaException, match=f"topic '{settings.topic}' .* Read and Describe"):
        next(results(settings.query(), settings.config, settings.topic))
    rights = [
        AclBinding(
            kind,
            settings.topic,
            ResourcePatternType.LITERAL,
            "User:job",
            "*",
            AclOperation.READ,
            AclPermissionType.ALLOW,
        )
        for kind in (ResourceType.GROUP, ResourceType.TOPIC)
    ]
    for done in broker.admin.create_acls(rights).values():
        done.result()
    broker.create(f"{settings.topic}-later")  # the broker applies its metadata in order
    until(lambda: broker.leaders(f"{settings.topic}-later"))
    with running(settings) as member:
        until(lambda: member.has(truth(settings, events)))


def test_a_missing_topic_is_named(broker: Broker, settings: Settings) -> None:
    """The error comes at once."""
    with pytest.raises(KafkaException, match=f"topic '{settings.topic}' on {broker.address}: .* Create the topic"):
        next(results(settings.query(), settings.config, settings.topic))


def test_a_slow_sink_makes_progress(broker: Broker, settings: Settings) -> None:
    """One message closes more windows than the sink writes within ``max.poll.interval.ms``."""
    settings.config["max.poll.interval.ms"] = 6_000
    ms = now() // 10_000 * 10_000 - HOUR
    events = [Event(0, {"key": f"k{number}", "at": ms, "value": 1}, ms) for number in range(800)]
    broker.create(settings.topic)
    broker.send(settings.topic, [*events, *a_log(1, ms + 60_000)])
    with running(settings, sink=lambda panes: threading.Event().wait(0.01 * len(panes))) as member:
        until(lambda: positions(broker, settings) == [801])
    assert truth(settings, events).items() <= member.table.items()


def test_sigterm_commits_and_leaves_the_group(broker: Broker, settings: Settings, start: Start) -> None:
    """On a quiet topic too. The signal still ends the process."""
    del settings.config["group.instance.id"]
    settings.config["session.timeout.ms"] = 290_000
    broker.create(settings.topic)
    broker.send(settings.topic, a_log(50, now() - HOUR))
    job, output = start(settings)
    until(lambda: positions(broker, settings) == [50], output)
    job.terminate()
    assert job.wait() == -signal.SIGTERM
    assert members(broker, settings) == 0


def test_a_cancelled_task_stops_the_loop(broker: Broker, settings: Settings, monkeypatch: Any) -> None:
    """With the documented function, the step in progress is acknowledged, and the thread ends."""
    del settings.config["group.instance.id"]
    broker.create(settings.topic)
    broker.send(settings.topic, a_log(22, now() // 10_000 * 10_000 - HOUR, every=600))
    names = {"results": results, "minutes": settings.query(), "kafka": settings.config}
    exec(source(RECIPES, "asyncio.to_thread(loop)", ('"readings"', repr(settings.topic))), names)

    async def main() -> None:
        loop = asyncio.get_running_loop()
        commit = Transactions.commit

        def commit_and_cancel(transactions: Transactions, checkpoints: Any) -> None:
            has_panes = any(progress.pending for progress in checkpoints)
            commit(transactions, checkpoints)
            if has_panes:
                loop.call_soon_threadsafe(task.cancel)

        monkeypatch.setattr(Transactions, "commit", commit_and_cancel)
        task = asyncio.create_task(names["count"](":memory:"))
        await asyncio.wait([task])

    asyncio.run(main())
    assert (members(broker, settings), positions(broker, settings)[0] >= 21) == (0, True)


@pytest.mark.parametrize(("column", "unit", "said"), [("valeu", "ms", "KeyError"), ("value", "s", "check the unit")])
def test_a_wrong_definition_commits_nothing(
    column: str, unit: Any, said: str, broker: Broker, settings: Settings, caplog: Any
) -> None:
    """An error says so, each aside names its message, and the repaired job writes all windows."""
    events = a_log(40, now() - HOUR, partitions=2)
    broker.create(settings.topic, 2)
    broker.send(settings.topic, events)
    wrong = fs.Stream(time="at", unit=unit, max_delay=2).window(fs.Tumbling(10)).agg(total=fs.sum(column))
    with running(settings, wrong) as member:
        until(lambda: len(member.asides) == 40 and "no position is committed" in caplog.text)
    assert said in caplog.text
    assert {(each.partition, each.position) for each in member.asides} == {
        (number % 2, number // 2) for number in range(40)
    }
    assert max(positions(broker, settings)) < 0
    with running(settings) as member:
        until(lambda: member.has(truth(settings, events)))


def test_a_job_that_skips_all_messages_commits_them(broker: Broker, settings: Settings, caplog: Any) -> None:
    """It also warns, because a header may be misspelt."""
    broker.create(settings.topic)
    broker.send(settings.topic, a_log(10, now() - HOUR, partitions=1))
    with running(settings, records=lambda _: None):
        until(lambda: "has skipped all messages" in caplog.text)
    assert positions(broker, settings) == [10]


def test_single_messages_after_the_end_of_the_log(broker: Broker, settings: Settings) -> None:
    """Each of them counts, wherever the client believes to be after it has reported the end."""
    ms = now() // 10_000 * 10_000 - HOUR
    broker.create(settings.topic)
    with running(settings, PUMPS) as member:
        for count in (1, 2, 3):
            broker.send(settings.topic, [Event(0, {"pump": "north", "at": ms}, ms)])
            until(lambda count=count: member.has({("north", ms, 0): (count,)}))
    assert positions(broker, settings) == [3]


def documented(text: str, **names: Any) -> dict[str, Any]:
    """The names that a block of the page defines. Its call of ``results`` has no effect."""
    names |= {"json": json, "results": lambda *_, **__: None, "minutes": None, "kafka": None}
    in_memory = 'SchemaRegistryClient.new_client({"url": "mock://registry"})'
    exec(
        source(RECIPES, text).replace('SchemaRegistryClient({"url": "http://localhost:8081"})', in_memory),
        names,
    )
    return names


PUMPS = fs.Stream(time="at", unit="ms", max_delay=2).window(fs.Tumbling(10), by="pump").agg(n=fs.count())


def test_keys_headers_and_batches(broker: Broker, settings: Settings) -> None:
    """The documented function groups by the key of a message, splits it, and skips messages of another kind."""
    ms = now() // 10_000 * 10_000 - HOUR
    broker.create(settings.topic)
    producer = Producer({"bootstrap.servers": broker.address})
    for key, kind in [("north", "readings"), ("south", "alarms"), ("south", "readings"), ("north", "readings")]:
        producer.produce(settings.topic, json.dumps([{"at": ms}] * 3), key, timestamp=ms, headers={"kind": kind})
    assert producer.flush(60) == 0
    with running(settings, PUMPS, records=documented("def of_batch")["of_batch"]) as member:
        until(lambda: member.has({("north", ms, 0): (6,), ("south", ms, 0): (3,)}))
    assert member.asides == []


def test_avro(broker: Broker, settings: Settings) -> None:
    """The documented decoder reads Avro. A tombstone and a message that is no Avro go to ``aside``."""
    names, ms = documented("AvroDeserializer"), now() // 10_000 * 10_000 - HOUR
    fields = [{"name": "pump", "type": "string"}, {"name": "at", "type": "long"}]
    to_avro = AvroSerializer(
        names["from_avro"]._registry, json.dumps({"type": "record", "name": "Reading", "fields": fields})
    )
    value = to_avro({"pump": "north", "at": ms}, SerializationContext("readings", MessageField.VALUE))
    broker.create(settings.topic)
    broker.send(settings.topic, [Event(0, each, ms) for each in (value, None, b'{"pump": "north"}', value)])
    with running(settings, PUMPS, decode=names["decode"]) as member:
        until(lambda: member.has({("north", ms, 0): (2,)}))
    assert [(each.position, each.reason) for each in member.asides] == [(1, "bad"), (2, "bad")]


def test_a_pause_yields_all_batches(broker: Broker, settings: Settings) -> None:
    """Silence shows thousands of windows, and the next message replaces each pane once, in the same order."""
    query = fs.Stream(unit="ms", max_delay=0).window(fs.Sliding(2500, every=1)).agg(n=fs.count())
    panes: list[fs.Pane] = []
    broker.create(settings.topic)
    broker.send(settings.topic, [Event(0, {}, now() - DAY)])
    with running(settings, query, panes.extend):
        until(lambda: len(panes) == 2500)
        broker.send(settings.topic, [Event(0, {}, now())])
        until(lambda: positions(broker, settings) == [2])
    final = [(pane.kind, pane.index, pane.replaces) for pane in panes[2500:5000]]
    assert final == [("on-time", 2, (early,)) for early in panes[:2500]]
