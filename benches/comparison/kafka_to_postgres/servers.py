"""Kafka and PostgreSQL, with the topics and databases of the trials."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import uuid4

import psycopg
from benches.comparison.kafka_to_postgres.job import Job
from benches.comparison.kafka_to_postgres.workload import Event, Shape
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.namespaces import own_loopback
from tests.databases import postgres_primary
from tests.kafka.broker import Broker, started, until


class Servers:
    """A broker, and a PostgreSQL server whose socket is in the folder ``host``."""

    def __init__(self, broker: Broker, host: str) -> None:
        self._broker = broker
        self._host = host
        self._config = {"bootstrap.servers": broker.address, "log_level": 0}

    def create_topic(self, partitions: int) -> str:
        """Create a topic, and return its name once all partitions accept messages."""
        topic = uuid4().hex
        self._broker.create(topic, partitions, message_timestamp_after_max_ms="500")

        def has_leaders() -> bool:
            client = AdminClient(self._config)  # A used client may remember that a leader was missing.
            ends = {TopicPartition(topic, number): OffsetSpec.latest() for number in range(partitions)}
            return all(answer.result().offset == 0 for answer in client.list_offsets(ends, request_timeout=5).values())

        until(has_leaders, self._broker.log)
        return topic

    def producer(self) -> Producer:
        """Return a producer that keeps the order of its messages."""
        ordered = {"enable.idempotence": True, "max.in.flight": 1, "queue.buffering.max.messages": 0}
        return Producer(self._config | ordered)

    def send(self, topic: str, shape: Shape, events: list[Event]) -> None:
        """Send events in order. Unlike ``Broker.send``, this sets the message keys, which Quix Streams groups by."""
        producer = self.producer()
        for event in events:
            partition = shape.partition_of(event)
            producer.produce(topic, json.dumps(event), event["device"], partition=partition, timestamp=event["at"])
        if unsent := producer.flush(300):
            raise HarnessError(f"Kafka did not accept {unsent} messages within 300 s")

    @contextmanager
    def new_job(self, engine: str, shape: str, topic: str) -> Iterator[tuple[Job, psycopg.Connection]]:
        """Yield a job with its own database, consumer group and state, and a connection to that database."""
        name = f"{engine}_{uuid4().hex}"
        with (
            TemporaryDirectory() as folder,
            psycopg.connect(host=self._host, user="postgres", autocommit=True) as admin,
        ):
            job = Job(engine, shape, self._broker.address, topic, self._host, name, folder)
            admin.execute(f"CREATE DATABASE {name}")
            with psycopg.connect(job.url, autocommit=True) as database:
                if engine != "flocktime":
                    database.execute(job.create_table)
                yield job, database
            admin.execute(f"DROP DATABASE {name} WITH (FORCE)")  # Otherwise autovacuum would disturb a later trial.


@contextmanager
def running(jars: str) -> Iterator[Servers]:
    """Run both servers in a new network namespace. Collectors inherit the namespace, so they cannot send telemetry."""
    with (
        own_loopback(),
        TemporaryDirectory() as folder,
        postgres_primary("track_commit_timestamp=on") as host,
        started(Path(folder), jars, session_s=60) as broker,
    ):
        yield Servers(broker, host)
