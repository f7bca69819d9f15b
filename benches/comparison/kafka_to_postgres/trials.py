"""The cost of a backlog, and the time of a restart. Both measurements check every row."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from benches.comparison.kafka_to_postgres.job import TABLE, Job
from benches.comparison.kafka_to_postgres.servers import Servers
from benches.comparison.kafka_to_postgres.workload import (
    PER_SECOND,
    SHAPES,
    TOTAL_SHAPES,
    WINDOW_MS,
    Rows,
    expected_rows,
    make_markers,
    make_readings,
)
from benches.comparison.pins import bytewax_python
from psycopg import Connection
from psycopg.errors import UndefinedTable
from tests.campaigns.common.processes import ChildProcess, HarnessError, cpu_ns
from tests.waiting import LIMIT_S, until

#: Markers that follow the last reading by this time close all windows.
CLOSING_MS = 60_000
PLAIN_ROWS = f"SELECT key, window_start, n, total, top FROM {TABLE}"
#: An early result will be written again, so the collector has not finished its work.
FLOCKTIME_ROWS = f"""SELECT key, window_start::bigint, (value->'n')::int AS n, (value->'total')::int AS total,
    (value->'top')::int AS top FROM {TABLE} WHERE kind <> 'early'"""
BACKENDS = """SELECT pid FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()"""
ROWS_WRITTEN = f"SELECT n_tup_ins + n_tup_upd FROM pg_stat_user_tables WHERE relname = '{TABLE}'"


class Cost(NamedTuple):
    """What an engine needs for a backlog. The times are CPU time per message."""

    collector_us: float
    postgres_us: float
    peak_mib: float
    rows_written: int

    @property
    def total_us(self) -> float:
        """The CPU time of the collector and PostgreSQL together."""
        return self.collector_us + self.postgres_us


class Backlog:
    """A filled topic, which each trial reads from its start."""

    def __init__(self, servers: Servers, shape_name: str, messages: int) -> None:
        shape = (SHAPES | TOTAL_SHAPES)[shape_name]
        self._readings = readings = make_readings(shape, messages, _an_hour_ago_ms())
        self._servers = servers
        self._shape_name = shape_name
        self._messages = messages
        self._topic = servers.create_topic(shape.partitions)
        servers.send(self._topic, shape, readings + make_markers(shape, readings[-1]["at"] + CLOSING_MS))

    @cached_property
    def expected(self) -> Rows:
        """The results that every engine must store."""
        return expected_rows(self._readings)

    def cost(self, engine: str) -> Cost:
        """Run a new collector until it has stored all rows."""
        with self._servers.new_job(engine, self._shape_name, self._topic) as (job, database):
            with collecting(job) as collector:
                imports_s = collector.answer(LIMIT_S)["imports_s"]
                self._await_results(collector, database)
                collector_s = cpu_seconds(collector.pid) - imports_s
                postgres_ns = sum(cpu_ns(pid) for [pid] in database.execute(BACKENDS))
                peak = peak_mib(collector.pid)
            self._check_results(engine, database)
            until(lambda: not database.execute(BACKENDS).fetchall())  # A backend flushes its statistics when it ends.
            [[rows_written]] = database.execute(ROWS_WRITTEN)
        return Cost(collector_s * 1e6 / self._messages, postgres_ns / 1e3 / self._messages, peak, rows_written)

    def _await_results(self, collector: ChildProcess, database: Connection) -> None:
        _await_rows(collector, database, self.expected)

    def _check_results(self, engine: str, database: Connection) -> None:
        _check_rows(engine, database, self.expected)


def restart_seconds(servers: Servers, shape_name: str, engine: str) -> float:
    """Kill a collector in the middle of its second window. Return the time that its successor needs to store that window."""
    shape = SHAPES[shape_name]
    per_window = PER_SECOND * WINDOW_MS // 1000
    readings = make_readings(shape, 2 * per_window, _an_hour_ago_ms())
    expected = expected_rows(readings)
    killed_at = per_window + per_window // 2
    before, after = readings[:killed_at], readings[killed_at:]
    topic = servers.create_topic(shape.partitions)
    servers.send(topic, shape, before + make_markers(shape, before[-1]["at"]))
    with servers.new_job(engine, shape_name, topic) as (job, database):
        with collecting(job) as collector:
            _await_rows(collector, database, expected_rows(readings[:per_window]))
            time.sleep(1)  # Engines store rows first, so an immediate kill would always interrupt their checkpoint.
        servers.send(topic, shape, after + make_markers(shape, after[-1]["at"] + CLOSING_MS))
        start = time.monotonic()
        with collecting(job) as successor:
            _await_rows(successor, database, expected)
            seconds = time.monotonic() - start
        _check_rows(engine, database, expected)
    return seconds


def _an_hour_ago_ms() -> int:
    """Return a whole minute, which is the start of a window."""
    return int(time.time() - 3600) // 60 * 60_000


@contextmanager
def collecting(job: Job) -> Iterator[ChildProcess]:
    """Start a collector that is named after its engine, and end it with SIGKILL."""
    python = bytewax_python() if job.engine == "bytewax" else sys.executable
    collector = ChildProcess(job.engine, Job.__module__, job, python=python)
    try:
        yield collector
    finally:
        collector.kill()


def _device_rows(engine: str) -> str:
    """Return the FROM and WHERE clauses that select an engine's rows, without the rows of markers."""
    rows = FLOCKTIME_ROWS if engine == "flocktime" else PLAIN_ROWS
    return f"FROM ({rows}) AS stored WHERE starts_with(key, 'device')"


def _await_rows(collector: ChildProcess, database: Connection, expected: Rows) -> None:
    """Wait until the stored rows include as many readings as the expected rows."""
    readings = sum(n for n, _, _ in expected.values())
    last_start = max(start for _, start in expected)
    count_readings = f"SELECT coalesce(sum(n), 0) {_device_rows(collector.name)} AND window_start <= {last_start}"

    def is_complete() -> bool:
        if collector.process.poll() is not None:
            raise HarnessError(f"{collector.name} has ended:\n{collector.errors()}")
        # The cheaper query comes first, so that polling disturbs the collector less.
        [[rows]] = database.execute(f"SELECT count(*) FROM {TABLE}")
        if rows < len(expected):
            return False
        [[stored]] = database.execute(count_readings)
        return stored >= readings

    def describe_failure() -> str:
        return f"{collector.name} has not stored all {readings} readings\n{collector.errors()}"

    until(is_complete, describe_failure, pause_s=0.1, ignoring=[UndefinedTable])


def _check_rows(engine: str, database: Connection, expected: Rows) -> None:
    """Raise ``RuntimeError`` if a row is wrong, missing or duplicated."""
    stored = database.execute(f"SELECT * {_device_rows(engine)}").fetchall()
    differing = set(stored) ^ {(*place, *values) for place, values in expected.items()}
    if differing or len(stored) != len(expected):
        examples = sorted(differing)[:4]
        raise RuntimeError(
            f"{engine} has stored {len(stored)} of {len(expected)} rows, with differences such as {examples}"
        )


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process. Unlike ``cpu_ns``, this includes threads that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = map(int, fields[11:13])
    return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")


def peak_mib(pid: int) -> float:
    """Return the greatest resident size of a process so far."""
    kib = Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]
    return int(kib) / 1024
