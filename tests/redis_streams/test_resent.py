"""After Redis has lost writes, a resent event is counted once, or kept as an aside."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing

import pytest

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer
from tests.redis_streams.collecting import PATIENCE_S, backup, restore
from tests.redis_streams.following import FUTURE, source_fixture  # noqa: F401  # a fixture

MARK = {"flocktime-resent": "1"}
BY_ARRIVAL = fs.Stream().filter(lambda event: "order" in event).window(fs.Tumbling(60)).agg(orders=fs.collect("order"))


def by_event_time(lateness):
    stream = fs.Stream(time="flocktime", max_delay=1)
    return stream.window(fs.Tumbling(60), lateness=lateness).agg(orders=fs.collect("order"))


def add(client, event, minute, *, resent_in=None):
    """Add an event of this minute. ``resent_in`` is the minute in which a writer sends it again."""
    fields = {"flocktime": str(Timestamp(1000 * (FUTURE + 60_000 * minute))), "json": json.dumps(event)}
    if resent_in is not None:
        fields |= MARK
        minute = resent_in
    return client.xadd("events", fields, id=f"{FUTURE + 60_000 * minute}-*").decode()


@pytest.fixture
def follow(source, tmp_path):
    """Follows the stream to its end, and returns the counted orders, and the reason and the record of each aside."""

    def run(query):
        file = tmp_path / "results.db"
        with fs.Table(file, "results") as table:
            table.follow(source(query))
        with closing(sqlite3.connect(file)) as db:
            rows = db.execute("SELECT value FROM results ORDER BY window_start").fetchall()
            asides = db.execute("SELECT reason, record FROM flocktime_asides ORDER BY position").fetchall()
        counted = [order for (value,) in rows for order in json.loads(value)["orders"]]
        return counted, [(reason, json.loads(record).get("order")) for reason, record in asides]

    return run


def test_a_writer_marks_only_resent_entries(client):
    """The first two fields of an entry stay as they were, so that other readers still understand it."""
    writer = Writer(client, "events", clock=Clock())

    def push():
        writer.push({})
        writer.flush(PATIENCE_S)

    push()
    before = backup(client)
    push()
    originals = [list(fields.items()) for _, fields in client.xrange("events")]
    restore(client, before)
    push()
    first, resent, last = [list(fields.items()) for _, fields in client.xrange("events")]
    assert (first, resent) == (originals[0], [*originals[1], (b"flocktime-resent", b"1")])
    assert [name for name, _ in last] == [b"flocktime", b"json"]


@pytest.mark.parametrize(
    ("query", "counted", "kept"),
    [
        (BY_ARRIVAL, [1, 2, 4], [("resent", 2), ("resent", 3)]),
        (by_event_time(lateness=0), [1, 2, 4], [("resent", 2), ("resent", 3)]),
        (by_event_time(lateness=600), [1, 2, 3, 4], []),
    ],
    ids=["by arrival", "late", "within lateness"],
)
def test_no_row_counts_a_resent_event_again(client, follow, query, counted, kept):
    """A row includes order 2 when Redis loses it. Order 3 was in an open window, so it must be counted or kept."""
    add(client, {"order": 1}, 0)
    follow(query)
    before = backup(client)
    add(client, {"order": 2}, 1)
    add(client, {"order": 3}, 3)
    assert follow(query) == ([1, 2], [])
    restore(client, before)
    add(client, {"order": 2}, 1, resent_in=5)
    add(client, {"order": 3}, 3, resent_in=5)
    add(client, {"order": 4}, 5)
    add(client, {"order": 5}, 7)
    assert follow(query) == (counted, kept)
    assert follow(query) == (counted, kept)


@pytest.mark.parametrize(
    ("query", "expected"), [(BY_ARRIVAL, ([1, 2], [])), (by_event_time(lateness=0), ([1], [("late", 2)]))]
)
def test_a_table_that_never_saw_the_original_treats_a_resent_event_as_new(client, follow, query, expected):
    """That is the case for a new query, and if the collector had not reached the lost entries."""
    add(client, {"order": 1}, 0)
    follow(query)
    add(client, {"order": 2}, 1, resent_in=5)
    add(client, {"order": 3}, 7)
    assert follow(query) == expected


def test_a_resent_bad_event_is_kept_once(client, follow):
    """Neither its new id nor its mark changes its identity."""
    query = by_event_time(lateness=600)
    add(client, {"order": 1}, 0)
    follow(query)
    before = backup(client)
    add(client, {}, 0)
    assert follow(query) == ([], [("bad", None)])
    restore(client, before)
    add(client, {}, 0, resent_in=2)
    assert follow(query) == ([1], [("bad", None)])


def test_a_loop_without_time_logs_a_resent_event_and_continues(client, source, caplog):
    """The query has no time. The event is not counted, and an event that the filter omits is no aside."""
    add(client, {"order": 1}, 0)
    add(client, {"cache": "hit"}, 0, resent_in=1)
    add(client, {"order": 2}, 0, resent_in=1)
    add(client, {"order": 3}, 3)
    assert [pane.value["orders"] for pane in source(BY_ARRIVAL)] == [[1]]
    assert "resent record (1 so far): a writer has sent the event again after Redis lost it" in caplog.text
    client.delete(*client.keys("flocktime:checkpoint:*"))
    asides = []
    assert [pane.value["orders"] for pane in source(BY_ARRIVAL, aside=asides.append)] == [[1]]
    assert [(aside.reason, aside.record["order"]) for aside in asides] == [("resent", 2)]


def test_a_loop_with_an_event_time_does_not_stop(client, source, caplog):
    """A resent event beyond the lateness is logged, like any late event."""
    add(client, {"order": 1}, 0)
    add(client, {"order": 2}, 0, resent_in=5)
    assert [pane.value["orders"] for pane in source(by_event_time(lateness=0))] == [[1]]
    assert "resent record (1 so far)" in caplog.text


def test_a_function_receives_a_resent_event_beyond_the_lateness_as_late(client, source):
    """The recipe for joins stores only the asides with that reason."""
    add(client, {"order": 2}, 0, resent_in=5)
    asides = []
    list(source(by_event_time(lateness=0), aside=asides.append))
    assert [(aside.reason, aside.record["order"]) for aside in asides] == [("late", 2)]


@pytest.mark.parametrize("decode", [None, lambda fields: {**fields, **json.loads(fields["json"])}])
def test_a_record_lacks_the_mark(client, source, decode):
    """The query and ``decode`` receive the same fields as for the original entry."""
    add(client, {"order": 1}, 0)
    add(client, {"order": 1}, 0, resent_in=0)
    records = []
    list(source(by_event_time(lateness=0), decode=decode, where=records.append))
    original, resent = records
    assert resent == original
