"""The events per second of the pipeline guide's two queries, from Redis into PostgreSQL, and the CPU time of each process.

Each query works through a backlog that contains only its own events, at 200 events per second of event time. An order has four
steps, and the requests have 20 routes. PostgreSQL runs with fsync. A wrong result ends the benchmark with exit code 2.

Takes 2 min. Needs Linux, PostgreSQL, psycopg, redis-server.
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Sequence
from itertools import islice
from pathlib import Path
from statistics import median
from typing import NamedTuple

import redis
from benches.common.command import run
from benches.python import pipeline_size
from benches.python.redis_speed import redis_cpu_s
from benches.python.table_speed import Database, postgresql
from tests.campaigns.common import figures
from tests.campaigns.common.processes import HarnessError
from tests.redis_streams.server import Server

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.redis import results

INTERVAL_MS = 5
#: For each query, the field that selects its events.
FIELDS = {"paths": "order", "latency": "ms"}
#: For each query, the number of events in a row of its table, as SQL.
EVENTS_IN_ROW = {"paths": "jsonb_array_length(value -> 'steps')", "latency": "(value ->> 'n')::int"}
#: An event that closes the backlog's windows, and a bad event that stops the collector. Both queries select them.
LAST_EVENTS = {"order": "last", "step": "placed", "route": "last", "ms": 0}, {"order": "last", "ms": 0}


class Seconds(NamedTuple):
    """The elapsed time, and the CPU time of each process."""

    elapsed: float
    collector: float
    redis: float
    postgresql: float


def fill(client: redis.Redis, query: str, events: int) -> None:
    """Write the backlog of a query to the stream with the same name."""
    selected = (event for event in pipeline_size.events() if FIELDS[query] in event)
    end_ms = (int(time.time()) - 3600) * 1000
    times_ms = range(end_ms - events * INTERVAL_MS, end_ms, INTERVAL_MS)
    backlog = list(zip(times_ms, islice(selected, events), strict=True))
    backlog += [(end_ms + 120_000, event) for event in LAST_EVENTS]
    with client.pipeline(transaction=False) as entries:
        for ms, event in backlog:
            entries.xadd(query, {"flocktime": str(Timestamp(1000 * ms)), "json": json.dumps(event)}, id=f"{ms}-*")
        entries.execute()


def collect(client: redis.Redis, database: Database, query: str, name: str) -> Seconds:
    """Store the results of the backlog in the table ``name``."""
    stop = threading.Event()
    source = results(
        pipeline_size.QUERIES[query], client, query, name=name, retention=None, stop=stop, aside=lambda _: stop.set()
    )
    with fs.Table(database.address, name, run=source) as table:
        [(backend,)] = table._store.database.execute([("SELECT pg_backend_pid()", {})])

        def now() -> Seconds:
            ticks = sum(map(int, Path(f"/proc/{backend}/stat").read_text().split()[13:15]))
            return Seconds(time.monotonic(), time.process_time(), redis_cpu_s(client), ticks / os.sysconf("SC_CLK_TCK"))

        before = now()
        table.follow(source)
        return Seconds(*(end - start for start, end in zip(before, now(), strict=True)))


def check(database: Database, query: str, name: str, events: int) -> None:
    [(stored,)] = database.connection.execute(f"SELECT sum({EVENTS_IN_ROW[query]}) FROM {name} WHERE key <> 'last'")
    if stored != events:
        raise HarnessError(f"the table {name} contains {stored} events instead of {events}")


def speed(*, events: int, turns: int) -> figures.Table:
    """Measure both queries, with a new table in each turn."""
    if events < 1 or turns < 1:
        raise ValueError(f"--events and --turns must be at least 1, not {events} and {turns}")
    report = figures.Table("collector_speed", "from Redis into PostgreSQL", {"events": events, "turns": turns})
    with postgresql() as database, Server("--save", "") as server:
        for query in pipeline_size.QUERIES:
            fill(server.client, query, events)
            times = []
            for turn in range(turns):
                name = f"{query}_{turn}"
                times.append(collect(server.client, database, query, name))
                check(database, query, name, events)
            usual = Seconds(*map(median, zip(*times, strict=True)))
            report.add(query, events / usual.elapsed, "events/s")
            report.add("  CPU time per event in the collector", usual.collector / events * 1e6, "us")
            report.add("  in Redis", usual.redis / events * 1e6, "us")
            report.add("  in PostgreSQL's process for the connection", usual.postgresql / events * 1e6, "us")
    return report


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print. Returns the exit code."""
    return run("collector_speed", __doc__, speed, arguments, events=100_000, turns=3)


if __name__ == "__main__":
    sys.exit(main())
