"""A job that writes the results of a topic to PostgreSQL, as the documentation shows. Its argument is ``Settings`` as JSON."""

from __future__ import annotations

import json
import logging
import random
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg

import flocktime.stream as fs
from flocktime.stream.kafka import results

TABLE = """CREATE TABLE IF NOT EXISTS {0}
(key text, start bigint, partition int, position bigint, kind text, n bigint, total bigint,
 PRIMARY KEY (key, start, partition))"""
UPSERT = """INSERT INTO {0} AS old VALUES (%s, %s, %s, %s, %s, %s, %s) ON CONFLICT (key, start, partition) DO UPDATE
SET (position, kind, n, total) = (excluded.position, excluded.kind, excluded.n, excluded.total)
WHERE old.position <= excluded.position"""


@dataclass
class Settings:
    """What a job does. Durations are in seconds."""

    database: str
    topic: str
    table: str
    config: dict[str, Any]
    size: float = 10
    gap: float = 0  # If it is set, the windows are sessions, and only their final panes are stored.
    max_delay: float = 2
    max_lead: float = 5
    lateness: float = 0
    fails: float = 0  # the probability that the database refuses a transaction
    has_callbacks: bool = False  # for statistics, commits and the client's log
    is_away: str = ""  # a file: as long as it exists, the schema registry is away

    def query(self, arrival: str | None = None) -> fs.Query:
        """The query; with a column of arrivals for comparisons."""
        stream = fs.Stream(time="at", arrival=arrival, unit="ms", max_delay=self.max_delay, max_lead=self.max_lead)
        window = fs.Session(self.gap) if self.gap else fs.Tumbling(self.size)
        windowed = stream.window(window, by="key", lateness=self.lateness)
        return windowed.agg(n=fs.count(), total=fs.sum("value"))


def main(settings: Settings) -> None:
    """Run until killed."""

    def decode(value: Any) -> Any:
        if settings.is_away and Path(settings.is_away).exists():
            raise ConnectionError("the registry is away")
        return json.loads(value)

    def aside(found: fs.Aside) -> None:
        print("aside", found.reason, found.position, found.windows, found.error, flush=True)

    if settings.has_callbacks:
        settings.config |= {"stats_cb": len, "statistics.interval.ms": 50, "on_commit": lambda *_: None}
        settings.config |= {"logger": logging.Logger("client", logging.CRITICAL), "debug": "cgrp"}

    with psycopg.connect(settings.database, autocommit=True) as database:
        upsert = UPSERT.format(settings.table)
        # The logs of the tests spread their keys over all partitions, and the table has a row for each partition.
        source = results(
            settings.query(), settings.config, settings.topic, decode=decode, aside=aside, per_partition=True
        )
        for partition, panes in source:
            if random.random() < settings.fails:
                raise ConnectionError("the database is away")
            stored = [pane for pane in panes if not settings.gap or pane.kind != "early"]
            rows = [(p.key, p.start, partition, p.index, p.kind, p.value["n"], p.value["total"]) for p in stored]
            with database.transaction(), database.cursor() as cursor:
                cursor.executemany(upsert, rows)


if __name__ == "__main__":
    logging.basicConfig(level="WARNING", format="%(message)s", stream=sys.stdout)
    main(Settings(**json.loads(sys.argv[1])))
