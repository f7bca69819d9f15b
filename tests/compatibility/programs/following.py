"""``Table.follow`` in SQLite, on a fake Kafka broker."""

from __future__ import annotations

import sqlite3
import tempfile
from contextlib import closing, suppress
from pathlib import Path
from unittest import mock

import flocktime.stream as fs
from tests.compatibility import kafka_job
from tests.compatibility.programs import Results, attempt

ROWS = "SELECT key, window_start, value, kind, revision, run FROM results ORDER BY window_start"
PROGRESS = "SELECT table_name, partition, complete_until, idle_until, records, late, bad FROM flocktime_progress"


def _follow(database: Path, broker: kafka_job.Broker) -> object:
    """The rows and the progress, after the job has read all messages."""
    with (
        mock.patch("flocktime.stream._table.progress.HEARTBEAT_S", 0),
        kafka_job.running(broker) as source,
        fs.Table(database, "results") as table,
        suppress(kafka_job.Drained),
    ):
        table.follow(source)
    with closing(sqlite3.connect(database)) as connection:
        return connection.execute(ROWS).fetchall(), connection.execute(PROGRESS).fetchall()


def followed_tables() -> Results:
    with tempfile.TemporaryDirectory() as folder:
        database = Path(folder, "results.db")
        broker = kafka_job.Broker(end=5)
        yield "within a window", _follow(database, broker)
        yield "after the group's offsets have expired", _follow(database, kafka_job.Broker())
        yield "into a new database", _follow(Path(folder, "new.db"), kafka_job.Broker(broker.commit))
        with fs.Table(database, "other") as table:
            yield "not a source", attempt(table.follow, [])
