"""The live measurement: a collector keeps up with orders that arrive in real time, and stores each order as a session."""

from __future__ import annotations

import heapq
import json
import time
from collections.abc import Iterator
from itertools import count
from random import Random
from statistics import median
from typing import NamedTuple

from benches.comparison.kafka_to_postgres.job import TABLE, Job
from benches.comparison.kafka_to_postgres.servers import Servers
from benches.comparison.kafka_to_postgres.trials import BACKENDS, collecting, cpu_seconds, peak_mib
from benches.comparison.kafka_to_postgres.workload import DELAY_MS, GAP_MS, LIVE_PARTITIONS, LIVE_PER_SECOND, STEPS
from confluent_kafka import Producer
from psycopg import Connection
from psycopg.errors import UndefinedTable
from tests.campaigns.common.processes import cpu_ns
from tests.waiting import LIMIT_S, until

from flocktime import Clock

#: The measurement begins once the collector has joined its group, and the first sessions have closed.
WARM_UP_S = 12
#: Each engine's final rows: the order, its steps, and the time of the commit.
ROWS = {
    "flocktime": f"""SELECT key::integer, value -> 'steps', extract(epoch FROM pg_xact_commit_timestamp(xmin))::float
        FROM {TABLE} WHERE kind <> 'early'""",
    "pathway": f"""SELECT key::integer, to_jsonb(string_to_array(steps, ' ')),
        extract(epoch FROM pg_xact_commit_timestamp(xmin))::float FROM {TABLE}""",
}
#: How long an engine waits on purpose after an order's last step. Pathway stores each step at once, and never closes a session.
WAIT_S = {"flocktime": (GAP_MS + DELAY_MS) / 1000, "pathway": 0}


class LiveCost(NamedTuple):
    """What an engine needs while it keeps up. The CPU times are milliseconds per second."""

    collector_ms: float
    postgres_ms: float
    transactions_per_s: float
    median_delay_s: float
    peak_mib: float

    @property
    def total_ms(self) -> float:
        """The CPU time of the collector and PostgreSQL together."""
        return self.collector_ms + self.postgres_ms


class _Meters(NamedTuple):
    at_s: float
    collector_s: float
    postgres_s: float
    transactions: int


class _Shop:
    """Sends orders in real time. ``finished`` contains the time of each order's last step."""

    def __init__(self, producer: Producer, topic: str, partitions: int) -> None:
        self._producer = producer
        self._topic = topic
        self._partitions = partitions
        self._clock = Clock()
        self._plan = _plan()
        self._start_s = time.time()
        self.finished: dict[int, float] = {}

    def send_until(self, elapsed_s: float) -> None:
        """Send all steps that are due within this time after the start."""
        for due_s, order, step in self._plan:
            time.sleep(max(0, self._start_s + due_s - time.time()))
            stamp = self._clock.now()
            event = {"flocktime": str(stamp), "at": stamp.physical_us // 1000, "order": order, "step": step}
            self._producer.produce(self._topic, json.dumps(event), str(order), partition=order % self._partitions)
            if step == STEPS[-1]:
                self.finished[order] = stamp.physical_us / 1e6
            if due_s >= elapsed_s:
                return

    def close_sessions(self) -> None:
        """Wait until all sessions are due, and send a heartbeat to each partition."""
        time.sleep(WAIT_S["flocktime"] + 0.1)
        for partition in range(self._partitions):
            self._producer.produce(self._topic, json.dumps({"heartbeat": True}), partition=partition)


def _plan() -> Iterator[tuple[float, int, str]]:
    """Yield the time, the order and the name of each step, in the order of time. Steps are up to a second apart."""
    chance = Random(1)
    waiting: list[tuple[float, int, str]] = []
    for order in count():
        at_s = order * len(STEPS) / LIVE_PER_SECOND
        while waiting and waiting[0][0] < at_s:
            yield heapq.heappop(waiting)
        for step in STEPS:
            heapq.heappush(waiting, (at_s, order, step))
            at_s += chance.uniform(0.01, 1)


def live_cost(servers: Servers, shape: str, engine: str, seconds: int) -> LiveCost:
    """Run a collector beside the producer, and check the row of each finished order."""
    partitions = LIVE_PARTITIONS[shape]
    topic = servers.create_topic(partitions)
    with servers.new_job(engine, shape, topic) as (job, database), collecting(job) as collector:
        collector.answer(LIMIT_S)
        producer = servers.producer()
        shop = _Shop(producer, topic, partitions)
        shop.send_until(WARM_UP_S)
        before = _read_meters(collector.pid, database)
        shop.send_until(WARM_UP_S + seconds)
        after = _read_meters(collector.pid, database)
        peak = peak_mib(collector.pid)
        if engine == "flocktime":
            shop.close_sessions()
        producer.flush(LIMIT_S)
        stored_at = until(
            lambda: _commit_times(job, database, shop.finished),
            collector.errors,
            pause_s=0.5,
            ignoring=[UndefinedTable],
        )
    due_at = {order: at_s + WAIT_S[engine] for order, at_s in shop.finished.items()}
    # The last sessions of a quiet partition wait for the heartbeat, so leave a margin at the end.
    delays = [stored_at[order] - at_s for order, at_s in due_at.items() if before.at_s <= at_s < after.at_s - 2]
    elapsed_s, collector_s, postgres_s, transactions = (end - start for start, end in zip(before, after, strict=True))
    return LiveCost(
        1000 * collector_s / elapsed_s, 1000 * postgres_s / elapsed_s, transactions / elapsed_s, median(delays), peak
    )


def _read_meters(collector_pid: int, database: Connection) -> _Meters:
    postgres_ns = sum(cpu_ns(pid) for [pid] in database.execute(BACKENDS))
    [[transactions]] = database.execute("SELECT txid_snapshot_xmax(txid_current_snapshot())")
    return _Meters(time.time(), cpu_seconds(collector_pid), postgres_ns / 1e9, transactions)


def _commit_times(job: Job, database: Connection, finished: dict[int, float]) -> dict[int, float] | None:
    """Return when each finished order was stored, or ``None`` unless each has exactly one row with all its steps in order."""
    rows = [row for row in database.execute(ROWS[job.engine]) if row[0] in finished]
    stored_at = {order: at_s for order, steps, at_s in rows if steps == STEPS}
    return stored_at if len(stored_at) == len(rows) == len(finished) else None
