"""Two mistakes of operators: ``follow`` on a table that has rows but no progress, and a loop under the name of ``follow``."""

import asyncio
import re
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, nullcontext

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import RecordsDeleted, results, results_async
from tests.redis_streams.collecting import CHECKPOINT, fill
from tests.redis_streams.following import FUTURE, MINUTES, follow_fixture, only_sqlite, source_fixture  # noqa: F401
from tests.waiting import until

pytestmark = pytest.mark.processes

NO_PROGRESS = "the table has rows, but no progress"
FOLLOWED = "a table follows this name"
GUIDE = "docs/guide/changing-a-query.md"


def add(client, *minutes, count=4):
    for minute in minutes:
        at = FUTURE + 60_000 * minute
        fill(client, count, start=at, step=1, key=minute, ms=at, s=at // 1000)


def counting(step, window=None, **stream):
    """Each event adds ``step`` to ``n``. The query with the step 1 emits more panes, so its rows have greater revisions."""
    early = fs.Count(1) if step == 1 else None
    return fs.Stream(**stream).window(window or fs.Tumbling(60), by="key", early=early).agg(n=fs.sum(lambda _: step))


def delete_progress(database):
    database.sql("DELETE FROM flocktime_checkpoints")
    database.sql("DELETE FROM flocktime_progress")


def totals(database):
    return [value["n"] for _, value in database.rows()]


def demoted(database):
    return database.sql("SELECT key FROM results WHERE revision < 0")


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"window": fs.Session(10)},
        {"time": "ms", "unit": "ms", "max_delay": 5, "max_lead": 1},
        {"time": "s", "unit": "s", "max_delay": 5, "max_lead": 1},
    ],
    ids=["dates", "sessions", "milliseconds", "seconds"],
)
@pytest.mark.parametrize("lost", ["progress", "checkpoint too", "oldest entries too"])
def test_old_rows_do_not_hide_new_results(client, database, follow, caplog, options, lost):
    """The rows of windows that may lack trimmed entries keep their values and their revisions."""
    add(client, 0, 1, 2, 3)
    follow(query=counting(1, **options))
    delete_progress(database)
    if lost != "progress":
        client.delete(CHECKPOINT)
    if lost == "oldest entries too":
        client.xtrim("events", 12, approximate=False)
    add(client, 5)
    follow(query=counting(10, **options))
    follow(query=counting(10, **options))
    assert totals(database) == ([4, 4, 40, 40] if lost == "oldest entries too" else [40, 40, 40, 40])
    assert (demoted(database), caplog.text.count(NO_PROGRESS)) == ([], 1)


def test_a_merged_session_replaces_the_rows_of_its_parts(client, database, follow):
    """The new query has a longer gap."""
    for minute in 0, 1, 2, 9:
        fill(client, 1, start=FUTURE + 60_000 * minute, key="a")
    follow(query=counting(1, fs.Session(10)))
    delete_progress(database)
    client.delete(CHECKPOINT)
    follow(query=counting(10, fs.Session(100)))
    assert totals(database) == [30, 1]


def test_a_session_that_now_starts_earlier_replaces_its_old_row(client, database, follow):
    """The old query has left out the session's first event."""
    fill(client, 1, start=FUTURE, key="a", is_first=True)
    fill(client, 2, start=FUTURE + 5000, key="a", is_first=False)
    fill(client, 1, start=FUTURE + 600_000, key="b", is_first=False)
    later = fs.Stream().filter(lambda event: not event["is_first"])
    follow(query=later.window(fs.Session(10), by="key").agg(n=fs.count()))
    delete_progress(database)
    client.delete(CHECKPOINT)
    follow(query=fs.Stream().window(fs.Session(10), by="key").agg(n=fs.count()))
    assert totals(database) == [3]


@only_sqlite
def test_an_open_window_gets_the_revision_of_its_new_pane(client, database, follow):
    """The old row's greater revision is replaced too, so it cannot hide the window's later panes."""
    add(client, 0)
    follow(query=counting(1))
    delete_progress(database)
    client.delete(CHECKPOINT)
    follow(query=fs.Stream().window(fs.Tumbling(60), by="key", early=fs.Count(4)).agg(n=fs.sum(lambda _: 1)))
    assert database.sql("SELECT revision FROM results") == [(0,)]


@only_sqlite
def test_a_delayed_first_event_gets_its_new_result(client, database, follow):
    """Its window ends before the oldest entry arrives."""
    options = {"time": "ms", "unit": "ms", "max_delay": 30}
    fill(client, 4, start=FUTURE + 1000, key=0, ms=FUTURE - 1000)
    add(client, 5, count=1)
    follow(query=counting(1, **options))
    delete_progress(database)
    follow(query=counting(10, **options))
    assert totals(database)[0] == 40


@only_sqlite
def test_an_empty_stream_changes_no_row_until_it_gets_an_entry(client, database, follow):
    """The collector restarts in between. Only the window that was still open gets a new result."""
    add(client, 0, 1)
    follow(query=counting(1))
    delete_progress(database)
    client.flushall()
    follow(query=counting(10))
    assert demoted(database) == []
    add(client, 1, 2, count=1)
    follow(query=counting(10))
    assert (totals(database), demoted(database)) == ([4, 10], [])


@only_sqlite
@pytest.mark.parametrize("start", ["first", "after write", "restored", "recomputed", "without checkpoints", "emptied"])
def test_other_starts_are_not_taken_for_the_mistake(client, database, source, follow, caplog, start):
    """An ordinary start demotes no row, and logs no warning about missing progress."""
    add(client, 0, 1)
    if start == "after write":
        panes = source()
        with fs.Table(database.url, "results", run=panes) as table:
            for pane in panes:
                table.write(pane)
    elif start != "first":
        follow()
    if start == "restored":
        backup = database.back_up()
        follow(2)
        database.restore(backup)
    elif start == "recomputed":
        database.sql("DELETE FROM results")
        delete_progress(database)
    elif start == "without checkpoints":
        database.sql("DELETE FROM flocktime_checkpoints")
        client.delete(CHECKPOINT)
    elif start == "emptied":
        client.flushall()
    follow(3)
    assert (totals(database)[0], demoted(database)) == (4, [])
    assert NO_PROGRESS not in caplog.text
    assert FOLLOWED not in caplog.text


@only_sqlite
def test_a_loop_is_refused_before_it_takes_a_result_from_the_table(client, database, source, follow):
    """After the error's command, a loop continues the open window, and the team can still return to ``follow``."""
    follow(0, 1)
    add(client, 2)
    with pytest.raises(ValueError, match=FOLLOWED) as raised:
        next(source())
    follow()
    assert database.keys() == ["0", "1"]
    client.execute_command(*shlex.split(re.search("redis-cli (.*)", str(raised.value))[1]))
    add(client, 3)
    assert [(pane.key, pane.value) for pane in source()] == [(2, {"n": 4})]
    follow(4)
    assert database.keys() == ["0", "1", "3"]


@only_sqlite
def test_a_loop_is_refused_before_it_stands_by(client, database, collect):
    """It would otherwise take the table's results at the next deployment."""
    add(client, 0, 1)
    stop = threading.Event()
    panes = results(MINUTES, client, "events", name="test", retention=None, stop=stop)
    with fs.Table(database.url, "results") as table, ThreadPoolExecutor() as pool:
        following = pool.submit(table.follow, panes)
        try:
            until(lambda: client.hget(CHECKPOINT, "followed"))
            with pytest.raises(ValueError, match=FOLLOWED):
                collect(MINUTES).join()
        finally:
            stop.set()
        following.result()


@only_sqlite
@pytest.mark.parametrize("has_table", [False, True])
@pytest.mark.parametrize("is_async", [False, True])
def test_only_a_loop_without_a_table_is_refused(server, database, source, follow, has_table, is_async):
    """A loop that writes to a table with its source as ``run`` is an ordinary program."""

    def note(panes):
        if has_table:
            fs.Table(database.url, "results", run=panes).close()
        return panes

    async def fetch_one():
        async with redis.asyncio.Redis.from_url(server.url, socket_timeout=5) as client:
            panes = note(results_async(MINUTES, client, "events", name="test", retention=None))
            async with aclosing(panes):
                await anext(panes)

    follow(0, 1)
    add(server.client, 2)
    with nullcontext() if has_table else pytest.raises(ValueError, match=FOLLOWED):
        if is_async:
            asyncio.run(fetch_one())
        else:
            assert list(note(source()))


@only_sqlite
def test_the_errors_after_a_change_point_to_the_guide(client, database, follow):
    """They are raised for another name, for a recomputed table, and for a name that returns after its entries were trimmed."""
    follow(0, 1)
    with pytest.raises(ValueError, match=GUIDE):
        follow(name="other")
    add(client, 2, 3)
    client.xtrim("events", 1, approximate=False)
    with pytest.raises(RecordsDeleted, match=f"before they were read.*{GUIDE}"):
        follow()
    database.sql("DELETE FROM results")
    delete_progress(database)
    with pytest.raises(RecordsDeleted, match=f"lacks the results.*{GUIDE}"):
        follow()
