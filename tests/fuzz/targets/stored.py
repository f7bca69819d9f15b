"""The data from which a collector resumes: Redis's checkpoint, Kafka's commit metadata, and a table's progress and checkpoint.

The first byte selects the stored field and the query. The other bytes replace the field's value.

- The restarted collector continues, or raises an error that explains what to do.
- If the error reports damage, nothing that was stored has changed.
"""

import re
from functools import cache
from itertools import product
from typing import NamedTuple

import flocktime.stream as fs
import flocktime.stream.kafka
import flocktime.stream.redis
from tests.fuzz.targets._queries import event
from tests.fuzz.targets._sources import DATABASE, Kafka, Redis, delete_database, follow, sql

PARSERS = [
    "stream/_saving/damage.py",
    "stream/_table/progress.py",
    "stream/kafka/_client/commits.py",
    "stream/redis/_collecting/checkpoints.py",
]
MAX_LENGTH = 6000
IS_JSON = True

QUERIES = [
    fs.Stream(time="ms", unit="ms", max_delay=2).window(fs.Tumbling(10), by="key").agg(n=fs.count()),
    fs.Stream(time="iso", max_delay=2).window(fs.Sliding(10, every=5), lateness=5).agg(n=fs.count()),
    fs.Stream(time="iso", max_delay=2).window(fs.Session(5), by="key").agg(n=fs.count()),
]
RECORDS_DELETED = flocktime.stream.redis.RecordsDeleted, flocktime.stream.kafka.RecordsDeleted
#: The messages for data that is valid, but belongs to another version, another query or a table.
INCOMPATIBLE = re.compile("a table follows|a newer version|has format version|sessions cannot continue")


class HashField(NamedTuple):
    name: str
    with_table: bool
    source = Redis

    def read(self, source):
        return source.stored[self.name]

    def write(self, source, value):
        source.stored[self.name] = value


class Metadata(NamedTuple):
    with_table: bool
    source = Kafka

    def read(self, source):
        return source.stored[0][1].encode()

    def write(self, source, value):
        offset, _ = source.stored[0]
        source.stored[0] = offset, value.decode(errors="replace")


class Column(NamedTuple):
    table: str
    name: str
    source: type
    with_table = True

    def read(self, _source):
        [(value,)] = sql(f"SELECT CAST({self.name} AS blob) FROM {self.table}")
        return value

    def write(self, _source, value):
        cell = value if self.name == "state" else value.decode(errors="replace")
        sql(f"UPDATE {self.table} SET {self.name} = ?", cell)


HASH_FIELDS = ["version", "cursor", "position", "clock", "partial_until", "followed", "state"]
FIELDS = [
    *(HashField(name, with_table) for name, with_table in product(HASH_FIELDS, [False, True])),
    Metadata(with_table=False),
    Metadata(with_table=True),
    Column("flocktime_progress", "details", Redis),
    Column("flocktime_progress", "details", Kafka),
    Column("flocktime_checkpoints", "position", Redis),
    Column("flocktime_checkpoints", "position", Kafka),
    Column("flocktime_checkpoints", "state", Redis),
]
CHOICES = list(product(FIELDS, QUERIES))


def seeds():
    for choice, (field, query) in enumerate(CHOICES):
        yield bytes([choice]) + field.read(after_first_run(field, query))


def check(data):
    if not data:
        return
    field, query = CHOICES[data[0] % len(CHOICES)]
    source = after_first_run(field, query)
    field.write(source, data[1:])
    source.add(60, event(60))
    before = everything_stored(field, source)
    try:
        collect(source, query, field.with_table)
    except RECORDS_DELETED:
        pass
    except ValueError as error:
        if INCOMPATIBLE.search(str(error)):
            return
        if not isinstance(error, fs.InvalidState):
            raise
        assert re.search("is damaged.* run: ", str(error))
        assert everything_stored(field, source) == before


def after_first_run(field, query):
    """Return a source on which a collector has run and stopped."""
    stored, database = first_run(field.source, field.with_table, QUERIES.index(query))
    delete_database()
    DATABASE.write_bytes(database)
    source = with_events(field.source)
    source.stored.update(stored)
    return source


@cache
def first_run(kind, with_table, query_number):
    """Return what a collector stores in its source, and the bytes of its database."""
    delete_database()
    source = with_events(kind)
    collect(source, QUERIES[query_number], with_table)
    return source.stored, DATABASE.read_bytes() if with_table else b""


def with_events(kind):
    source = kind()
    for second in range(0, 30, 6):
        source.add(second, event(second))
    return source


def collect(source, query, with_table):
    if with_table:
        follow(source, query)
    else:
        source.panes(query)


def everything_stored(field, source):
    found = [dict(source.stored)]
    if field.with_table:
        found += [sql(f"SELECT * FROM {name}") for name in ("results", "flocktime_progress", "flocktime_checkpoints")]
    return found
