"""After Redis has lost writes, a collector's replay differs from its first pass."""

import json
import sqlite3
from contextlib import closing

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.redis_streams.collecting import PAST, wait_for_checkpoint
from tests.redis_streams.server import connect


def add(client, *seconds):
    """Add late events with the same arrival, so that one pane includes them all."""
    arrival_ms = 1000 * client.time()[0]
    with client.pipeline() as transaction:
        for second in seconds:
            fields = {"flocktime": str(Timestamp(1000 * (PAST + 1000 * second))), "json": "{}"}
            transaction.xadd("events", fields, id=f"{arrival_ms}-*")
        return transaction.execute()[-1]


@pytest.mark.parametrize("window", [fs.Session(5), fs.Tumbling(60)], ids=["merged sessions", "fewer panes"])
def test_a_replay_replaces_the_rows_of_the_first_pass(server, client, collect, tmp_path, window):
    """The lost events return at once, and together with another event. A further correction is stored too."""
    stream = fs.Stream(time="flocktime", max_delay=0)
    query = stream.window(window, lateness=86_400, late=fs.Every(0.05)).agg(n=fs.count())
    path = tmp_path / "results.db"

    def counts():
        return [json.loads(value)["n"] for (value,) in db.execute("SELECT value FROM counts ORDER BY window_start")]

    with fs.Table(path, "counts", run="test") as table, closing(sqlite3.connect(path)) as db:
        collector = collect(query, client=connect(server.url), sink=table.write)
        wait_for_checkpoint(client, add(client, 100))
        collector.reach(1)
        client.save()
        for total, second in enumerate([0, 8, 9], 2):
            add(client, second)
            collector.reach(total)
        server.kill()
        server.start()
        add(client, 4, 0, 8, 9)
        collector.until(lambda: counts() == [4, 1])
        add(client, 5)
        collector.until(lambda: counts() == [5, 1]).stop()
