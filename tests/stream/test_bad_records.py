"""Without ``aside``, a run does not drop a record and report success, and a live reader keeps running."""

# pytest: slow

import asyncio
import csv
import io
import sqlite3
from contextlib import closing
from itertools import islice

import pandas as pd
import polars as pl
import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import in_order, in_order_async
from tests.stream.results import awaited

BATCH = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(cents=fs.sum("cents"))
SORTED = fs.Stream(time="at", arrival="at", unit="s").window(fs.Tumbling(60)).agg(cents=fs.sum("cents"))
LIVE = fs.Stream().window(fs.Session(3600)).agg(cents=fs.sum("cents"))
SALES = [{"at": 1, "cents": 1}, {"at": 2, "amount": 2}, {"at": 3, "cents": "four"}, {"at": 60, "cents": 8}]
ERROR = r"position 1, KeyError: 'cents'\): check the field names .* has 'at', 'amount'.* pass aside="
BOTH_LOOPS = pytest.mark.parametrize("is_async", [False, True], ids=["run", "run_async"])


def read(query, records, totals, is_async=False, is_merged=False):
    """Append each pane's total to ``totals``, which the caller can still examine after an exception."""

    async def read_async():
        source = records if isinstance(records, EventBuffer) else awaited(records)
        if is_merged:
            source = in_order_async(source)
        async for pane in query.run_async(source):
            totals.append(pane.value["cents"])

    if is_async:
        asyncio.run(read_async())
    else:
        totals.extend(pane.value["cents"] for pane in query.run(in_order(records) if is_merged else records))
    return totals


@BOTH_LOOPS
def test_a_batch_raises_at_once(is_async):
    """The error names the position, the cause and the remedy, and no further record is read."""
    records, totals = iter(SALES), []
    with pytest.raises(ValueError, match=ERROR) as raised:
        read(BATCH, records, totals, is_async)
    assert isinstance(raised.value.__cause__, KeyError)
    assert (totals, list(records)) == ([], SALES[2:])


@BOTH_LOOPS
def test_a_stream_with_arrivals_raises_after_its_last_pane(is_async):
    """Its input may be live, so the open windows are delivered first. The error is for the first bad record."""
    totals = []
    with pytest.raises(ValueError, match=ERROR):
        read(SORTED, SALES, totals, is_async)
    assert totals == [1, 8]


@BOTH_LOOPS
@pytest.mark.parametrize("is_merged", [False, True], ids=["buffer", "in_order"])
def test_a_live_reader_logs(is_merged, is_async, caplog):
    """Neither the bad record nor the end of the source raises."""
    with EventBuffer(10, clock=Clock()) as source:
        source.push_many(SALES)
    assert read(LIVE, source.drain() if is_merged else source, [], is_async, is_merged) == [9]
    assert "bad record (1 so far): position 1" in caplog.text


@pytest.mark.parametrize("query", [BATCH, SORTED], ids=["batch", "arrivals"])
def test_a_run_that_continues_logs(query, caplog):
    """With ``finish=False``, neither this loop nor a later one raises."""
    run = query.start()
    panes = [*run.panes(SALES, finish=False), *run.panes([])]
    assert [pane.value["cents"] for pane in panes] == [1, 8]
    assert "bad record (1 so far): position 1" in caplog.text


@pytest.mark.parametrize("query", [BATCH, SORTED], ids=["batch", "arrivals"])
def test_a_saved_state_does_not_raise_again(query):
    """A program that saves its run after the error can start again, as often as it likes."""
    sales = [*SALES[:2], SALES[3]]
    run, panes = query.start(), []
    with pytest.raises(ValueError, match=ERROR):
        panes.extend(run.panes(sales))
    state = run.save(repeat=True)
    for each in query.start(state=state), query.start(state=state), run:
        rest = list(each.panes(islice(sales, each.report().records, None)))
        assert [pane.value["cents"] for pane in panes + rest] == [1, 8]


def test_other_asides_do_not_raise():
    """A late record, a future record and a failed result are no bad records."""
    stream = fs.Stream(time="at", arrival="got", unit="s", max_delay=0)
    query = stream.window(fs.Tumbling(60)).agg(n=fs.count(), second=fs.apply(lambda values: values[1], "at"))
    records = [{"at": 100, "got": 100}, {"at": 1, "got": 100}, {"at": 999, "got": 100}]
    assert [pane.value for pane in query.run(records)] == [{"n": 1, "second": None}]


@pytest.mark.parametrize("query", [BATCH, SORTED], ids=["batch", "arrivals"])
@pytest.mark.parametrize("between", [None, (0, 120)])
def test_replace_changes_no_row(query, between, tmp_path):
    """The table keeps the results of the previous job."""
    with fs.Table(tmp_path / "sales.db", "sales") as table, closing(sqlite3.connect(tmp_path / "sales.db")) as database:
        table.replace(query.run([{"at": 1, "cents": 3}, {"at": 60, "cents": 5}]))
        before = database.execute("SELECT * FROM sales").fetchall()
        with pytest.raises(ValueError, match=ERROR):
            table.replace(query.run(SALES), between=between)
        assert database.execute("SELECT * FROM sales").fetchall() == before


EXPORT = "at,cents\n,\n1,5\n,\n\n , \n2,7\n,\n"
READERS = {
    "DictReader": (lambda: csv.DictReader(io.StringIO(EXPORT + ",,,\n \n")), "at", "cents"),
    "reader": (lambda: islice(csv.reader(io.StringIO(EXPORT)), 1, None), lambda row: row[0], lambda row: row[1]),
    "to_dict": (lambda: frame().to_dict("records"), "at", "cents"),
    "nullable": (lambda: frame().convert_dtypes().to_dict("records"), "at", "cents"),
    "iterrows": (lambda: (row for _, row in frame().iterrows()), "at", "cents"),
    "itertuples": (lambda: frame().itertuples(), lambda row: row.at, lambda row: row.cents),
    "Polars": (lambda: pl.read_csv(EXPORT.encode()).to_dicts(), "at", "cents"),
    "lines": (lambda: ["\n", "1,5\n", "", "2,7\n"], lambda line: line[0], lambda line: line[2]),
}


def frame():
    return pd.read_csv(io.StringIO(EXPORT), skipinitialspace=True)


@pytest.mark.parametrize("has_filter", [False, True])
@pytest.mark.parametrize("reader", READERS)
def test_empty_rows_are_no_records(reader, has_filter, caplog):
    """They cause no error, aside or warning, even as the first row. ``report().records`` is still the place to resume."""
    rows, time, cents = READERS[reader]
    stream = fs.Stream(time=time, unit="s")
    if has_filter:
        stream = stream.filter(lambda row: int(cents(row) if callable(cents) else row[cents]))
    run = stream.window(fs.Tumbling(60)).agg(n=fs.count(), cents=fs.sum(cents)).start()
    assert [pane.value for pane in run.panes(rows())] == [{"n": 2, "cents": 12}]
    report = run.report()
    assert (report.records, report.counted, report.bad) == (len(list(rows())), 2, 0)
    assert not caplog.messages


def test_an_input_of_only_empty_rows_is_refused():
    """A program that reads renamed columns with ``get`` makes such rows, and would replace its table with nothing."""
    with pytest.raises(ValueError, match="every cell of all 2 rows is empty"):
        list(BATCH.run({"at": row.get("time"), "cents": row.get("amount")} for row in SALES[:1] * 2))


@pytest.mark.parametrize("row", [{"at": "", "cents": "0"}, {"at": None, "cents": 0}, {"at": "", None: ["x"]}, {}])
def test_a_row_with_any_content_is_bad(row):
    """A total at the end of a sheet has no time, and ``{}`` is an event without fields."""
    with pytest.raises(ValueError, match="position 1"):
        list(BATCH.run([SALES[0], row]))


@pytest.mark.parametrize("query", [BATCH, SORTED], ids=["batch", "arrivals"])
@pytest.mark.parametrize(("record", "remedy"), [(None, "must be dicts, not NoneType"), ({}, "has no fields")])
def test_a_record_without_fields_raises(query, record, remedy):
    """A parser may return ``None`` for a line that it cannot read. Only Kafka has tombstones."""
    with pytest.raises(ValueError, match=f"position 1.*{remedy}"):
        list(query.run([SALES[0], record]))


def test_an_empty_event_of_a_buffer_is_bad():
    """A producer has sent it, so it must be counted or reported."""
    with EventBuffer(10, clock=Clock()) as buffer:
        buffer.push_many([SALES[0], {"amount": None}])
    asides = []
    list(LIVE.run(buffer, aside=asides.append))
    assert [aside.position for aside in asides] == [1]


@pytest.mark.parametrize(("query", "counted"), [(BATCH, 5), (SORTED, 3)], ids=["batch", "arrivals"])
def test_only_a_batch_has_no_limit(query, counted, monkeypatch):
    """A batch keeps all its windows open, so the default limit of a live run would cut off its end."""
    monkeypatch.setattr("flocktime.stream._run.MAX_OPEN", 3)
    by_shop = query.windowed.stream.window(fs.Tumbling(60), by="shop").agg(cents=fs.sum("cents"))
    sales = [{"at": 1, "shop": shop, "cents": 1} for shop in range(5)]
    assert len(read(by_shop, sales, [])) == len(read(by_shop, sales, [], is_async=True)) == counted
    assert len(list(by_shop.run(sales, max_open=2))) == 2
