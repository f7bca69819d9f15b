"""Stream windows: their kinds, times, keys, late records and SQL."""

from __future__ import annotations

from datetime import UTC, datetime

import duckdb

import flocktime.stream as fs
from flocktime.order import Watermark, in_order
from tests.compatibility.programs import Results, at, attempt, attributes, manual_clock

READINGS = [
    {"pump": "a", "at": 10, "received": 12, "bar": 2, "code": "B2"},
    {"pump": "b", "at": 3610, "received": 13, "bar": 9, "code": "C3"},  # Its clock is an hour ahead.
    {"pump": "a", "at": 50, "received": 64, "bar": 3, "code": "A17"},
    {"pump": "a", "at": 100, "received": 101, "bar": 4, "code": "D4"},
    {"pump": "a", "at": 55, "received": 200, "bar": 5, "code": "E5"},  # It is late.
]
STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)


def _panes(windowed: object, records: list[dict[str, object]]) -> object:
    panes = windowed.agg(n=fs.count()).run(records, aside=lambda _: None)
    return [(pane.key, pane.start, pane.end, pane.value, pane.kind, len(pane.replaces)) for pane in panes]


def kinds() -> Results:
    yield "tumbling", _panes(STREAM.window(fs.Tumbling(60), by="pump"), READINGS)
    yield "offset", _panes(STREAM.window(fs.Tumbling(60, offset=15), by="pump"), READINGS)
    yield "sliding", _panes(STREAM.window(fs.Sliding(60, every=30), by="pump"), READINGS)
    yield "session", _panes(STREAM.window(fs.Session(45), by="pump"), READINGS)
    yield "corrections", _panes(STREAM.window(fs.Tumbling(60), by="pump", lateness=3600), READINGS)
    yield "early results", _panes(STREAM.window(fs.Tumbling(60), early=fs.Count(1)), READINGS)
    yield "no records", _panes(STREAM.window(fs.Tumbling(60)), [])
    yield "no size", attempt(fs.Tumbling, 0)


def days() -> Results:
    day = fs.Stream(time="at").window(fs.Tumbling("day", zone="Europe/Berlin"))
    yield "23 hours", _panes(day, [{"at": "2026-03-29T12:00:00Z"}])


def times() -> Results:
    moments = {
        "datetime": datetime(2026, 3, 1, 12, 0, 5, tzinfo=UTC),
        "timestamp": at(5),
        "ISO": "2026-03-01T13:00:05+01:00",
    }
    for label, moment in (moments | {"no zone": datetime(2026, 3, 1), "no unit": 5}).items():
        yield label, attempt(_panes, fs.Stream(time="at").window(fs.Tumbling(60)), [{"at": moment}])
    for unit, number in (("s", 61.5), ("s", -1), ("ms", 61_000), ("us", 61_000_000)):
        yield f"{number} {unit}", _panes(fs.Stream(time="at", unit=unit).window(fs.Tumbling(60)), [{"at": number}])


def keys() -> Results:
    for key in (None, "", 7, "7", ("a", 1), b"a", float("nan")):
        windowed = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), by="key")
        yield f"key {key!r}", attempt(_panes, windowed, [{"at": 1, "key": key}])


def run_by_hand() -> Results:
    run = STREAM.window(fs.Tumbling(60), by="pump").agg(n=fs.count()).start()
    [future] = run.feed(READINGS[:3])
    yield "too far ahead", attributes(future, "record position reason lead error")
    [pane] = run.tick(95)
    yield "closed by a tick", attributes(pane, "key start end epoch value kind index replaces")
    [late] = run.feed(READINGS[4:])
    yield "late", attributes(late, "position reason windows")
    yield "nothing is due", [run.feed([]), run.tick(201)]
    yield "finish", run.finish()
    yield "report", attributes(run.report(), "records counted late future bad lead lead_key open")


def sql() -> Results:
    database = duckdb.connect(config={"threads": 1})
    database.execute('CREATE TABLE records (pump text, "at" int, received int, bar double, code text)')
    database.executemany("INSERT INTO records VALUES (?, ?, ?, ?, ?)", [list(each.values()) for each in READINGS])

    def rows(window: object, **folds: object) -> object:
        return sorted(database.sql(STREAM.window(window, by="pump").agg(**folds).sql()).fetchall())

    yield "numbers", rows(fs.Tumbling(60), n=fs.count(), sum=fs.sum("bar"), mean=fs.mean("bar"), max=fs.max("bar"))
    yield "sliding", rows(fs.Sliding(60, every=30), n=fs.count())
    try:
        yield "min and max of text", rows(fs.Tumbling(60), min=fs.min("code"), max=fs.max("code"))
    except duckdb.Error:
        yield "min and max of text", "the database refuses the statement"
    yield "a function as column", attempt(rows, fs.Tumbling(60), n=fs.sum(len))


def times_of_other_programs() -> Results:
    minute = fs.Stream(time="at").window(fs.Tumbling(60))
    yield "named zone", _panes(minute, [{"at": "2026-01-02 03:04:05 UTC"}])
    yield "nginx", _panes(minute, [{"at": "02/Jan/2026:03:04:05 +0100"}])


def saved_at_a_pane() -> Results:
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(n=fs.count())
    run = query.start()
    for _ in run.panes([{"at": 10}, {"at": 70}]):
        break
    for repeat in (True, False):
        restored = query.start(state=run.save(repeat=repeat))
        yield f"repeat={repeat}", [(pane.start, pane.value) for pane in restored.finish()]
    yield "no bool", attempt(run.save, repeat="yes")


def merged_feeds() -> Results:
    orders = [(at(-200), {"step": "ordered"}), Watermark(at(-100)), (at(-10), {"step": "returned"})]
    stock = [(at(-190, node=3), {"step": "shipped"})]
    query = fs.Stream().window(fs.Session(60)).agg(steps=fs.collect("step"))
    panes = query.run(in_order(orders, stock, clock=manual_clock(), max_wait=600))
    yield "sessions", [attributes(pane, "start end value kind") for pane in panes]
