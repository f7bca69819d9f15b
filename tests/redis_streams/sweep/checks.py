"""What must be true whichever request fails."""

import json
import re
import traceback
from functools import cache
from typing import NamedTuple

import psycopg
import redis

import flocktime.stream as fs
from tests.redis_streams.sweep.events import BASE, GAP_S, MAX_DELAY_S, REJECTED, STEPS, STREAM

#: An operator who follows such advice loses results.
_HARMFUL_ADVICE = re.compile("redis-cli|discard|skip|new table|another name")


class Row(NamedTuple):
    key: str
    start: int
    end: int
    events: int


def check_stream(client, events):
    """Each pushed event is in the stream once, in the order of the pushes."""
    stored = [json.loads(fields[b"json"]) for _, fields in client.xrange(STREAM)]
    assert stored == events, f"the stream contains {stored}"


def check_rows(database):
    """The table equals a batch over all events."""
    rows = _rows(database)
    expected = _batch(STEPS[-1].arrival)
    assert rows == expected, f"the table contains {rows} instead of {expected}"
    assert rows == _rows(database, "kind <> 'early'"), "an early row was never completed"


def check_counts(database):
    """The columns ``records``, ``late`` and ``bad`` count each entry once."""
    records = sum(len(REJECTED) + len(step.records) for step in STEPS)
    expected = records, len(STEPS), 2 * len(STEPS)
    counts = database.counts()
    assert counts == [expected], f"records, late and bad are {counts} instead of {expected}"


def check_asides(database):
    """Each rejected entry has exactly one row, also if it was trimmed since."""
    found = database.sql("SELECT reason, count(*), count(DISTINCT position) FROM flocktime_asides GROUP BY reason")
    expected = {(reason, len(STEPS), len(STEPS)) for reason in REJECTED}
    assert set(found) == expected, f"the asides and their entries are {found} instead of {expected}"


def check_progress(database):
    """Each window that ends by ``complete_until`` has a row, which counts the events that had arrived by then."""
    [(seconds,)] = database.sql("SELECT extract(epoch FROM complete_until) FROM flocktime_progress")
    if seconds is None or seconds <= BASE:
        return
    complete_until = seconds - BASE
    stored = {(row.key, row.start): row.events for row in _rows(database, "kind <> 'early'")}
    for row in _batch(complete_until + MAX_DELAY_S):
        if row.end <= complete_until:
            events = stored.get((row.key, row.start), 0)
            assert events >= row.events, f"complete_until is {complete_until}, but the table lacks {row}"


def check_ending(error):
    """A collector may end with a driver's error, because a restart repairs that. The error must not advise anything else."""
    text = "".join(traceback.format_exception_only(error))
    assert isinstance(error, redis.RedisError | psycopg.Error), f"the collector ended with {text}"
    assert not _HARMFUL_ADVICE.search(text), f"the collector ended with harmful advice: {text}"


def check_log(messages):
    """The database has lost no transaction of a running collector, so no collector may report that."""
    for message in messages:
        assert "latest transaction" not in message, f"a false report of lost writes: {message}"


def _rows(database, condition="TRUE"):
    columns = f"key, window_start::bigint - {BASE}, window_end::bigint - {BASE}, (value ->> 'n')::int"
    return sorted(Row(*cells) for cells in database.sql(f"SELECT {columns} FROM results WHERE {condition}"))


@cache
def _batch(until):
    """The rows of a batch query over the events that have arrived by this time."""
    records = [record for step in STEPS if step.arrival <= until for record in step.records]
    query = fs.Stream(time="at", unit="s").window(fs.Session(GAP_S), by="key").agg(n=fs.count())
    return sorted(Row(pane.key, pane.start - BASE, pane.end - BASE, pane.value["n"]) for pane in query.run(records))
