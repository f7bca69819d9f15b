"""Mocks of Redis and Kafka, on which the real collectors run. Importing this module removes the Redis collector's pauses."""

import json
import re
import sqlite3
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import flocktime.stream as fs
import flocktime.stream.redis
from flocktime.stream._engine.asides import log_some
from flocktime.stream.redis import _scripts
from flocktime.stream.redis._collecting import collector
from tests.fuzz.targets._queries import START_MS
from tests.kafka_fake.cluster import Cluster, item

collector.POLL_S = 0.0
_FOLDER = TemporaryDirectory()
DATABASE = Path(_FOLDER.name) / "results.db"


class Redis:
    """A client that answers the scripts of one collector."""

    def __init__(self):
        #: The fields of the checkpoint's hash.
        self.stored = {}
        self._entries = []
        self._now_ms = START_MS
        self._reads = 0

    def add(self, second, line):
        """Add an entry. Tabs separate the names and values of its fields. The name of the first field defaults to ``json``."""
        fields = line.decode(errors="surrogateescape").split("\t")
        if len(fields) % 2:
            fields.insert(0, "json")
        self._now_ms = START_MS + 1000 * second
        self._entries.append([f"{self._now_ms}-{len(self._entries)}", fields])

    def results(self, query, **options):
        """The results of a collector that stops once it has read all entries."""
        self._reads = 0
        stop = SimpleNamespace(is_set=lambda: self._reads >= 2)
        return flocktime.stream.redis.results(query, self, "events", name="test", retention=None, stop=stop, **options)

    def panes(self, query):
        return list(self.results(query, aside=log_some()))

    def get_connection_kwargs(self):
        return {"socket_timeout": 5}

    def execute_command(self, *command, **_):
        script = command[1]
        arguments = command[10:]  # The keys and the identity of the collector precede the script's own arguments.
        if script == _scripts.LOAD:
            return [self.stored.get(name) for name in arguments]
        if script == _scripts.CONTAINS:
            return any(entry_id == arguments[0] for entry_id, _ in self._entries)
        if script == _scripts.READ:
            return self._read(*arguments)
        if script == _scripts.SAVE:
            for name, value in zip(arguments[::2], arguments[1::2], strict=True):
                self.stored[name] = value if isinstance(value, bytes) else str(value).encode()
        return 1

    def _read(self, cursor):
        self._reads += 1
        unread = [entry for entry in self._entries if _order(entry[0]) > _order(cursor)]
        text = json.dumps(unread, ensure_ascii=False).encode(errors="surrogateescape")
        return [self._now_ms, len(self._entries), 0, self._entries[-1][0].encode(), 1, text]


def _order(entry_id):
    return [int(part) for part in entry_id.split("-")]


class Kafka:
    """A topic with one partition."""

    def __init__(self):
        self.cluster = Cluster(SimpleNamespace(setattr=setattr))
        #: The group's offset and its metadata, by partition.
        self.stored = self.cluster.commits

    def add(self, second, line):
        """Add a message. A prefix such as ``T1000`` and a space set its timestamp, and an empty line is a tombstone."""
        ms = START_MS + 1000 * second
        if prefix := re.match(rb"T(-1|\d{1,18}) ", line):
            ms = int(prefix[1])
            line = line[prefix.end() :]
        log = self.cluster.logs[0]
        log.append(item(0, len(log), ms, line or None))

    def results(self, query, **options):
        return self.cluster.results(query, seconds=0.5, **options)

    def panes(self, query):
        return [pane for _, panes in self.results(query, aside=log_some()) for pane in panes]


def follow(source, query):
    """Store the results in the table ``results`` of an SQLite file."""
    with fs.Table(DATABASE, "results") as table:
        table.follow(source.results(query))


def sql(statement, *values):
    with closing(sqlite3.connect(DATABASE)) as connection, connection:
        return connection.execute(statement, values).fetchall()


def delete_database():
    for file in DATABASE.parent.iterdir():
        file.unlink()
