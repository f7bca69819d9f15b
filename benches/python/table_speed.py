"""``Table`` on SQLite and PostgreSQL: panes per second beside a plain upsert, and the cost of a pane as the table grows.

Both databases wait for the disk at each commit. The plain upsert stores the same rows with the driver's ``executemany``, but
handles neither merged sessions nor takeovers. PostgreSQL is reached through a Unix socket.

Takes 40 s. Needs PostgreSQL, psycopg.
"""

from __future__ import annotations

import json
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from statistics import median
from tempfile import TemporaryDirectory

import psycopg
from benches.common.command import run
from tests.campaigns.common import figures
from tests.campaigns.common.processes import HarnessError
from tests.databases import UNPRIVILEGED, postgres_primary, postgres_tool

import flocktime.stream as fs

#: A turn writes a new window for this many keys.
KEYS = 100
PANES_PER_COMMIT = {"single panes": 1, f"lists of {KEYS}": KEYS}
MAX_GROWTH = 1.3
#: The limits for the cost relative to the upsert.
MAX_COST = {f"PostgreSQL, lists of {KEYS}": 1}
UPSERT = """
    INSERT INTO {table} (key, key_id, window_start, window_end, value, kind, partition, epoch, revision, run)
    VALUES ({parameters}, 'on-time', 0, 0, 0, 'own:benchmark')
    ON CONFLICT (key_id, partition, epoch, window_end, window_start) DO UPDATE SET value = excluded.value"""


def panes_of(minute: int, keys: range) -> list[fs.Pane]:
    start = datetime(2025, 1, 1, tzinfo=UTC) + timedelta(minutes=minute)
    end = start + timedelta(minutes=1)
    return [fs.Pane(f"pump-{key}", start, end, 0, {"n": key, "mean": minute / 7}, "on-time", 0, ()) for key in keys]


def row_of(pane: fs.Pane) -> tuple[str, ...]:
    start, end = pane.start.isoformat(" ", "microseconds"), pane.end.isoformat(" ", "microseconds")
    return pane.key, json.dumps(pane.key), start, end, json.dumps(pane.value)


@dataclass
class Database:
    """A database's address for ``Table``, and a direct connection to it."""

    name: str
    address: str
    connection: sqlite3.Connection | psycopg.Connection
    placeholder: str

    def upsert(self, table: str, panes: list[fs.Pane]) -> None:
        sql = UPSERT.format(table=table, parameters=", ".join([self.placeholder] * 5))
        if len(panes) == 1:
            self.connection.execute(sql, row_of(panes[0]))
        else:
            self.connection.cursor().executemany(sql, map(row_of, panes))
        self.connection.commit()


@contextmanager
def sqlite() -> Iterator[Database]:
    with TemporaryDirectory() as folder:
        path = f"{folder}/results.db"
        with closing(sqlite3.connect(path)) as connection:
            yield Database("SQLite", path, connection, "?")


@contextmanager
def postgresql() -> Iterator[Database]:
    with postgres_primary() as folder:
        # The tests' server runs without fsync, so restart it without that option.
        restart = [postgres_tool("pg_ctl"), "restart", "--wait", "--silent", "-D", "data", "-l", "log"]
        subprocess.run([*restart, "-o", f"-k {folder} -c listen_addresses=''"], check=True, cwd=folder, **UNPRIVILEGED)
        url = f"postgresql:///postgres?user=postgres&host={folder}"
        # With autocommit, a single upsert takes one round trip. executemany still commits once, at the end of its pipeline.
        with psycopg.connect(url, autocommit=True) as connection:
            if connection.execute("SHOW fsync").fetchone() != ("on",):
                raise HarnessError("PostgreSQL runs without fsync: check the options of its restart")
            yield Database("PostgreSQL", url, connection, "%s")


@dataclass
class Sink:
    """A way to write to a table that contains ``minutes`` windows of each key."""

    write: Callable[[list[fs.Pane]], None]
    keys: int
    minutes: int

    def seconds_per_pane(self, panes_per_commit: int) -> float:
        """Write the next window of ``KEYS`` keys, which are spread over the whole table."""
        step = self.keys // KEYS
        panes = panes_of(self.minutes, range(self.minutes % step, self.keys, step))
        self.minutes += 1
        began = time.perf_counter()
        for first in range(0, KEYS, panes_per_commit):
            self.write(panes[first : first + panes_per_commit])
        return (time.perf_counter() - began) / KEYS


@contextmanager
def filled(database: Database, name: str, keys: int, minutes: int) -> Iterator[Sink]:
    """Create a table with a history. Only the table ``plain`` is then written without ``Table``."""
    history = [pane for minute in range(minutes) for pane in panes_of(minute, range(keys))]
    with fs.Table(database.address, name, run="benchmark") as table:
        table.write(history[0])
        database.upsert(name, history)
        yield Sink(partial(database.upsert, name) if name == "plain" else table.write, keys, minutes)


def measure(report: figures.Table, database: Database, history: int, turns: int) -> None:
    """Write to all tables in turns. The large tables start with ten times the rows with which the small table ends."""
    final = history + turns * len(PANES_PER_COMMIT)
    shapes = {
        "plain": (KEYS, history),
        "small": (KEYS, history),
        "keys": (10 * KEYS, final),
        "history": (KEYS, 10 * final),
    }
    with ExitStack() as stack:
        sinks = {name: stack.enter_context(filled(database, name, *shape)) for name, shape in shapes.items()}
        for form, size in PANES_PER_COMMIT.items():
            times = [{name: sink.seconds_per_pane(size) for name, sink in sinks.items()} for _ in range(turns)]
            label = f"{database.name}, {form}"
            report.add(f"{label}: Table", 1 / median(turn["small"] for turn in times), "panes/s")
            report.add(f"{label}: plain upsert", 1 / median(turn["plain"] for turn in times), "panes/s")
            cost = median(turn["small"] / turn["plain"] for turn in times)
            report.add(f"{label}: cost relative to the upsert", cost, most=MAX_COST.get(label))
            for grown in "keys", "history":
                growth = median(turn[grown] / turn["small"] for turn in times)
                report.add(f"{label}: cost with ten times the {grown}", growth, most=MAX_GROWTH)


def speed(*, history: int, turns: int) -> figures.Table:
    """Measure both databases. ``history`` is the number of windows per key with which the small table starts."""
    if history < 1 or turns < 1:
        raise ValueError(f"history and turns must be at least 1, got {history} and {turns}")
    report = figures.Table("table_speed", "writes to a Table", {"keys": KEYS, "history": history, "turns": turns})
    for start in sqlite, postgresql:
        with start() as database:
            measure(report, database, history, turns)
    return report


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("table_speed", __doc__, speed, arguments, history=70, turns=15)


if __name__ == "__main__":
    sys.exit(main())
