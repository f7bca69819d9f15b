"""Stream windows over a Kafka topic, beside a plain loop that decodes and counts, and sessions beside tumbling windows.

Takes 15 min. Needs Java 25 and the folder ``KAFKA_JARS``: ./check kafka installs it as .check/kafka.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections import defaultdict
from functools import partial
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING
from uuid import uuid4

from benches.common.command import run
from confluent_kafka import Consumer
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

import flocktime.stream as fs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from tests.kafka.broker import Event

TOPIC = "readings"
START_MS = 1_700_000_000_000
#: The topics for sessions, with the number of users that are active at a time.
USERS = {"visits": 2_000, "crowd": 20_000}


def plain(address: str, records: int) -> int:
    """Count all records of the topic by key and window in a dictionary."""
    settings = {"group.id": str(uuid4()), "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": address, **settings})
    consumer.subscribe([TOPIC])
    counts = defaultdict[tuple[str, int], int](int)
    found = 0
    while found < records:
        for message in consumer.consume(10_000, 0.2):
            if not message.error():
                record = json.loads(message.value())
                counts[record["key"], record["at"] // 10_000] += 1
                found += 1
    consumer.close()
    return sum(counts.values())


def windows(window: fs.Tumbling | fs.Session, topic: str, address: str, _: int) -> int:
    """Count them with ``results``."""
    from flocktime.stream.kafka import results

    stream = fs.Stream(time="at", unit="ms", max_delay=5)
    query = stream.window(window, by="key").agg(n=fs.count())
    counts = dict[tuple[str, int], int]()
    for _, panes in results(query, {"bootstrap.servers": address, "group.id": str(uuid4())}, topic):
        counts |= {(pane.key, pane.start): pane.value["n"] for pane in panes}
        if panes[-1].kind == "early":  # the end of the log
            break
    return sum(counts.values())


def visits(rng: Random, users: int, records: int, length: int) -> Iterator[Event]:
    """Yield the events of users who each send about ``length`` events, one per second."""
    from tests.kafka.broker import Event

    for number in range(records):
        clock, slot = START_MS + number * 1_000 // users, rng.randrange(users)
        visit = (number // users + slot) // length
        record = {"key": f"k{slot}-{visit}", "at": clock - rng.randrange(2_000), "value": rng.randrange(100)}
        if number == records - 1:  # The last event closes all other windows, so that only one pane is early.
            record["at"] = clock = clock + 60_000
        yield Event(0, record, clock)


def processor_time(count: Callable[[str, int], int], address: str, records: int) -> float:
    """The seconds of processor time of this process, with all threads of the client."""
    start = time.process_time()
    found = count(address, records)
    if found != records:
        raise HarnessError(f"{count} counted {found} of {records} records")
    return time.process_time() - start


def speed(*, records: int, turns: int, seed: int, visit: int) -> Table:
    """Run all loops in turns, and compare the times of each turn."""
    if not (jars := os.environ.get("KAFKA_JARS")):
        raise HarnessError("KAFKA_JARS is not set: run ./check kafka, and set it to .check/kafka")
    from tests.kafka.broker import Event, started

    table = Table(
        "kafka", "stream windows over Kafka", {"records": records, "turns": turns, "seed": seed, "visit": visit}
    )
    rng, clock = Random(seed), START_MS
    with TemporaryDirectory() as folder, started(Path(folder), jars) as broker:
        broker.create(TOPIC, retention_ms="-1")
        events = []
        for _ in range(records):
            clock += rng.randrange(2)
            record = {
                "key": f"k{rng.randrange(2_000)}",
                "at": clock - rng.randrange(2_000),
                "value": rng.randrange(100),
            }
            events.append(Event(0, record, clock))
        broker.send(TOPIC, events)
        for topic, users in USERS.items():
            broker.create(topic, retention_ms="-1")
            broker.send(topic, visits(rng, users, records, visit))
        loops: dict[str, Callable[[str, int], int]] = {
            "plain": plain,
            "tumbling": partial(windows, fs.Tumbling(10), TOPIC),
            "tumbling visits": partial(windows, fs.Tumbling(10), "visits"),
            "sessions": partial(windows, fs.Session(5), "visits"),
            "more sessions": partial(windows, fs.Session(5), "crowd"),
        }
        times = [
            {name: processor_time(loop, broker.address, records) for name, loop in loops.items()} for _ in range(turns)
        ]

    def ratio(name: str, base: str) -> float:
        return median(turn[name] / turn[base] for turn in times)

    table.add("processor time, of the plain loop", ratio("tumbling", "plain"), most=1.1)
    table.add("processor time", median(turn["tumbling"] for turn in times) / records * 1e6, "us")
    table.add("sessions, of tumbling windows", ratio("sessions", "tumbling visits"), most=1.6)
    table.add("ten times the open sessions", ratio("more sessions", "sessions"), most=1.5)
    table.add("processor time of sessions", median(turn["sessions"] for turn in times) / records * 1e6, "us")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("kafka_speed", __doc__, speed, arguments, records=1_000_000, turns=7, seed=1, visit=10)


if __name__ == "__main__":
    sys.exit(main())
