"""The Redis writer and collector, beside plain ``XADD`` and ``XRANGE``: CPU time, memory and checkpoints.

The CPU time of the Redis server is reported separately. The writer's thread works once per batch, so the writer is also measured
at a low rate, where each batch contains a single event.

Takes 3 min. Needs redis-server, pydantic, and redis-py without hiredis.
"""

from __future__ import annotations

import json
import multiprocessing
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from functools import partial
from operator import attrgetter
from pathlib import Path
from statistics import median
from typing import NamedTuple
from unittest.mock import patch
from uuid import uuid4

import redis
from benches.common.command import chosen, run
from pydantic import BaseModel
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.redis_streams.server import Server

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer, results
from flocktime.stream.redis._collecting.sink import CallerSink

EVENTS = fs.Stream(time="flocktime", max_delay=1)
P95 = EVENTS.window(fs.Tumbling(10), by="path").agg(n=fs.count(), p95=fs.quantile("ms", 0.95))
SESSIONS = 50_000
#: Events per second, and the number of events that are sent at this rate.
LOW_RATE = 20
LOW_RATE_EVENTS = 200
PARTS = ["slow", "full", "decode", "memory", "checkpoints"]


class Cost(NamedTuple):
    """The CPU time per event, in all threads of this process and in the server."""

    own_us: float
    redis_us: float


class Item(BaseModel):
    price: int
    count: int


class Order(BaseModel):
    at: int
    sku: str
    items: list[Item]


def event(number: int) -> dict[str, object]:
    return {"order": number % SESSIONS, "path": f"/items/{number % 20}", "ms": number % 997 / 7}


def slowly(events: int) -> Iterator[int]:
    """Like ``range``, at the low rate."""
    for number in range(events):
        time.sleep(1 / LOW_RATE)
        yield number


def only_wait(_client: redis.Redis, events: int) -> None:
    for _ in slowly(events):
        pass


def write_plainly(client: redis.Redis, events: int, numbers: Callable[[int], Iterable[int]] = range) -> None:
    clock = Clock()
    for number in numbers(events):
        client.xadd("written", {"flocktime": str(clock.now()), "json": json.dumps(event(number))})


def write(client: redis.Redis, events: int, numbers: Callable[[int], Iterable[int]] = range) -> None:
    writer = Writer(client, "written", clock=Clock(), capacity=events)
    for number in numbers(events):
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


def redis_cpu_s(client: redis.Redis) -> float:
    """The CPU time that the server has used since its start."""
    used = client.info("cpu")
    return used["used_cpu_user"] + used["used_cpu_sys"]


def cost_of(job: Callable[[redis.Redis, int], None], client: redis.Redis, events: int) -> Cost:
    redis_before_s = redis_cpu_s(client)
    own_before_s = time.process_time()
    job(client, events)
    own_s = time.process_time() - own_before_s
    redis_s = redis_cpu_s(client) - redis_before_s
    return Cost(own_s / events * 1e6, redis_s / events * 1e6)


def add_low_rate(table: Table, client: redis.Redis, events: int) -> None:
    """Measure the writer at the low rate. The cost of the sleeps and of an idle server is subtracted."""
    idle = cost_of(only_wait, client, events)
    for name, job in ("XADD", write_plainly), ("Writer", write):
        cost = cost_of(partial(job, numbers=slowly), client, events)
        table.add(f"{name} at {LOW_RATE} events/s: CPU time per event", cost.own_us - idle.own_us, "us")
        table.add("  in Redis", cost.redis_us - idle.redis_us, "us")


def add_full_speed(table: Table, client: redis.Redis, events: int, turns: int) -> None:
    """Measure each side and its baseline in turns."""
    for name, plain, own, limit in ("Writer", write_plainly, write, 0.15), ("results", read_plainly, read, 1.1):
        costs = [(cost_of(plain, client, events), cost_of(own, client, events)) for _ in range(turns)]
        table.add(f"{name}: CPU time per event", median(ours.own_us for _, ours in costs), "us")
        table.add("  in Redis", median(ours.redis_us for _, ours in costs), "us")
        table.add(f"{name}: the plain loop", median(theirs.own_us for theirs, _ in costs), "us")
        table.add("  in Redis", median(theirs.redis_us for theirs, _ in costs), "us")
        relative = median(ours.own_us / theirs.own_us for theirs, ours in costs)
        table.add(f"{name}: relative to the plain loop", relative, most=limit)


def add_decode(table: Table, client: redis.Redis, events: int, turns: int) -> None:
    """Measure a collector whose ``decode`` returns pydantic models with five nested items, beside one that reads dictionaries."""
    items = [{"price": price, "count": 2} for price in range(5)]
    with client.pipeline(transaction=False) as pipeline:
        for number in range(1, events + 1):
            order = {"at": 1000, "sku": f"s{number % 300}", "items": items}
            pipeline.xadd("orders", {"json": json.dumps(order)}, id=f"1000000-{number}")
        pipeline.execute()

    def count_orders(client: redis.Redis, events: int, *, has_models: bool) -> None:
        stream = fs.Stream(time=attrgetter("at") if has_models else "at", unit="s", max_delay=1)
        query = stream.window(fs.Tumbling(60)).agg(n=fs.count())
        decode = (lambda fields: Order.model_validate_json(fields["json"])) if has_models else None
        with closing(results(query, client, "orders", name=str(uuid4()), retention=None, decode=decode)) as panes:
            if (counted := next(panes).value["n"]) != events:
                raise HarnessError(f"the collector has counted {counted} of {events} orders")

    models, plain = (partial(count_orders, has_models=each) for each in (True, False))
    costs = [(cost_of(models, client, events), cost_of(plain, client, events)) for _ in range(turns)]
    table.add("results with a pydantic decode: CPU time per event", median(ours.own_us for ours, _ in costs), "us")
    relative = median(ours.own_us / theirs.own_us for ours, theirs in costs)
    table.add("results with a pydantic decode: relative to dictionaries", relative, most=4.4)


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


def speed(*, parts: str, events: int, turns: int) -> Table:
    """Measure the CPU time, the memory and the checkpoints. The names of the parts are separated by commas."""
    names = chosen("part", parts, PARTS)
    if redis.utils.HIREDIS_AVAILABLE:
        raise HarnessError("the limits apply without hiredis: uninstall it")
    table = Table("redis", "the Redis writer and collector", {"events": events, "turns": turns})
    with Server("--save", "") as server:
        client = server.client
        fill(client, events)
        if "slow" in names:
            add_low_rate(table, client, LOW_RATE_EVENTS)
        if "full" in names:
            add_full_speed(table, client, events, turns)
        if "decode" in names:
            add_decode(table, client, events, turns)
        if "memory" in names:
            short = peak_kib(server.url, events)
            fill(client, 10 * events)
            table.add("peak memory with ten times the backlog", peak_kib(server.url, 10 * events) / short, most=1.2)
        if "checkpoints" in names:
            fill(client, 50 * events)
            share = share_of_checkpoints(client, 50 * events)
            table.add(f"share of CPU time for checkpoints of {SESSIONS:,} sessions", 100 * share, "%", most=20)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("redis_speed", __doc__, speed, arguments, parts=",".join(PARTS), events=30_000, turns=5)


if __name__ == "__main__":
    sys.exit(main())
