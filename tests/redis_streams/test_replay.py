"""After Redis has lost writes, a collector's replay differs from its first pass."""

import json
import sqlite3
from contextlib import closing

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.redis._collecting.replay import Replay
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


def late_run(window, *seconds):
    """A run of late events, and its panes."""
    query = fs.Stream(time="at", arrival="got", unit="s", max_delay=0).window(window, lateness=999).agg(n=fs.count())
    run = query.start()
    return run, run.feed({"at": second, "got": 100} for second in seconds)


@pytest.mark.parametrize("window", [fs.Session(5), fs.Tumbling(60)])
def test_an_equal_replay_ends_with_the_same_index(window):
    """A greater index would hide the corrections that follow a restart."""
    (abandoned, panes), (restored, _) = late_run(window, 1, 4, 2, 3), late_run(window)
    replay = Replay()
    replay.begin(abandoned._engine.windows, restored._engine.windows)
    assert max(replay.link(pane).index for pane in panes) == panes[-1].index


def test_the_progress_of_a_standby_is_no_loss():
    """The standby has already replaced the pane of the displaced collector."""
    (abandoned, _), (restored, _) = late_run(fs.Session(5), 1), late_run(fs.Session(5), 1, 2)
    replay = Replay()
    replay.begin(abandoned._engine.windows, restored._engine.windows)
    [pane] = restored.feed([{"at": 3, "got": 100}])
    assert replay.link(pane) == pane


@pytest.mark.parametrize("early", [None, fs.Count(1)])
def test_a_table_follows_a_replay_and_a_later_restart(tmp_path, early):
    """The replay needs fewer panes than the first pass, and a successor knows only the replay's indexes."""
    stream = fs.Stream(time="at", arrival="got", unit="s", max_delay=0)
    query = stream.window(fs.Tumbling(60), lateness=999, early=early, late=fs.Every(1)).agg(n=fs.count())
    first, second, replay = query.start(), query.start(), Replay()

    def panes(run, *arrivals):
        return run.feed({"at": 1, "got": got} for got in arrivals) + run.tick(arrivals[-1] + 5)

    with fs.Table(tmp_path / "db", "counts", run="test") as table, closing(sqlite3.connect(tmp_path / "db")) as db:
        table.write(panes(first, 1, 70, 80, 90, 100))
        replay.begin(first._engine.windows, second._engine.windows)
        table.write([replay.link(pane) for pane in panes(second, 1, 110, 110, 110, 110)])
        table.write(panes(query.start(state=second.save()), 120))
        assert db.execute("SELECT value, kind FROM counts").fetchall() == [('{"n": 6}', "late")]
