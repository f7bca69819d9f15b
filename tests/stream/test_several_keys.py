"""``by`` with several names gives tuple keys. Redis, tables and ``compare`` have their own files of this name."""

# pytest: slow

import asyncio
import json
import math
import pickle
from datetime import UTC, datetime
from decimal import Decimal

import numpy as np
import pandas as pd
import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import in_order
from tests.kafka_fake.collector import STREAM as KAFKA
from tests.kafka_fake.collector import cluster_fixture, collector_fixture  # noqa: F401
from tests.stream.stored import in_databases

BY = ("service", "route")
ROWS = [(1, "shop", "/a"), (2, "shop", "/b"), (3, "shop", "/a"), (4, "blog", "/a"), (5, "blog", None), (6, None, None)]
RECORDS = [{"at": at, "service": service, "route": route} for at, service, route in ROWS]
COUNTS = {("shop", "/a"): 2, ("shop", "/b"): 1, ("blog", "/a"): 1, ("blog", None): 1, (None, None): 1}
BATCH = fs.Stream(time="at", unit="s")
MINUTES = fs.Tumbling(60)


def counting(stream=BATCH, window=MINUTES, by=BY):
    return stream.window(window, by=by).agg(n=fs.count())


def counts(panes):
    return {pane.key: pane.value["n"] for pane in panes}


def as_datetime(record):
    return datetime.fromtimestamp(record["at"], UTC)


@pytest.mark.parametrize("window", [MINUTES, fs.Sliding(60, every=60), fs.Session(60)], ids=repr)
@pytest.mark.parametrize(
    "stream",
    [BATCH, BATCH.filter(bool), fs.Stream(time="at", arrival="at", unit="s"), fs.Stream(time=as_datetime)],
    ids=["batch", "filter", "live", "datetime"],
)
def test_each_combination_has_a_result_also_after_a_restart(stream, window):
    """The run is saved after each possible number of records."""
    query = counting(stream, window)
    for cut in range(len(RECORDS) + 1):
        run = query.start()
        run.feed(RECORDS[:cut])
        assert counts(query.start(state=run.save()).panes(RECORDS[cut:])) == COUNTS


def test_sources_with_timestamps_give_the_same_keys():
    """The columns are read from the event, not from the pair."""
    query = counting(fs.Stream(), fs.Session(3600))

    def filled():
        with EventBuffer(10, clock=Clock()) as buffer:
            buffer.push_many(RECORDS)
        return buffer

    async def read():
        return [pane async for pane in query.run_async(filled())]

    assert counts(query.run(filled())) == COUNTS
    assert counts(query.run(in_order(filled().drain()))) == COUNTS
    assert counts(asyncio.run(read())) == COUNTS


@pytest.mark.parametrize("dtype", [object, "string", "category"])
def test_rows_of_a_data_frame_give_the_same_keys(dtype):
    """Each type has its own marker for a missing value."""
    frame = pd.DataFrame(RECORDS).astype(dict.fromkeys(BY, dtype))
    assert counts(counting().run(frame.to_dict("records"))) == COUNTS
    assert counts(counting().run(row for _, row in frame.iterrows())) == COUNTS


def test_all_missing_values_are_one_key():
    """NaN differs from itself, so each record would otherwise get its own window. NumPy's numbers become Python's."""
    missing = [None, math.nan, float("nan"), np.float32("nan"), Decimal("NaN"), pd.NA, pd.NaT]
    [pane] = counting().run({"at": 1, "service": np.int64(7), "route": each} for each in missing)
    assert (repr(pane.key), pane.value) == ("(7, None)", {"n": len(missing)})


@pytest.mark.parametrize(("fields", "error"), [({}, KeyError), ({"route": ["/a"]}, TypeError)])
def test_a_record_without_a_usable_part_is_bad(fields, error):
    """The other records are counted."""
    asides = []
    assert counts(counting().run([*RECORDS, {"at": 7, "service": "shop", **fields}], aside=asides.append)) == COUNTS
    assert [(aside.reason, type(aside.error)) for aside in asides] == [("bad", error)]


def test_a_list_is_a_tuple_even_with_one_name():
    """Code that builds ``by`` from a list can always unpack the key."""
    query = counting(by=list(BY))
    assert {query, pickle.loads(pickle.dumps(query))} == {counting()}
    assert "by=('service', 'route')" in repr(query)
    assert counts(counting(by=["service"]).run(RECORDS)) == {("shop",): 3, ("blog",): 2, (None,): 1}


@pytest.mark.parametrize(
    ("by", "error", "message"),
    [
        ((), ValueError, "by is empty.* omit by"),
        ([], ValueError, "by is empty"),
        (("route", "route"), ValueError, "'route' more than once"),
        (("route", len), TypeError, "must all be names, not a builtin.* pass one function"),
        (("route", None), TypeError, "must all be names, not None"),
        ([["service", "route"]], TypeError, "must all be names"),
        ({"service", "route"}, TypeError, "a tuple of names .* not set"),
    ],
)
def test_wrong_columns_are_refused(by, error, message):
    """A set has no order, so its keys would differ between processes."""
    with pytest.raises(error, match=message):
        BATCH.window(MINUTES, by=by)


@pytest.mark.parametrize("by", [("route", "service"), ("service",), "service", None, lambda _: 1])
def test_a_saved_run_refuses_other_columns(by):
    """The saved keys would never match the new keys."""
    with pytest.raises(fs.InvalidState, match=r"by was \['service', 'route'\], but is now"):
        counting(by=by).start(state=counting().start().save())


@pytest.mark.slow
def test_sql_has_a_column_for_each_name(postgres):
    """NULL is a value of a key, as in a run."""
    columns = {"at": "BIGINT", "service": "TEXT", "route": "TEXT"}
    expected = {(*key, 0): (n,) for key, n in COUNTS.items()}
    assert list(in_databases(counting(), columns, ROWS, postgres)) == [expected, expected]


@pytest.mark.parametrize("translate", [fs.Query.sql, fs.Query.flink_sql])
@pytest.mark.parametrize(("name", "message"), [("n", "is the key and a result"), ("window_start", "statement adds")])
def test_sql_refuses_a_clash_with_any_name(translate, name, message):
    """The result would have two columns of that name."""
    with pytest.raises(ValueError, match=message):
        translate(counting(KAFKA, by=("service", name)))


def test_flink_groups_by_each_name():
    """For upserts, the key's columns are the primary key, so none of them may be NULL."""
    *_, with_arrival = counting(fs.Stream(time="at", arrival="seen", unit="s", max_delay=2)).flink_sql()
    assert "SELECT `service`,\n    `route`,\n" in with_arrival
    assert "GROUP BY `service`, `route`, window_start, window_end;" in with_arrival
    *_, view, upserts = counting(KAFKA).flink_sql()
    assert "WHEN `at` IS NULL OR `service` IS NULL OR `route` IS NULL THEN 'bad'" in view
    assert "SELECT `service`, `route`, window_start," in upserts
    assert "GROUP BY `service`, `route`, window_start;" in upserts


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_one_of_the_columns_is_enough_as_the_kafka_message_key(cluster, collector):
    """A restart accepts the same columns, and refuses another order."""
    query = counting(KAFKA)
    for seconds in range(30), range(30, 70):
        for second in seconds:
            for partition, service in enumerate(["shop", "blog"]):
                cluster.send(second, partition, service.encode(), service=service, route=second % 2)
        collector.run(query)
    rows = collector.sql("SELECT key, value FROM results WHERE kind = 'on-time'")
    found = {tuple(json.loads(key)): json.loads(value)["n"] for key, value in rows}
    assert found == {("shop", 0): 30, ("shop", 1): 30, ("blog", 0): 30, ("blog", 1): 30}
    with pytest.raises(fs.InvalidState, match=r"by was \['service', 'route'\], but is now \['route', 'service'\]"):
        collector.run(counting(KAFKA, by=BY[::-1]))


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_kafka_refuses_combinations_that_are_split_between_partitions(cluster, collector):
    """The message key is in none of the columns."""
    for second in range(30):
        cluster.send(second, second % 2, b"%d" % second, service="shop", route="/a")
    with pytest.raises(ValueError, match=r"would be partial.* \('shop', '/a'\).* a column in by"):
        collector.run(counting(KAFKA))
