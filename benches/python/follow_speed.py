"""``Table.follow`` on PostgreSQL, compared with the loop with ``write`` and with a plain upsert.

A collector works through a backlog in which each key has one event per window. Its CPU time includes the reading, the windows and
the PostgreSQL server. The plain upsert only stores finished rows, in one transaction.

Takes 4 min. Needs Linux, PostgreSQL, psycopg, redis-server, Java, and KAFKA_JARS as in ./check kafka.
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benches.common.command import run
from benches.python.table_speed import Database, panes_of, postgresql
from tests.campaigns.common import figures
from tests.campaigns.common.processes import HarnessError
from tests.kafka.broker import Event, started
from tests.redis_streams.server import Server, connect

import flocktime.stream as fs
from flocktime.stream import kafka, redis

QUERY = fs.Stream(max_delay=1).window(fs.Tumbling(60), by="key").agg(n=fs.count())
#: The number of windows in each backlog.
BACKLOGS = {"single": 1, "short": 5, "long": 50}
MAX_COST = {"redis": 0.1, "kafka": 0.4}
MAX_GROWTH = 1.2


class Cost(NamedTuple):
    wall_s: float
    cpu_s: float
    peak_kib: int


def events(keys: int, windows: int) -> Iterator[Event]:
    """The backlog, an event that closes its last window, and a bad event that stops the collector."""
    start_ms = (int(time.time()) // 60 - windows - 1) * 60_000
    for window in range(windows):
        yield from (Event(0, {"key": f"pump-{key}"}, start_ms + 60_000 * window) for key in range(keys))
    for value in {"key": "last"}, {}:
        yield Event(0, value, start_ms + 60_000 * windows + 1000)


def collect(address: str, backlog: str, url: str, name: str) -> Cost:
    """Fill the table ``name``, whose end selects the method. This runs in a new process."""
    stop = threading.Event()
    options = {"stop": stop, "aside": lambda _: stop.set()}
    if address.startswith("redis"):
        source = redis.results(QUERY, connect(address), backlog, name=name, retention=None, **options)
    else:
        source = kafka.results(QUERY, {"bootstrap.servers": address, "group.id": name}, backlog, **options)
    with fs.Table(url, name, run=source) as table:
        [(backend,)] = table._store.database.execute([("SELECT pg_backend_pid()", {})])
        began, cpu_s = time.perf_counter(), time.process_time()
        if name.endswith("follow"):
            table.follow(source)
        else:
            for result in source:
                table.write(result)
        server_s = sum(map(int, Path(f"/proc/{backend}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")
        peak_kib = int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])
        return Cost(time.perf_counter() - began, time.process_time() - cpu_s + server_s, peak_kib)


def measure(report: figures.Table, database: Database, source: str, address: str, keys: int) -> None:
    def cost_of(backlog: str, method: str) -> Cost:
        name = f"{source}_{backlog}_{method}"
        with ProcessPoolExecutor(1, get_context("spawn")) as child:
            cost = child.submit(collect, address, backlog, database.address, name).result()
        [(rows,)] = database.connection.execute(f"SELECT count(*) FROM {name} WHERE key <> 'last'")
        if rows != keys * BACKLOGS[backlog]:
            raise HarnessError(f"{name} has {rows} rows instead of {keys * BACKLOGS[backlog]}")
        return cost

    costs = {method: cost_of("single", method) for method in ("write", "follow")}
    for method, cost in costs.items():
        report.add(f"{source}, {method}", keys / cost.wall_s, "panes/s")
        report.add(f"{source}, {method}: CPU time per pane", 1e6 * cost.cpu_s / keys, "µs")
    report.add(
        f"{source}: CPU time of follow relative to write",
        costs["follow"].cpu_s / costs["write"].cpu_s,
        most=MAX_COST[source],
    )
    growth = cost_of("long", "follow").peak_kib / cost_of("short", "follow").peak_kib
    report.add(f"{source}: peak memory with ten times the backlog", growth, most=MAX_GROWTH)


def speed(*, keys: int) -> figures.Table:
    """Measure both sources, with so many keys in each window."""
    if "KAFKA_JARS" not in os.environ:
        raise HarnessError("KAFKA_JARS is not set: run ./check kafka, and set it to .check/kafka")
    report = figures.Table("follow_speed", "Table.follow on PostgreSQL", {"keys": keys})
    with postgresql() as database:
        fs.Table(database.address, "plain").replace(panes_of(0, range(1)))
        panes = panes_of(1, range(keys))
        began = time.perf_counter()
        database.upsert("plain", panes)
        report.add("plain upsert", keys / (time.perf_counter() - began), "panes/s")
        with Server("--save", "") as server, server.client.pipeline(transaction=False) as entries:
            for backlog, windows in BACKLOGS.items():
                for event in events(keys, windows):
                    entries.xadd(backlog, {"json": json.dumps(event.value)}, id=f"{event.ms}-*")
                entries.execute()
            measure(report, database, "redis", server.url, keys)
        with TemporaryDirectory() as folder, started(Path(folder), os.environ["KAFKA_JARS"]) as broker:
            for backlog, windows in BACKLOGS.items():
                broker.create(backlog)
                broker.send(backlog, events(keys, windows))
            measure(report, database, "kafka", broker.address, keys)
    return report


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("follow_speed", __doc__, speed, arguments, keys=20_000)


if __name__ == "__main__":
    sys.exit(main())
