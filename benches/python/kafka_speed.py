"""Stream windows over a Kafka topic, beside a plain loop that decodes and counts.

Takes 5 min. Needs Java 17 and the folder ``KAFKA_JARS``: ./check kafka installs it as .check/kafka.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections import defaultdict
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
    from collections.abc import Callable, Sequence

TOPIC = "readings"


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


def windows(address: str, _: int) -> int:
    """Count them with ``results``."""
    from flocktime.stream.kafka import results

    stream = fs.Stream(time="at", unit="ms", max_delay=5)
    query = stream.window(fs.Tumbling(10), by="key").agg(n=fs.count())
    counts = dict[tuple[str, int], int]()
    for _, panes in results(query, {"bootstrap.servers": address, "group.id": str(uuid4())}, TOPIC):
        counts |= {(pane.key, pane.start): pane.value["n"] for pane in panes}
        if panes[-1].kind == "early":  # the end of the log
            break
    return sum(counts.values())


def processor_time(count: Callable[[str, int], int], address: str, records: int) -> float:
    """The seconds of processor time of this process, with all threads of the client."""
    start = time.process_time()
    found = count(address, records)
    if found != records:
        raise HarnessError(f"{count.__name__} counted {found} of {records} records")
    return time.process_time() - start


def speed(*, records: int, turns: int, seed: int) -> Table:
    """Read the same topic with both in turns."""
    if not (jars := os.environ.get("KAFKA_JARS")):
        raise HarnessError("KAFKA_JARS is not set: run ./check kafka, and set it to .check/kafka")
    from tests.kafka.broker import Event, started

    table = Table("kafka", "stream windows over Kafka", {"records": records, "turns": turns, "seed": seed})
    rng, clock = Random(seed), 1_700_000_000_000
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
        times = [[processor_time(each, broker.address, records) for each in (plain, windows)] for _ in range(turns)]
    table.add("processor time, of the plain loop", median(b / a for a, b in times), most=1.1)
    table.add("processor time", median(b for _, b in times) / records * 1e6, "us")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("kafka_speed", __doc__, speed, arguments, records=1_000_000, turns=7, seed=1)


if __name__ == "__main__":
    sys.exit(main())
