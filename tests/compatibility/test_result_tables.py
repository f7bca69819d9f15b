"""The current version continues the tables that are recorded in ``result_tables/``, and writes the same rows."""

# pytest: slow

from datetime import timedelta
from decimal import Decimal
from uuid import UUID

import pytest
import redis

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream import kafka
from flocktime.stream import redis as on_redis
from tests.compatibility.releases import HERE
from tests.tables.storage import START, database, pane  # noqa: F401  # a fixture

QUERY = fs.Stream(max_delay=1).window(fs.Tumbling(60)).agg(n=fs.count())
KEYS = [7, "7", 0.5, None, True, ("a", 1), b"\xff", "é\0\ud83c", "x" * 98, "x" * 99, START, START.date(), UUID(int=7)]
VALUE = {
    "at": START,
    "ts": Timestamp(5),
    "price": Decimal("1.10"),
    "nan": float("nan"),
    "took": timedelta(1),
    "of": {2, 1},
}
TABLES = "on_redis", "on_kafka", "own", "batch"


def write(url):
    """Write a table for each kind of run. The sources are never read, so they do not connect."""
    source = on_redis.results(
        QUERY, redis.Redis(unix_socket_path="unused", socket_timeout=5), "events", name="paths", retention=None
    )
    fs.Table(url, "on_redis", run=source).write([pane(key, n=1) for key in KEYS])
    source = kafka.results(QUERY, {"group.id": "paths", "bootstrap.servers": ""}, "events")
    idle_correction = pane("a", n=2)._replace(kind="early", index=40, epoch=1, replaces=(pane("a"),))
    fs.Table(url, "on_kafka", run=source).write((3, [idle_correction]))
    fs.Table(url, "own", run="first").write(pane("a", **VALUE)._replace(kind="late", index=2))
    fs.Table(url, "batch").replace([pane("a", n=1)._replace(start=0.5, end=60)])


@pytest.mark.parametrize("version", sorted(path.name for path in HERE.glob("result_tables/*")))
def test_both_directions(database, version):  # noqa: F811
    """A repeat finds each recorded row, and a new table has the recorded columns and rows."""

    def contents():
        tables = {name: database.connection.execute(f"SELECT * FROM {name} ORDER BY key_id") for name in TABLES}
        return {name: ([column[:2] for column in rows.description], rows.fetchall()) for name, rows in tables.items()}

    for statement in (HERE / "result_tables" / version / f"{database.kind}.sql").read_text("utf-8").split(";\n"):
        database.sql(statement)
    recorded = contents()
    write(database.url)
    assert contents() == recorded
    for name in TABLES:
        database.sql(f"DROP TABLE {name}")
    write(database.url)
    assert contents() == recorded
