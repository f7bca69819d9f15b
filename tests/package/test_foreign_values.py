"""The errors for values and tasks of other libraries say what to do."""

import pickle
from dataclasses import asdict
from datetime import UTC, datetime

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import FeedFailed, in_order

#: Like the class of pandas, this is a ``datetime``.
PandasTimestamp = type("Timestamp", (datetime,), {"__module__": "pandas"})
MsgpackTimestamp = type("Timestamp", (), {"__module__": "msgpack.ext"})
CALLS = {
    "update": lambda value: Clock().update(value),
    "now_after": lambda value: Clock().now_after(value),
    "admit": lambda value: Clock().admit(value, None),
    "push": lambda value: EventBuffer(5).push("paid", value),
    "push_many": lambda value: EventBuffer(5).push_many(["paid"], [value]),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_foreign_timestamp_is_named_with_its_module(call):
    """Otherwise the error would read "must be a Timestamp, not Timestamp"."""
    with pytest.raises(TypeError, match=r"not pandas\.Timestamp\. .* from_datetime"):
        CALLS[call](PandasTimestamp(2026, 1, 1, tzinfo=UTC))
    with pytest.raises(TypeError, match=r"not msgpack\.ext\.Timestamp\."):
        CALLS[call](MsgpackTimestamp())


def test_a_feed_with_foreign_timestamps_names_their_module():
    """Otherwise the error would describe the item as the pair that it expects."""
    with pytest.raises(FeedFailed, match=r"\(msgpack\.ext\.Timestamp, str\)"):
        next(in_order([(MsgpackTimestamp(), "paid")]))


def test_a_pickled_clock_has_a_remedy_for_task_pools():
    """A task of joblib has no code that runs when its worker starts."""
    with pytest.raises(TypeError, match="joblib, Dask or Ray, keep the clock in a module of its own"):
        pickle.dumps(Clock())


def test_the_fields_of_a_query_do_not_reveal_its_aggregate():
    """Streamlit's cache hashes ``asdict``, which is why the reference warns against a query as a cached function's argument."""
    windows = fs.Stream().window(fs.Tumbling(60))
    least, most = windows.agg(ms=fs.min("ms")), windows.agg(ms=fs.max("ms"))
    assert least != most
    assert asdict(least) == asdict(most)
