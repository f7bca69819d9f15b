"""``Table.follow`` on a real broker: the position in the database decides, and the progress claims only what is certain."""

from __future__ import annotations

import json
import sqlite3
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition

import flocktime.stream as fs
from flocktime.stream.kafka import RecordsDeleted, results
from tests.kafka.broker import Broker, Event, until
from tests.kafka.jobs import HOUR, now

pytestmark = pytest.mark.processes

SIZE_MS, DELAY_MS = 10_000, 2000
STREAM = fs.Stream(time="at", unit="ms", max_delay=DELAY_MS / 1000, max_lead=5)
QUERY = STREAM.window(fs.Tumbling(SIZE_MS / 1000), by="key").agg(n=fs.count())
Counts = dict[tuple[str, int], int]


def skewed_log(count: int) -> list[Event]:
    """An event every 500 ms in partition 0, an hour ago. The clocks of its three producers are 600 ms apart."""
    start = (now() - HOUR) // SIZE_MS * SIZE_MS
    times = [start + 500 * i - 600 * (i % 3) for i in range(count)]
    return [Event(0, {"key": f"k{i % 2}", "at": ms}, ms) for i, ms in enumerate(times)]


def truth(events: list[Event]) -> Counts:
    return Counter((event.value["key"], event.ms // SIZE_MS * SIZE_MS) for event in events)


class Followed:
    """A topic with two partitions, a consumer group of the same name, and their table."""

    def __init__(self, broker: Broker, name: str, file: Path) -> None:
        self.broker, self.name, self.file = broker, name, file
        self.database = sqlite3.connect(file, timeout=600)
        broker.create(name, 2)

    @contextmanager
    def running(self, query: fs.Query = QUERY, **options: Any) -> Iterator[Callable[[Callable[[], object]], None]]:
        """Follow in a thread. Yields a function that waits for a condition, and fails if the collector has ended."""

        def wait(condition: Callable[[], object]) -> None:
            until(lambda: collector.done() or condition(), self.counts)
            assert not collector.done(), collector.result()

        config, stop = {"bootstrap.servers": self.broker.address, "group.id": self.name}, threading.Event()
        with fs.Table(self.file, "counts") as table, ThreadPoolExecutor(1) as thread:
            collector = thread.submit(table.follow, results(query, config, self.name, stop=stop, **options))
            try:
                wait(lambda: self.database.execute("SELECT 1 FROM sqlite_master WHERE name = 'counts'").fetchall())
                yield wait
            finally:
                stop.set()
            collector.result()

    def counts(self) -> Counts:
        rows = self.database.execute("SELECT key, window_start, value FROM counts")
        return {(key, start): json.loads(value)["n"] for key, start, value in rows}

    def progress(self, column: str, partition: int = 0) -> Any:
        return dict(self.database.execute(f"SELECT partition, {column} FROM flocktime_progress")).get(partition)

    def ms(self, column: str, partition: int = 0) -> int:
        """A time of the progress in milliseconds, or 0 for NULL."""
        text = self.progress(column, partition)
        return round(1000 * datetime.fromisoformat(text).timestamp()) if text else 0

    def committed(self) -> int:
        return self.broker.positions(self.name, self.name)[0]

    def recreate(self, events: list[Event]) -> None:
        """Replace the topic with a topic that contains these events, and set the group's offsets to its start."""
        self.broker.delete(self.name)
        self.broker.create(self.name, 2)
        self.broker.send(self.name, events)
        starts = ConsumerGroupTopicPartitions(self.name, [TopicPartition(self.name, number, 0) for number in (0, 1)])

        def reset() -> bool:
            self.broker.admin.alter_consumer_group_offsets([starts])[self.name].result()
            return self.broker.positions(self.name, self.name) == [0, 0]

        until(reset)


@pytest.fixture
def topic(
    broker: Broker, tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Followed]:
    monkeypatch.setattr("flocktime.stream._table.progress.HEARTBEAT_S", 0.3)
    followed = Followed(broker, request.node.name, tmp_path / "results.db")
    with closing(followed.database):
        yield followed


def test_a_restored_database_gets_its_rows_again(broker: Broker, topic: Followed, caplog: Any) -> None:
    """A running collector goes back behind the group's offset, without a new message, and counts nothing twice."""
    events = skewed_log(200)
    broker.send(topic.name, events[:50])
    with topic.running() as wait, closing(sqlite3.connect(":memory:")) as backup:
        wait(lambda: topic.committed() == 50)
        topic.database.backup(backup)
        broker.send(topic.name, events[50:])
        wait(lambda: topic.committed() == 200)
        backup.backup(topic.database)
        wait(lambda: topic.counts() == truth(events))
    assert topic.progress("records") == 200
    assert "the table lacks the results from offset 50 to 200" in caplog.text


def test_a_deleted_group_resumes_from_the_table(broker: Broker, topic: Followed) -> None:
    """The collector neither starts again at the oldest message, nor skips what arrived while the group was missing."""
    events = skewed_log(200)
    broker.send(topic.name, events[:110])
    with topic.running() as wait:
        wait(lambda: topic.committed() == 110)
    until(lambda: broker.admin.delete_consumer_groups([topic.name])[topic.name].result() is None)
    assert topic.committed() < 0
    broker.send(topic.name, events[110:])
    with topic.running() as wait:
        wait(lambda: topic.counts() == truth(events) and topic.committed() == 200)
    assert topic.progress("records") == 200


def test_a_rewind_loses_no_window(broker: Broker, topic: Followed) -> None:
    """The operator's offset lies within the open windows, and the producers' clocks differ."""
    events = skewed_log(200)
    broker.send(topic.name, events[:110])
    with topic.running() as wait:
        wait(lambda: topic.committed() == 110)
    broker.move_offset(topic.name, topic.name, 105)
    broker.send(topic.name, events[110:])
    with topic.running() as wait:
        wait(lambda: topic.counts() == truth(events))


def test_a_refused_query_does_not_disturb_the_running_collector(broker: Broker, topic: Followed, caplog: Any) -> None:
    """The running collector keeps its claim and its partitions."""
    events = skewed_log(200)
    broker.send(topic.name, events[:110])
    hours = STREAM.window(fs.Tumbling(3600), by="key").agg(n=fs.count())
    config = {"bootstrap.servers": broker.address, "group.id": topic.name}
    with topic.running() as wait:
        wait(lambda: topic.committed() == 110)
        with fs.Table(topic.file, "counts") as table, pytest.raises(fs.InvalidState, match="window was"):
            table.follow(results(hours, config, topic.name))
        broker.send(topic.name, events[110:])
        wait(lambda: topic.counts() == truth(events))
    assert "another collector has taken over" not in caplog.text


def test_a_copy_with_lower_offsets(broker: Broker, topic: Followed) -> None:
    """The table is refused if the copy lacks messages of an open row, and otherwise continues with exact rows."""
    events = skewed_log(200)
    broker.send(topic.name, events[:110])
    with topic.running() as wait:
        wait(lambda: topic.committed() == 110 and topic.counts() == truth(events[:110]))
    topic.recreate(events[110:])
    with pytest.raises(RecordsDeleted, match="was deleted and made again"), topic.running() as wait:
        wait(lambda: topic.committed() == 90)
    topic.recreate(events[70:])
    with topic.running() as wait:
        wait(lambda: topic.counts() == truth(events))


def test_max_timestamps_repairs_rows_and_progress(broker: Broker, topic: Followed) -> None:
    """The records that a message from the future made late get their rows, and ``complete_until`` returns from the future."""
    events, ahead = skewed_log(200), now() + HOUR // 2
    broker.send(topic.name, [*events[:70], Event(0, {"key": "fast", "at": ahead}, ahead), *events[70:]])
    with topic.running() as wait:
        wait(lambda: topic.committed() == 201)
    assert (topic.progress("late"), topic.ms("complete_until")) == (130, ahead - DELAY_MS)
    with topic.running(max_timestamps=[(0, 70, now())]) as wait:
        wait(lambda: truth(events).items() <= topic.counts().items())
    assert topic.ms("complete_until") == max(event.ms for event in events) - DELAY_MS


def test_silence_advances_only_idle_until(broker: Broker, topic: Followed) -> None:
    """A quiet partition and an empty partition are idle, but not complete, so a stalled producer's records still count."""
    events = skewed_log(100)
    broker.send(topic.name, events[:50])
    with topic.running() as wait:
        wait(lambda: topic.committed() == 50)
        quiet_since = now()
        wait(lambda: min(topic.ms("idle_until", partition) for partition in (0, 1)) > quiet_since)
        assert topic.ms("complete_until") == max(event.ms for event in events[:50]) - DELAY_MS
        assert topic.progress("complete_until", 1) is None
        broker.send(topic.name, events[50:])
        wait(lambda: topic.counts() == truth(events))
    assert topic.progress("late") == 0


def test_a_shorter_delay_claims_no_window_without_its_row(broker: Broker, topic: Followed, monkeypatch: Any) -> None:
    """The windows that the earlier query kept open are due at once, but get their rows only after the replay."""
    events = skewed_log(100)
    broker.send(topic.name, events)
    patient = fs.Stream(time="at", unit="ms", max_delay=600, max_lead=5).window(fs.Tumbling(SIZE_MS / 1000), by="key")
    with topic.running(patient.agg(n=fs.count())) as wait:
        wait(lambda: topic.committed() == 100)
    topic.database.executescript("""
        DELETE FROM counts;
        CREATE TABLE claims (until, rows);
        CREATE TRIGGER note AFTER UPDATE OF details ON flocktime_progress WHEN NEW.partition = 0
        BEGIN INSERT INTO claims SELECT NEW.complete_until, count(*) FROM counts; END""")
    monkeypatch.setattr("flocktime.stream._table.progress.HEARTBEAT_S", 0)
    with topic.running() as wait:
        wait(lambda: topic.counts() == truth(events))
    for until_text, rows in topic.database.execute("SELECT * FROM claims WHERE until IS NOT NULL"):
        until_ms = 1000 * datetime.fromisoformat(until_text).timestamp()
        assert rows >= sum(start + SIZE_MS <= until_ms for _, start in truth(events))
