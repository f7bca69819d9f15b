"""``Stream.filter`` omits records, but lets their arrivals close windows."""

import asyncio
import dataclasses
import pickle
from operator import itemgetter

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import in_order, in_order_async
from flocktime.testing import SkewedSource
from tests.stream.interrupted import WINDOWS, log

SALES = fs.Stream(time="at", arrival="got", unit="s", max_delay=1).filter(itemgetter("is_sale"))
QUERY = SALES.window(fs.Tumbling(10), by="shop").agg(n=fs.count())


def sale(shop, got=1):
    return {"is_sale": True, "at": 1, "got": got, "shop": shop}


def view(**columns):
    return {"is_sale": False, **columns}


@pytest.mark.parametrize("name", WINDOWS)
def test_an_omitted_record_is_a_tick(name, rng):
    """Each record leads to the same panes as in a query without filters, also across restarts."""
    windowed = WINDOWS[name]
    stream = windowed.stream.filter(lambda record: record["key"] != "a").filter(lambda record: record["value"] % 3)
    query = dataclasses.replace(windowed, stream=stream).agg(all=fs.collect("value"))
    run, plain = query.start(), windowed.agg(all=fs.collect("value")).start()
    for record in log(rng):
        is_wanted = record["key"] != "a" and record["value"] % 3
        expected = plain.feed([record]) if is_wanted else plain.tick(record["received"])
        found = run.feed([record])
        assert [each for each in found if type(each) is fs.Pane] == [each for each in expected if type(each) is fs.Pane]
        run = query.start(state=run.save())
    assert run.finish() == plain.finish()
    assert (run.report().records, run.report().counted) == (60, plain.report().counted)


def test_an_omitted_record_closes_many_windows_before_the_next_is_read():
    """Omitted records need no columns, and an exception in the filter makes a record bad."""
    records = iter([view(), view(got="soon"), *map(sale, range(2500)), view(got=11), "next", sale(0, 12), {}])
    asides = []
    panes = QUERY.run(records, aside=asides.append)
    assert len([next(panes) for _ in range(2500)]) == 2500
    assert next(records) == "next"
    assert list(panes) == []
    assert [(each.position, each.reason) for each in asides] == [(2503, "late"), (2504, "bad")]


def test_omitted_records_do_not_hide_a_wrong_query():
    """The checks of the first record and of the whole input apply to the wanted records."""
    with pytest.raises(ValueError, match="no record could be used"):
        list(QUERY.run([view(), {"is_sale": True}]))
    dated = dataclasses.replace(SALES, unit=None).window(fs.Tumbling(10)).agg(n=fs.count())
    with pytest.raises(fs.WrongTime):
        dated.start().feed([view(), sale(0)])


@pytest.mark.parametrize("source", ["buffer", "merge", "asyncio"])
def test_a_filter_receives_the_events_of_buffers(source):
    """The wanted events stay in causal order, although the second clock is behind."""
    with EventBuffer(8) as first, EventBuffer(8, clock=Clock(source=SkewedSource(-0.3))) as second:
        first.push({"step": "placed"})
        second.clock.update(first.push({"noise": 1}))
        (first if source == "buffer" else second).push({"step": "paid"})
    query = fs.Stream().filter(lambda event: "step" in event).window(fs.Session(3600)).agg(steps=fs.collect("step"))
    asides = []

    async def collect():
        return [pane async for pane in query.run_async(in_order_async(second, first), aside=asides.append)]

    if source == "asyncio":
        panes = asyncio.run(collect())
    else:
        panes = list(query.run(first if source == "buffer" else in_order(second, first), aside=asides.append))
    assert ([pane.value for pane in panes], asides) == ([{"steps": ["placed", "paid"]}], [])


def test_a_pickled_query_keeps_its_filter():
    """A worker process gets the same results."""
    assert [pane.value for pane in pickle.loads(pickle.dumps(QUERY)).run([sale(0), sale(0) | view()])] == [{"n": 1}]


def test_what_cannot_filter_is_refused():
    """SQL would silently include the omitted records, and a coroutine is always true."""
    for translate in QUERY.sql, QUERY.flink_sql:
        with pytest.raises(ValueError, match="filter"):
            translate()
    for function in "is_sale", asyncio.sleep:
        with pytest.raises(TypeError, match="ordinary function"):
            SALES.filter(function)


def test_a_sampling_filter_makes_no_record_bad():
    """A time as text makes the engine change its reader and ask the filter again, which may then omit the record."""
    answers = iter([True, False, True, True])
    stream = fs.Stream(time="at", unit="s").filter(lambda _: next(answers))
    asides = []
    [pane] = (
        stream.window(fs.Tumbling(60))
        .agg(n=fs.count())
        .run([{"at": "1"}, {"at": "2"}, {"at": "3"}], aside=asides.append)
    )
    assert (pane.value, asides) == ({"n": 2}, [])
