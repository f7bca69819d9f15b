"""The throughput, delay and CPU time of the Redis Writer and of ``Table.follow``, if their servers are far away.

A proxy adds each round-trip time of ``--rtts``, in milliseconds. A backlog has ``--rows`` rows. The live load is measured for
``--seconds``. No measurement waits longer than ``--limit`` seconds for its rows, even if the collector falls behind.

Two parts run only if ``--parts`` names them. ``kafka200`` has 200 partitions. ``pathway`` needs ``--loads backlog``, root, and
the engines in benches/comparison/README.md.

The load ``ping`` runs only if ``--loads`` names it. It times the ``PING`` of another client, close to Redis, during a backlog.

Takes 3 min. Needs PostgreSQL, psycopg, redis-server, confluent-kafka, Java 25 and the folder ``KAFKA_JARS``.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Sequence
from contextlib import nullcontext
from statistics import median, quantiles

from benches.common.command import chosen, run
from benches.comparison.pins import check_engines
from benches.python.distance import servers, workload
from benches.python.distance.subjects import (
    FURTHER_SUBJECTS,
    SUBJECTS,
    KafkaFollower,
    Row,
    Subject,
    Worker,
    wait_for_first_row,
)
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import ChildProcess
from tests.campaigns.flock.namespaces import own_loopback

LOADS = ("backlog", "live")


def median_delay_s(rows: list[Row], expected: int) -> float:
    """A missing row has an infinite delay, so that falling behind cannot improve the figure."""
    delays_s = [row.stored_s - row.due_s for row in rows]
    return median(delays_s + [math.inf] * (expected - len(rows)))


def wait_for_backlog(subject: Subject, worker: Worker, rows: int, limit_s: float) -> None:
    wait_for_first_row(subject, worker)
    deadline = time.monotonic() + limit_s
    while subject.count() < rows and time.monotonic() < deadline:
        time.sleep(0.1)


def add_backlog(table: Table, subject: Subject, rows: int, limit_s: float) -> None:
    """The rate counts from the first event to the last stored row. The CPU time includes the time to connect."""
    with subject.with_backlog(rows) as worker:
        wait_for_backlog(subject, worker, rows, limit_s)
        cpu_s = worker.cpu_s()
        # The events that close the backlog's windows become rows too, but only after the collector has been idle.
        stored = sorted(subject.rows())[:rows]
        elapsed_s = max(row.stored_s for row in stored) - worker.first_event_s()
    table.add("  backlog", len(stored) / elapsed_s, "rows/s")
    table.add("    CPU time per row", cpu_s / len(stored) * 1e6, "us")
    table.add("    rows not stored within the limit", rows - len(stored))


def add_ping(table: Table, subject: Subject, rows: int, limit_s: float) -> None:
    """The pings count from the first event until the backlog is stored. They have their own run, because they cost CPU time."""
    with ChildProcess("pinger", "benches.python.distance.pinger", [subject.servers.direct_redis_url]) as pinger:
        pinger.ask("report")  # The pinger has started once it answers.
        with subject.with_backlog(rows) as worker:
            wait_for_backlog(subject, worker, rows, limit_s)
            start_s = worker.first_event_s()
            pings = pinger.ask("report")["pings"]
    durations_ms = [1000 * took_s for began_s, took_s in pings if began_s >= start_s]
    table.add(
        "  another client's PING during a backlog, p99", quantiles(durations_ms, n=100, method="inclusive")[-1], "ms"
    )
    table.add("    worst", max(durations_ms), "ms")


def add_live(table: Table, subject: Subject, seconds: int, limit_s: float) -> None:
    expected = seconds * workload.LIVE_ROWS_PER_S
    with subject.live() as worker:
        wait_for_first_row(subject, worker)
        # The first window is omitted, because it is incomplete and has waited for the collector's start.
        start_s = workload.window_start_s(time.time()) + workload.WINDOW_S
        time.sleep(max(0, start_s - time.time()))
        cpu_before_s = worker.cpu_s()
        time.sleep(seconds)
        cpu_s = worker.cpu_s() - cpu_before_s

        def measured_rows() -> list[Row]:
            return [row for row in subject.rows() if start_s <= row.due_s < start_s + seconds]

        deadline = time.monotonic() + limit_s
        while len(measured_rows()) < expected and time.monotonic() < deadline:
            time.sleep(0.2)
        stored = measured_rows()
    table.add("  live, median delay", median_delay_s(stored, expected) * 1000, "ms")
    table.add("    CPU time per second", cpu_s / seconds * 1000, "ms")
    table.add("    rows not stored within the limit", expected - len(stored))


def distance(*, rtts: str, parts: str, loads: str, rows: int, seconds: int, limit: float) -> Table:
    """Measure each part at each round-trip time."""
    if rows < 1 or limit <= 0:
        raise ValueError(f"--rows and --limit must be positive, not {rows} and {limit:g}")
    if seconds < 1 or seconds % workload.WINDOW_S:
        raise ValueError(f"--seconds must be a positive multiple of the window's {workload.WINDOW_S} s, not {seconds}")
    rtts_ms = servers.round_trips_ms(rtts)
    subjects = SUBJECTS | FURTHER_SUBJECTS
    chosen_parts = chosen("part", parts, subjects)
    chosen_loads = chosen("load", loads, (*LOADS, "ping"))
    network = nullcontext()
    if "pathway" in chosen_parts:
        if "live" in chosen_loads:
            raise ValueError("the part 'pathway' has no comparable live delay: add --loads backlog")
        check_engines()
        network = own_loopback()  # Pathway cannot send telemetry from there.
    with_kafka = any(issubclass(subjects[part], KafkaFollower) for part in chosen_parts)
    table = Table("distance", "servers that are far away", {"rows": rows, "seconds": seconds, "limit": limit})
    with network, servers.running(with_kafka=with_kafka) as running:
        for part in chosen_parts:
            subject = subjects[part]
            for rtt_ms in rtts_ms:
                running.set_round_trip(rtt_ms)
                table.add(f"{subject.label} at {rtt_ms} ms", rtt_ms, "ms")
                if "backlog" in chosen_loads:
                    add_backlog(table, subject(running), rows, limit)
                if "ping" in chosen_loads:
                    add_ping(table, subject(running), rows, limit)
                if "live" in chosen_loads:
                    add_live(table, subject(running), seconds, limit)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print. Returns the exit code."""
    choices = {"rtts": "0,30,100", "parts": ",".join(SUBJECTS), "loads": ",".join(LOADS)}
    return run("distance", __doc__, distance, arguments, **choices, rows=60_000, seconds=6, limit=12.0)


if __name__ == "__main__":
    sys.exit(main())
