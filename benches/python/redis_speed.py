"""The Redis writer and collector, beside plain ``XADD`` and ``XRANGE``: CPU time, memory and checkpoints.

Takes 2 min. Needs redis-server, and redis-py without hiredis.
"""

from __future__ import annotations

import json
import multiprocessing
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from statistics import median
from unittest.mock import patch
from uuid import uuid4

import redis
from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.redis_streams.server import Server

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer, results
from flocktime.stream.redis._sink import CallerSink

EVENTS = fs.Stream(time="flocktime", max_delay=1)
P95 = EVENTS.window(fs.Tumbling(10), by="path").agg(n=fs.count(), p95=fs.quantile("ms", 0.95))
SESSIONS = 50_000


def event(number: int) -> dict[str, object]:
    return {"order": number % SESSIONS, "path": f"/items/{number % 20}", "ms": number % 997 / 7}


def write_plainly(client: redis.Redis, events: int) -> None:
    clock = Clock()
    for number in range(events):
        client.xadd("written", {"flocktime": str(clock.now()), "json": json.dumps(event(number))})


def write(client: redis.Redis, events: int) -> None:
    writer = Writer(client, "written", clock=Clock(), capacity=events)
    for number in range(events):
        writer.push(event(number))
    writer.flush(60)


def fill(client: redis.Redis, events: int) -> None:
    """Replace the backlog with 1,000 events per second, from two hours ago."""
    client.flushall()
    start_ms = (int(time.time()) // 10 - 720) * 10_000
    with client.pipeline(transaction=False) as pipeline:
        for number in range(events):
            ms = start_ms + number
            pipeline.xadd("events", {"flocktime": str(Timestamp(1000 * ms)), "json": json.dumps(event(number))}, id=ms)
            if len(pipeline) == 1000:
                pipeline.execute()
        pipeline.execute()


def read_plainly(client: redis.Redis, events: int) -> None:
    cursor = b"0"
    for _ in range(0, events, 500):
        entries = client.xrange("events", b"(" + cursor, count=500)
        for _, fields in entries:
            json.loads(fields[b"json"])
        cursor = entries[-1][0]


def read(client: redis.Redis, events: int) -> None:
    counted = 0
    with closing(results(P95, client, "events", name=str(uuid4()), retention=None)) as panes:
        while counted < events:
            counted += next(panes).value["n"]


def cpu_us(job: Callable[[redis.Redis, int], None], client: redis.Redis, events: int) -> float:
    """The CPU time per event of all threads of this process."""
    began = time.process_time()
    job(client, events)
    return (time.process_time() - began) / events * 1e6


def peak_kib(url: str, events: int) -> int:
    """The peak resident memory of a new process that reads the backlog."""
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.apply(_peak_kib, (url, events))


def _peak_kib(url: str, events: int) -> int:
    read(redis.Redis.from_url(url, socket_timeout=30), events)
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])


def share_of_checkpoints(client: redis.Redis, events: int) -> float:
    """The share of a collector's CPU time for the checkpoints that it saves during a backlog."""
    stop, unread, costs, save = threading.Event(), events, [], CallerSink.save

    def count(_record: object) -> bool:
        nonlocal unread
        unread -= 1
        if not unread:
            stop.set()
        return True

    def timed_save(*arguments: object) -> object:
        if not stop.is_set():  # The checkpoint at shutdown is no recurring cost.
            began = time.process_time()
            yield from save(*arguments)
            costs.append(time.process_time() - began)

    paths = EVENTS.filter(count).window(fs.Session(86_400), by="order").agg(steps=fs.collect("path"))
    began = time.process_time()
    with patch.object(CallerSink, "save", timed_save):
        list(results(paths, client, "events", name="paths", retention=None, stop=stop))
    if not costs:
        raise HarnessError("the backlog ended before the first checkpoint: raise --events")
    return sum(costs) / (time.process_time() - began)


def speed(*, events: int, turns: int) -> Table:
    """Measure each side and its baseline in turns."""
    if redis.utils.HIREDIS_AVAILABLE:
        raise HarnessError("the limits apply without hiredis: uninstall it")
    table = Table("redis", "the Redis writer and collector", {"events": events, "turns": turns})
    with Server("--save", "") as server:
        client = server.client
        fill(client, events)
        for name, plain, own, limit in ("Writer", write_plainly, write, 0.15), ("results", read_plainly, read, 1.1):
            times = [(cpu_us(plain, client, events), cpu_us(own, client, events)) for _ in range(turns)]
            table.add(f"{name}: CPU time per event", median(ours for _, ours in times), "us")
            table.add(f"{name}: the plain loop", median(theirs for theirs, _ in times), "us")
            table.add(
                f"{name}: relative to the plain loop", median(ours / theirs for theirs, ours in times), most=limit
            )
        short = peak_kib(server.url, events)
        fill(client, 10 * events)
        table.add("peak memory with ten times the backlog", peak_kib(server.url, 10 * events) / short, most=1.2)
        fill(client, 50 * events)
        share = share_of_checkpoints(client, 50 * events)
        table.add(f"share of CPU time for checkpoints of {SESSIONS:,} sessions", 100 * share, "%", most=20)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("redis_speed", __doc__, speed, arguments, events=30_000, turns=5)


if __name__ == "__main__":
    sys.exit(main())
