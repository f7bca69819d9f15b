"""The measured process, whose CPU time includes neither the proxies nor the producer of a collector's events.

It runs one job until its input is closed, and answers each line of its input with its CPU time and the time of its first event.
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Callable

import psycopg  # noqa: F401  # ``Table`` would import it later, during the measurement.
from benches.python.distance import workload
from tests.redis_streams.server import connect

import flocktime
import flocktime.stream as fs
from flocktime.order import in_order
from flocktime.stream import kafka, redis

NEVER = threading.Event()
first_event_s: float | None = None


def note_event(_: object = None) -> bool:
    """Remember the time of the first call. As a filter, this accepts all records."""
    global first_event_s
    if first_event_s is None:
        first_event_s = time.time()
    return True


def decode(value: bytes) -> object:
    note_event()
    return json.loads(value)


def merge() -> None:
    buffers = [flocktime.EventBuffer(100) for _ in range(3)]
    list(in_order(*buffers, max_wait=1))


def write_backlog(url: str, stream: str, rows: str) -> None:
    writer = redis.Writer(connect(url), stream, clock=flocktime.Clock(), capacity=int(rows))
    now_ms = int(time.time() * 1000)
    note_event()
    for key in range(int(rows)):
        writer.push({"key": key, "at": now_ms})
    NEVER.wait()


def write_live(url: str, stream: str) -> None:
    writer = redis.Writer(connect(url), stream, clock=flocktime.Clock())
    workload.send_live(writer.push, NEVER)


def follow_redis(url: str, database: str, name: str) -> None:
    source = redis.results(workload.QUERY, connect(url), name, name=name, retention=None, where=note_event, stop=NEVER)
    fs.Table(database, name).follow(source)


def follow_kafka(address: str, database: str, name: str) -> None:
    config = {"bootstrap.servers": address, "group.id": name}
    source = kafka.results(workload.QUERY, config, name, decode=decode, stop=NEVER)
    fs.Table(database, name).follow(source)


def report(after_imports_s: float) -> None:
    for _ in sys.stdin:
        cpu_s = time.process_time() - after_imports_s
        print(json.dumps({"cpu_s": cpu_s, "first_event_s": first_event_s}), flush=True)
    os._exit(0)  # An orderly stop could take long if the job has fallen behind.


def main(*jobs: Callable[..., None]) -> None:
    """Run the job that the first argument of the process names."""
    by_name = {job.__name__: job for job in jobs}
    threading.Thread(target=report, args=[time.process_time()], daemon=True).start()
    by_name[sys.argv[1]](*sys.argv[2:])


if __name__ == "__main__":
    main(merge, write_backlog, write_live, follow_redis, follow_kafka)
