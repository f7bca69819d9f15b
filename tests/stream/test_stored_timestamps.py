"""Timestamps as they are stored: their text is a time like the timestamp, and for their bytes there is a conversion."""

# pytest: slow

from __future__ import annotations

import json
from dataclasses import replace
from random import Random

import duckdb
import pyarrow as pa
import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.docs.pages import source
from tests.stream.forms import as_arrow, as_csv

START = 1_772_366_400_000_000
STREAM = fs.Stream(time="at", arrival="received", max_delay=3, max_lead=2)
WINDOWS = [fs.Tumbling(10), fs.Sliding(10, every=5), fs.Session(0.7), fs.Tumbling("day", zone="Europe/Berlin")]
FORMS = {
    "CSV": lambda records: list(as_csv(records)),
    "JSON": lambda records: json.loads(json.dumps(records, default=str)),
    "Arrow": lambda records: as_arrow(converted(records, str)),
    "padded": lambda records: converted(records, " {} ".format),
}


def readings(epochs=(0, 1, 40_000)):
    """Records in arrival order. Some are late or from the future, and each epoch begins at the same time."""
    random = Random(1)
    return [
        {
            "at": Timestamp(arrival + random.randrange(-9_000_000, 3_000_000), random.randrange(4096), epoch=epoch),
            "received": Timestamp(arrival, epoch=epoch),
        }
        for epoch in epochs
        for arrival in range(START, START + 40_000_000, 500_001)
    ]


def converted(records, convert):
    return [{name: convert(time) for name, time in record.items()} for record in records]


def comparable(outcomes):
    """Asides contain their record, whose form differs."""
    return [each if isinstance(each, fs.Pane) else (each.position, each.reason, each.lead) for each in outcomes]


def outcomes(query, records, stamped=False):
    """The outcomes and the report of a run that is saved and restored halfway."""
    run = query.start(stamped=stamped)
    found = run.feed(records[:100])
    run = query.start(stamped=stamped, state=run.save())
    return comparable([*found, *run.feed(records[100:]), *run.finish()]), run.report()


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("window", WINDOWS, ids=str)
@pytest.mark.parametrize("stream", [STREAM, fs.Stream(time="at")], ids=["arrivals", "batch"])
def test_text_has_the_results_of_timestamps(stream, window, form) -> None:
    """Times and arrivals as text give the same panes, asides and report, in all epochs and across a restart."""
    query = stream.window(window).agg(n=fs.count())
    expected, report = outcomes(query, readings())
    assert report.counted > report.bad == 0
    assert outcomes(query, FORMS[form](readings())) == (expected, report)


@pytest.mark.parametrize("unit", [None, "s", "ns"])
def test_text_is_a_time_beside_the_timestamps_of_a_buffer(unit) -> None:
    """A run over an event buffer accepts timestamps with any unit, so it also accepts their text."""
    query = replace(STREAM, arrival=None, unit=unit).window(fs.Tumbling(10)).agg(n=fs.count())
    expected, report = outcomes(query, [(each["received"], each) for each in readings()], stamped=True)
    texts = [(each["received"], {"at": str(each["at"])}) for each in readings()]
    assert report.counted > report.bad == 0
    assert outcomes(query, texts, stamped=True) == (expected, report)


@pytest.mark.parametrize("now", [Timestamp(START + 60_000_000), Timestamp.MAX])
def test_tick_accepts_text(now) -> None:
    """The text closes the same windows as the timestamp, and leaves the same state."""
    runs = [STREAM.window(fs.Tumbling(10)).agg(n=fs.count()).start() for _ in range(2)]
    for run in runs:
        run.feed(readings([0]))
    assert runs[0].tick(str(now)) == runs[1].tick(now) != []
    assert runs[0].save() == runs[1].save()


@pytest.mark.parametrize("time", [Timestamp(START), str(Timestamp(START))], ids=["timestamp", "text"])
def test_a_stream_of_numbers_refuses_both_forms(time) -> None:
    """The first record shows that the unit is a mistake."""
    with pytest.raises(fs.WrongTime, match="leave out the unit"):
        fs.Stream(time="at", unit="s").window(fs.Tumbling(10)).agg(n=fs.count()).start().feed([{"at": time}])


def test_damaged_text_makes_its_record_bad() -> None:
    """The run continues with the next record."""
    text = str(Timestamp(START))
    run = fs.Stream(time="at").window(fs.Tumbling(10)).agg(n=fs.count()).start()
    run.feed([{"at": text[:-1]}, {"at": text}])
    assert (run.report().bad, run.report().counted) == (1, 1)


@pytest.mark.parametrize("unit", [None, "us"])
@pytest.mark.parametrize("kind", [bytes, bytearray, memoryview, pa.scalar])
def test_the_error_for_bytes_names_the_decoder(kind, unit) -> None:
    """Bytes are not read as a timestamp, because any 16 bytes would be valid."""

    def panes(records, **stream):
        return list(fs.Stream(**stream).window(fs.Tumbling(10)).agg(n=fs.count()).run(records, aside=lambda _: None))

    records = converted(readings(), lambda time: kind(time.to_bytes()))
    with pytest.raises(ValueError, match=r"is binary: .* Timestamp\.from_bytes"):
        panes(records, time="at", unit=unit)


@pytest.mark.parametrize("window", [each for each in WINDOWS if not isinstance(each, fs.Session)], ids=str)
def test_the_documented_view_gives_sql_the_results_of_a_run(window) -> None:
    """DuckDB refuses binary and text columns, and converts both in the view, whatever its time zone is."""
    query, records = STREAM.window(window).agg(n=fs.count()), readings([1])
    with duckdb.connect() as database:
        database.execute("""SET TimeZone = 'Asia/Tokyo'; CREATE TABLE stored ("at" BLOB, received VARCHAR)""")
        rows = [(each["at"].to_bytes(), str(each["received"])) for each in records]
        database.executemany("INSERT INTO stored VALUES (?, ?)", rows)
        for column, kind in ("at", "BLOB"), ("received", "VARCHAR"):
            with pytest.raises(duckdb.BinderException, match=kind):
                database.execute(fs.Stream(time=column).window(fs.Tumbling(10)).agg(n=fs.count()).sql("stored"))
        database.execute(source("reference/sql-and-flink.md", "CREATE VIEW records"))
        found = dict(database.execute(query.sql()).fetchall())
    assert found == {pane.start: pane.value["n"] for pane in query.run(records, aside=lambda _: None)} != {}
