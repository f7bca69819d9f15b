"""The storage that the pipeline guide's two queries need: Redis's memory per event, and PostgreSQL's WAL per hour.

Half of the events are the steps of orders, and the other half are requests. The collectors' state grows until the first windows
expire, so the measurement starts after that. By default, it then lasts for PostgreSQL's ``checkpoint_timeout``, which
includes one round of full-page writes.

Takes 11 min. Needs PostgreSQL, psycopg, redis-server.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import count, islice
from multiprocessing import get_context
from random import Random
from typing import NamedTuple

from benches.common.command import run
from benches.python.table_speed import Database, postgresql
from tests.campaigns.common import figures
from tests.campaigns.common.processes import HarnessError
from tests.redis_streams.server import Server, connect

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream.redis import Writer, results

STREAM = fs.Stream(time="flocktime", max_delay=2)
ORDERS = STREAM.filter(lambda event: "order" in event)
REQUESTS = STREAM.filter(lambda event: event.get("ms") not in (None, ""))
SESSIONS = ORDERS.window(fs.Session(5), by="order", lateness=300, late=fs.Every(1))
MINUTES = REQUESTS.window(fs.Tumbling(60), by="route", lateness=300, late=fs.Every(1))
QUERIES = {
    "paths": SESSIONS.agg(steps=fs.collect("step")),
    "latency": MINUTES.agg(n=fs.count(), p95=fs.quantile("ms", 0.95)),
}
STEPS = "placed", "reserved", "paid", "shipped"
ROUTES = 20
#: The sum of the longest window, ``max_delay`` and ``lateness``, in seconds.
WARM_UP_S = 362
#: A collector that is further behind, in seconds, has not done the work that is measured.
MAX_LAG_S = 15


class Totals(NamedTuple):
    seconds: float
    wal_bytes: int
    table_bytes: int
    rows: int
    checkpoints: int


def events() -> Iterator[dict[str, object]]:
    rng = Random(0)
    for order in count(1_000_000):
        for step in STEPS:
            yield {"order": order, "step": step}
            yield {"route": f"/route/{rng.randrange(ROUTES)}", "ms": round(rng.lognormvariate(3, 1), 1)}


def push(writer: Writer, source: Iterator[dict[str, object]], rate: int, seconds: int) -> None:
    began = time.monotonic()
    for number, event in enumerate(islice(source, rate * seconds)):
        time.sleep(max(0, began + number / rate - time.monotonic()))
        writer.push(event)
    writer.flush()


def collect(redis_url: str, database_url: str, name: str) -> None:
    source = results(QUERIES[name], connect(redis_url), "events", name=name, retention=172_800)
    fs.Table(database_url, name).follow(source)


@contextmanager
def collecting(server: Server, database: Database, name: str) -> Iterator[None]:
    collector = get_context("spawn").Process(target=collect, args=(server.url, database.address, name))
    collector.start()
    try:
        yield
    finally:
        collector.kill()
        collector.join()


def totals(database: Database) -> Totals:
    [(current,)] = database.connection.execute(
        f"SELECT count(*) FROM flocktime_progress WHERE complete_until > now() - interval '{MAX_LAG_S} seconds'"
    )
    if current != len(QUERIES):
        raise HarnessError(f"a collector is more than {MAX_LAG_S} s behind: lower --rate, or use an idle machine")
    [(wal_bytes, table_bytes, rows)] = database.connection.execute(
        "SELECT pg_current_wal_lsn() - '0/0', pg_total_relation_size('paths'), count(*) FROM paths"
    )
    [(checkpoints,)] = database.connection.execute(
        "SELECT n_tup_upd FROM pg_stat_user_tables WHERE relname = 'flocktime_checkpoints'"
    )
    return Totals(time.monotonic(), int(wal_bytes), table_bytes, rows, checkpoints)


def size(*, rate: int, seconds: int) -> figures.Table:
    """Push ``rate`` events per second, and measure for so many seconds after the warm-up."""
    if rate < 1 or seconds < 1:
        raise ValueError(f"rate and seconds must be at least 1, got {rate} and {seconds}")
    report = figures.Table("pipeline_size", "the storage of a pipeline", {"rate": rate, "seconds": seconds})
    with (
        postgresql() as database,
        Server() as server,
        collecting(server, database, "paths"),
        collecting(server, database, "latency"),
    ):
        writer = Writer(server.client, "events", clock=Clock())
        source = events()
        push(writer, source, rate, WARM_UP_S)
        before = totals(database)
        push(writer, source, rate, seconds)
        after = totals(database)

        stream_bytes = server.client.memory_usage("events", samples=0)
        report.add("Redis: memory per event", stream_bytes / server.client.xlen("events"), "bytes")
        hours = (after.seconds - before.seconds) / 3600
        report.add("PostgreSQL: WAL per hour", (after.wal_bytes - before.wal_bytes) / hours / 1e6, "MB")
        report.add("both collectors: checkpoints per hour", (after.checkpoints - before.checkpoints) / hours)
        report.add("paths: rows per hour", (after.rows - before.rows) / hours)
        report.add("paths: size of a row with its index entry", after.table_bytes / after.rows, "bytes")
        for name, length in database.connection.execute("SELECT table_name, length(state) FROM flocktime_checkpoints"):
            report.add(f"{name}: checkpoint", length / 1e6, "MB")
    return report


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print the sizes. Returns the exit code."""
    return run("pipeline_size", __doc__, size, arguments, rate=200, seconds=300)


if __name__ == "__main__":
    sys.exit(main())
