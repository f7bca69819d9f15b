"""A query over a Kafka topic, calculated in three ways: on Flink, by flocktime's reader, and by an independent count."""

from __future__ import annotations

import gc
import json
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from uuid import uuid4

from examples.flink.minutes import SETTINGS

import flocktime.stream as fs
from flocktime.stream.flink import run_on_flink
from flocktime.stream.kafka import results
from tests.flink.clusters import Cluster, environment
from tests.kafka.broker import Broker, Event, until

NANOSECONDS = {"s": 1_000_000_000, "ms": 1_000_000, "us": 1_000, "ns": 1}
FOLDS = {
    "n": fs.count(),
    "total": fs.sum("value"),
    "mean": fs.mean("value"),
    "least": fs.min("value"),
    "most": fs.max("value"),
}
#: The aggregates for each key and window start, and the partition, offset and reason of each aside.
Tables = tuple[dict[tuple[Any, int], tuple[Any, ...]], set[tuple[int, int, str]]]


@contextmanager
def running(cluster: Cluster, submit: Callable[[], None]) -> Iterator[Future[None]]:
    """Call a function that submits a job and waits for it. The job is cancelled afterwards."""
    with ThreadPoolExecutor() as pool:
        # Freeing Java objects in this thread can move the other thread's calls to a new Java thread, in which Flink's planner
        # raises a NullPointerException (FLINK-23020).
        gc.disable()
        job = pool.submit(submit)
        try:
            until(lambda: job.done() or cluster.running_jobs())
            yield job
        finally:
            gc.enable()
            cluster.cancel_jobs()


def wait_for_commit(broker: Broker, topic: str, messages: int, job: Future[None]) -> None:
    """Wait until Flink has committed all messages, which it does after a checkpoint."""
    until(lambda: job.done() or sum(max(each, 0) for each in broker.positions(topic, f"{topic}-flink")) == messages)
    assert not job.done(), job.result()


def rows(broker: Broker, topic: str) -> list[dict[str, Any]]:
    """What Flink has written. A deleted result has no value, and fails here."""
    return [json.loads(event.value) for event in broker.read(topic)]


class Trial:
    """A query, a new topic with default settings, and topics for Flink's results and asides."""

    def __init__(self, cluster: Cluster, broker: Broker, connector: Path, query: fs.Query, partitions: int) -> None:
        self.cluster, self.broker, self.connector, self.query = cluster, broker, connector, query
        self.topic, self.sent = f"readings-{uuid4().hex}", list[Event]()
        broker.create(self.topic, partitions)
        broker.create(f"{self.topic}-results")
        broker.create(f"{self.topic}-asides")

    def send(self, events: list[Event]) -> None:
        self.broker.send(self.topic, events)
        self.sent += events

    @contextmanager
    def on_flink(self, parallelism: int, **settings: str) -> Iterator[None]:
        """Run the query with the settings of the example."""
        own = {
            "pipeline.jars": self.connector.as_uri(),
            "execution.checkpointing.interval": "1 s",
            "execution.checkpointing.dir": (self.cluster.folder / "checkpoints").as_uri(),
        }

        def submit() -> None:
            flink = environment(self.cluster, parallelism, **(SETTINGS | own | settings))
            self._create_tables(flink)
            run_on_flink(self.query, flink)

        with running(self.cluster, submit) as self._job:
            yield

    def _create_tables(self, flink: Any) -> None:
        kafka = f"'properties.bootstrap.servers' = '{self.broker.address}'"
        key, key_column = ("pump,", "pump STRING,") if self.query.windowed.by else ("", "")
        flink.execute_sql(f"""CREATE TABLE records (pump STRING, `at` BIGINT, `value` BIGINT) WITH (
            'connector' = 'kafka', 'topic' = '{self.topic}', {kafka}, 'properties.group.id' = '{self.topic}-flink',
            'scan.startup.mode' = 'earliest-offset', 'scan.topic-partition-discovery.interval' = '2 s',
            'format' = 'json')""")
        flink.execute_sql(f"""CREATE TABLE results (
            {key_column} window_start BIGINT, n BIGINT, total BIGINT, mean DOUBLE, least BIGINT, most BIGINT,
            PRIMARY KEY ({key} window_start) NOT ENFORCED) WITH (
            'connector' = 'upsert-kafka', 'topic' = '{self.topic}-results', {kafka},
            'key.format' = 'json', 'value.format' = 'json')""")
        flink.execute_sql(f"""CREATE TABLE asides (`partition` INT, `offset` BIGINT, reason STRING)
            WITH ('connector' = 'kafka', 'topic' = '{self.topic}-asides', {kafka}, 'format' = 'json')""")

    def compare(self) -> None:
        """As soon as Flink has committed the end of the topic, all three ways have the same results and asides."""
        wait_for_commit(self.broker, self.topic, len(self.sent), self._job)
        expected = self._counted()
        assert all(expected)
        assert self.of_flink() == expected
        assert self._of_reader(expected) == expected

    def of_flink(self) -> Tables:
        windows = {
            (row.get("pump"), row["window_start"]): tuple(row[name] for name in FOLDS)
            for row in rows(self.broker, f"{self.topic}-results")
        }
        return windows, {tuple(row.values()) for row in rows(self.broker, f"{self.topic}-asides")}

    def _counted(self) -> Tables:
        """Apply the rules without flocktime. All times are nanoseconds."""
        windowed, stream, window = self.query.windowed, self.query.windowed.stream, self.query.windowed.window
        tick = NANOSECONDS[stream.unit]
        size, step, offset = (round(each * 1e9) for each in (window.size, window.step, window.offset))
        keep = round((stream.max_delay + windowed.lateness) * 1e9)
        clocks, ends, values, asides = Counter(), Counter(), defaultdict(list), set()
        for partition, record, ms in self.sent:
            place = partition, ends[partition]
            ends[partition] += 1
            clock = clocks[partition] = max(clocks[partition], ms * 1_000_000)
            if any(column and column not in record for column in (stream.time, windowed.by)):
                asides.add((*place, "bad"))
                continue
            at = record["at"] * tick if stream.time else ms * 1_000_000
            if at - clock > stream.max_lead * 1e9:
                asides.add((*place, "future"))
                continue
            latest = at - (at - offset) % step
            for start in range(latest, latest - size, -step):
                if clock >= start + size + keep:
                    asides.add((*place, "late"))
                else:
                    values[record.get(windowed.by), start // tick].append(record["value"])
        return {key: (len(v), sum(v), sum(v) / len(v), min(v), max(v)) for key, v in values.items()}, asides

    def _of_reader(self, expected: Tables) -> Tables:
        """Read until the tables are as expected, or for five minutes, and combine the results of the partitions."""
        parts, windows, asides, stop = defaultdict(dict), {}, set(), threading.Event()

        def stop_if_complete() -> None:
            if asides == expected[1] and windows == expected[0]:
                stop.set()

        def put_aside(aside: fs.Aside) -> None:
            asides.add((aside.partition, aside.position, aside.reason))
            stop_if_complete()

        config = {"bootstrap.servers": self.broker.address, "group.id": uuid4().hex}
        limit = threading.Timer(300, stop.set)
        limit.start()
        try:
            source = results(self.query, config, self.topic, aside=put_aside, stop=stop, per_partition=True)
            for partition, panes in source:
                for pane in panes:
                    window = pane.key, pane.start
                    parts[window][partition] = pane.value.values()
                    n, total, _, least, most = zip(*parts[window].values(), strict=True)
                    windows[window] = sum(n), sum(total), sum(total) / sum(n), min(least), max(most)
                stop_if_complete()
        finally:
            limit.cancel()
        return windows, asides
