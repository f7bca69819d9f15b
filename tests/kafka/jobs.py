"""The logs that tests send, the jobs that read them, and their right results."""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import duckdb
import pandas as pd
import psycopg

from flocktime.stream.kafka import MessageAside, results
from tests.kafka.broker import Broker, Event
from tests.kafka.conftest import Job
from tests.kafka.job import Settings

Start = Callable[[Settings], Job]
Rows = dict[tuple[str, int, int], tuple[int, int]]
HOUR = 3_600_000


def rows(settings: Settings) -> Rows:
    """The table of a job."""
    with psycopg.connect(settings.database) as database:
        found = database.execute(f"SELECT key, start, partition, n, total FROM {settings.table}").fetchall()
    return {(key, start, partition): (n, total) for key, start, partition, n, total in found}


def truth(settings: Settings, events: list[Event]) -> Rows:
    """What ``query.sql()`` finds in the log of each partition. For sessions, the closed windows of ``query.run()``."""
    logs, clocks, found = defaultdict(list), defaultdict[int, int](int), Rows()
    for partition, record, ms in events:
        clocks[partition] = max(clocks[partition], ms)
        logs[partition].append({**record, "received": clocks[partition]})
    for partition, log in logs.items():
        if settings.gap:
            for pane in settings.query("received").run(log, aside=lambda _: None):
                if pane.end + settings.max_delay * 1000 <= clocks[partition]:
                    found[pane.key, pane.start, partition] = pane.value["n"], pane.value["total"]
            continue
        records = pd.DataFrame(log)  # noqa: F841  # the statement names it
        for key, start, n, total in duckdb.sql(settings.query("received").sql()).fetchall():
            found[key, start, partition] = n, int(total)
    return found


def a_log(count: int, ms: int, partitions: int = 1, every: int = 500) -> list[Event]:
    """Events of three keys, which arrive when they happen."""
    return [
        Event(i % partitions, {"key": f"k{i % 3}", "at": ms + i * every, "value": i}, ms + i * every)
        for i in range(count)
    ]


def visits(count: int, ms: int, partitions: int = 1) -> list[Event]:
    """Events every 100 ms. Each of seven keys is active for 7 s and then replaced, so that sessions always overlap."""
    events = []
    for i in range(count):
        slot, at = i % 7, ms + i * 100
        visit = (i + 10 * slot) // 70
        events.append(Event(slot % partitions, {"key": f"k{slot}-{visit % 2}", "at": at, "value": i}, at))
    return events


def now() -> int:
    return int(time.time() * 1000)


@dataclass
class Member:
    """What a loop in a thread has received."""

    table: dict[Any, Any] = field(default_factory=dict)
    asides: list[MessageAside] = field(default_factory=list)
    loop: Future[None] = field(default_factory=Future)

    def has(self, expected: dict[Any, Any]) -> bool:
        assert not self.loop.done(), self.loop.exception()
        return self.table == expected


@contextmanager
def running(
    settings: Settings, query: Any = None, sink: Callable[[list[Any]], object] = len, **options: Any
) -> Iterator[Member]:
    """A loop in a thread, which is stopped at the end. By default, it wants a result for each partition, like ``truth``."""
    options.setdefault("per_partition", True)
    member, stop = Member(), threading.Event()
    config = {name: value for name, value in settings.config.items() if name != "group.instance.id"}

    def loop() -> None:
        steps = results(
            query or settings.query(), config, settings.topic, aside=member.asides.append, stop=stop, **options
        )
        for partition, panes in steps:
            sink(panes)
            member.table |= {(pane.key, pane.start, partition): tuple(pane.value.values()) for pane in panes}

    with ThreadPoolExecutor(1) as thread:
        member.loop = thread.submit(loop)
        try:
            yield member
        finally:
            stop.set()


def positions(broker: Broker, settings: Settings) -> list[int]:
    return broker.positions(settings.topic, settings.config["group.id"])
