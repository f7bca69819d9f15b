"""The measured parts of a pipeline. Each object has its own stream or topic, and its own table, and serves one measurement."""

from __future__ import annotations

import json
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple
from uuid import uuid4

import psycopg
from benches.python.distance import workload
from benches.python.distance.servers import Servers
from benches.python.distance.workload import Event
from confluent_kafka import Producer
from tests.campaigns.common.processes import ChildProcess, HarnessError
from tests.kafka import broker


class Row(NamedTuple):
    """The Unix times at which a row or a stream entry became due, and at which the server stored it."""

    due_s: float
    stored_s: float


class Worker(ChildProcess):
    """A process that runs a job of ``worker.py``, or of another module in this folder."""

    def __init__(self, job: str, *arguments: str, module: str = "worker") -> None:
        super().__init__(job, f"benches.python.distance.{module}", [job, *arguments])

    def cpu_s(self) -> float:
        """Return the CPU time of all threads since the job began. Raises ``HarnessError`` if the job has failed."""
        return self.ask("report")["cpu_s"]

    def first_event_s(self) -> float:
        """Return the Unix time at which the job pushed or read the first event of its backlog."""
        return self.ask("report")["first_event_s"]


class Subject(ABC):
    """A part of a pipeline that stores rows in a distant server."""

    label: str

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.name = f"t{uuid4().hex}"

    @abstractmethod
    def with_backlog(self, rows: int) -> Worker:
        """Start a worker that has ``rows`` rows to store, and then rests."""

    @abstractmethod
    def live(self) -> Iterator[Worker]:
        """A context manager that runs a worker under the live load."""

    @abstractmethod
    def count(self) -> int:
        """Return the number of stored rows."""

    @abstractmethod
    def rows(self) -> list[Row]:
        """Return the stored rows."""


class RedisWriter(Subject):
    """A ``Writer``, whose rows are the entries of its stream. An entry is due at its ``push``."""

    label = "Redis Writer"

    def with_backlog(self, rows: int) -> Worker:
        return Worker("write_backlog", self.servers.redis_url, self.name, str(rows))

    @contextmanager
    def live(self) -> Iterator[Worker]:
        with Worker("write_live", self.servers.redis_url, self.name) as worker:
            yield worker

    def count(self) -> int:
        return self.servers.redis.xlen(self.name)

    def rows(self) -> list[Row]:
        rows = []
        for entry_id, fields in self.servers.redis.xrange(self.name):
            # An id contains Redis's time, rounded down to a millisecond.
            stored_ms = int(entry_id.partition(b"-")[0]) + 0.5
            rows.append(Row(json.loads(fields[b"json"])["at"] / 1000, stored_ms / 1000))
        return rows


class Follower(Subject):
    """``Table.follow`` into PostgreSQL. A row is due when the producer sends the first event that can close its window."""

    partitions = workload.PARTITIONS

    @abstractmethod
    def start(self) -> Worker:
        """Start the collector."""

    @abstractmethod
    def fill(self, events: list[Event]) -> None:
        """Append old events to the log, as if each had arrived at its event time."""

    @abstractmethod
    def send(self, event: Event) -> None:
        """Append an event to the log now, without the proxy."""

    def with_backlog(self, rows: int) -> Worker:
        self.fill(workload.backlog(rows, self.partitions))
        return self.start()

    @contextmanager
    def live(self) -> Iterator[Worker]:
        stop = threading.Event()
        with self.start() as worker, ThreadPoolExecutor() as threads:
            producer = threads.submit(workload.send_live, self.send, stop)
            try:
                yield worker
            finally:
                stop.set()
            producer.result()

    def count(self) -> int:
        try:
            [(count,)] = self.servers.database.execute(f"SELECT count(*) FROM {self.name}")
        except psycopg.errors.UndefinedTable:
            return 0
        return count

    def rows(self) -> list[Row]:
        committed_s = "extract(epoch FROM pg_xact_commit_timestamp(xmin))::float8"
        found = self.servers.database.execute(f"SELECT window_end, {committed_s} FROM {self.name}")
        return [Row(int(end_ms) / 1000 + workload.MAX_DELAY_S, stored_s) for end_ms, stored_s in found]


class RedisFollower(Follower):
    """Both Redis and PostgreSQL are far from the collector."""

    label = "follow from Redis"

    def start(self) -> Worker:
        return Worker("follow_redis", self.servers.redis_url, self.servers.database_url, self.name)

    def fill(self, events: list[Event]) -> None:
        with self.servers.redis.pipeline(transaction=False) as entries:
            for event in events:
                entries.xadd(self.name, {"json": json.dumps(event)}, id=f"{event['at']}-*")
            entries.execute()

    def send(self, event: Event) -> None:
        self.servers.redis.xadd(self.name, {"json": json.dumps(event)})


class KafkaFollower(Follower):
    """Only PostgreSQL is far from the collector."""

    label = "follow from Kafka"

    def __init__(self, servers: Servers) -> None:
        super().__init__(servers)
        self._broker = servers.broker
        self._broker.create(self.name, self.partitions, message_timestamp_after_max_ms="500")
        self._producer = Producer(
            {"bootstrap.servers": self._broker.address, "enable.idempotence": True, "log_level": 0}
        )

    def start(self) -> Worker:
        return Worker("follow_kafka", self._broker.address, self.servers.database_url, self.name)

    def fill(self, events: list[Event]) -> None:
        messages = (broker.Event(event["key"] % self.partitions, event, event["at"]) for event in events)
        self._broker.send(self.name, messages)

    def send(self, event: Event) -> None:
        self._producer.produce(self.name, json.dumps(event), partition=event["key"] % self.partitions)

    @contextmanager
    def live(self) -> Iterator[Worker]:
        with super().live() as worker:
            yield worker
        self._producer.flush(10)


class WideKafkaFollower(KafkaFollower):
    """The partitions do not fit into one transaction."""

    label = "follow from 200 partitions"
    partitions = 200


class Pathway(KafkaFollower):
    """Pathway stores the same counts. It does not wait for the end of a window, so only its backlog can be compared."""

    label = "Pathway"

    def start(self) -> Worker:
        port = str(self.servers.database_proxy.port)
        state_folder = str(self.servers.folder / self.name)
        return Worker("follow_kafka", self._broker.address, port, self.name, state_folder, module="on_pathway")


SUBJECTS = {"writer": RedisWriter, "redis": RedisFollower, "kafka": KafkaFollower}
#: These run only if they are named.
FURTHER_SUBJECTS = {"kafka200": WideKafkaFollower, "pathway": Pathway}


def wait_for_first_row(subject: Subject, worker: Worker, limit_s: float = 60) -> None:
    """Raise ``HarnessError`` if the worker fails, or stores nothing within ``limit_s``."""
    deadline = time.monotonic() + limit_s
    while subject.count() == 0:
        if worker.process.poll() is not None or time.monotonic() > deadline:
            raise HarnessError(f"{subject.label} has failed, or has stored nothing in {limit_s:g} s\n{worker.errors()}")
        time.sleep(0.1)
