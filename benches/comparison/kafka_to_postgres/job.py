"""The settings of a collector, and the process that runs it until it is killed."""

from __future__ import annotations

import json
import sys
import time
from importlib import import_module
from typing import NamedTuple

from benches.comparison.kafka_to_postgres.workload import LIVE_PARTITIONS, TOTAL_SHAPES

TABLE = "results"
#: All engines except flocktime, which creates its own table, store their rows in this table.
CREATE_TABLE = f"""CREATE TABLE {TABLE}
    (key text, window_start bigint, n bigint, total bigint, top bigint, PRIMARY KEY (key, window_start))"""
CREATE_SESSIONS = f"CREATE TABLE {TABLE} (key bigint PRIMARY KEY, window_start bigint, steps text)"
CREATE_TOTALS = f"CREATE TABLE {TABLE} (key text, position bigint, total bigint, PRIMARY KEY (key, position))"
UPSERT_TOTALS = f"""INSERT INTO {TABLE} SELECT * FROM unnest(%s::text[], %s::bigint[], %s::bigint[])
    ON CONFLICT (key, position) DO UPDATE SET total = excluded.total"""
UPSERT = f"""INSERT INTO {TABLE} SELECT * FROM unnest(%s::text[], %s::bigint[], %s::bigint[], %s::bigint[], %s::bigint[])
    ON CONFLICT (key, window_start) DO UPDATE SET n = excluded.n, total = excluded.total, top = excluded.top"""


class Job(NamedTuple):
    """What a collector reads, and where it writes. The fields are the arguments of its process."""

    engine: str
    shape: str
    broker: str
    topic: str
    #: The folder with PostgreSQL's socket.
    host: str
    #: The name of both the database and the consumer group.
    name: str
    state_folder: str

    @property
    def is_live(self) -> bool:
        """Whether the job collects the steps of orders, instead of aggregating a backlog of readings."""
        return self.shape in LIVE_PARTITIONS

    @property
    def create_table(self) -> str:
        """The statement that creates the result table for all engines except flocktime."""
        if self.shape in TOTAL_SHAPES:
            return CREATE_TOTALS
        return CREATE_SESSIONS if self.is_live else CREATE_TABLE

    @property
    def url(self) -> str:
        """The address of the database."""
        return f"postgresql://postgres@/{self.name}?host={self.host}"

    @property
    def consumer_config(self) -> dict[str, str]:
        """The settings of a static member, which gets its partitions back without waiting for a session timeout."""
        return {"bootstrap.servers": self.broker, "group.id": self.name, "group.instance.id": self.name}


def collect(job: Job) -> None:
    """Import the engine, report the CPU time of the imports, and run the job."""
    engine = import_module(f"benches.comparison.kafka_to_postgres.on_{job.engine}")
    print(json.dumps({"imports_s": time.process_time()}), flush=True)
    sys.stdout = sys.stderr  # Nobody reads the pipe from now on.
    if job.is_live:
        engine.run_live(job)
    elif job.shape in TOTAL_SHAPES:
        engine.run_totals(job)
    else:
        engine.run(job)


if __name__ == "__main__":
    collect(Job(*sys.argv[1:]))
