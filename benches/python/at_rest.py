"""The CPU time of ``in_order``, the Redis Writer and ``Table.follow`` while no events arrive.

Each part has its own process. The writer and the collectors first store a few rows. After ``--settle`` seconds, all parts are
measured together for ``--seconds``. ``--rtts`` are the round-trip times to the servers, in milliseconds.

Takes 40 s. Needs PostgreSQL, psycopg, redis-server, confluent-kafka, Java 25 and the folder ``KAFKA_JARS``.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from benches.common.command import chosen, run
from benches.python.distance import servers, workload
from benches.python.distance.subjects import SUBJECTS, Worker, wait_for_first_row
from tests.campaigns.common.figures import Table

PARTS = ("in_order", *SUBJECTS)


@contextmanager
def resting(parts: list[str], running: servers.Servers) -> Iterator[dict[str, Worker]]:
    """Yield a worker for each part, by its label."""
    with ExitStack() as stack:
        workers = {}
        for part in parts:
            if part == "in_order":
                workers[part] = stack.enter_context(Worker("merge"))
            else:
                subject = SUBJECTS[part](running)
                workers[subject.label] = stack.enter_context(subject.with_backlog(workload.PARTITIONS))
                wait_for_first_row(subject, workers[subject.label])
        yield workers


def at_rest(*, rtts: str, parts: str, settle: float, seconds: float) -> Table:
    """Measure the parts at each round-trip time."""
    if settle < 0 or seconds <= 0:
        raise ValueError(f"--settle must be at least 0, and --seconds must be positive, not {settle:g} and {seconds:g}")
    rtts_ms = servers.round_trips_ms(rtts)
    chosen_parts = chosen("part", parts, PARTS)
    table = Table("at_rest", "CPU time per second without events", {"settle": settle, "seconds": seconds})
    with servers.running(with_kafka="kafka" in chosen_parts) as running:
        for rtt_ms in rtts_ms:
            running.set_round_trip(rtt_ms)
            with resting(chosen_parts, running) as workers:
                time.sleep(settle)
                before_s = {label: worker.cpu_s() for label, worker in workers.items()}
                time.sleep(seconds)
                for label, worker in workers.items():
                    table.add(f"{label} at {rtt_ms} ms", (worker.cpu_s() - before_s[label]) / seconds * 1e6, "us")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print. Returns the exit code."""
    return run("at_rest", __doc__, at_rest, arguments, rtts="0", parts=",".join(PARTS), settle=8.0, seconds=15.0)


if __name__ == "__main__":
    sys.exit(main())
