"""``sum`` and ``mean`` of numeric strings, arrays of small integers and counters."""

# pytest: slow

import math
import pickle
from collections import Counter
from copy import deepcopy
from decimal import Decimal
from fractions import Fraction
from functools import reduce
from itertools import permutations
from operator import add

import numpy as np
import pandas as pd
import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from flocktime.stream._saving.format import decode, encode
from tests.stream.whole_window import WINDOWS, aggregated, query_of

EVERY_WINDOW = pytest.mark.parametrize("window", WINDOWS)
TOTALS = {"sum": fs.sum("value"), "mean": fs.mean("value")}
KINDS = [fs.Tumbling(60), fs.Sliding(60, every=20), fs.Session(10)]


@EVERY_WINDOW
@given(st.lists(st.decimals(-(10**18), 10**18, places=2), min_size=1, max_size=10))
def test_numeric_strings_add_up_as_decimals(window, amounts):
    """The results are the floats that are nearest to the exact sum and mean."""
    texts = ["0.01", *map(str, amounts)]
    exact = sum(map(Fraction, texts))
    found = aggregated([*texts, ""], window, **TOTALS)
    assert repr(found) == repr({"sum": float(exact), "mean": float(exact / len(texts))})


@EVERY_WINDOW
@pytest.mark.parametrize(
    ("values", "total"),
    [
        (["1", "2.0", 3], 6),
        (["0.1", " 2e-1 ", np.str_("0.3")], 0.6),
        (["0.1", "0.1", 0.1], 0.3),
        (["0.1", Decimal("0.2"), True], 1.3),
        (["0.1", "inf", 1], math.inf),
        (["0.5", Fraction(1, 4), None], 0.75),
        ([0.1, 0.2, None], 0.1 + 0.2),
    ],
    ids=repr,
)
def test_strings_mix_with_other_numbers(values, total, window):
    """Whole numbers stay integers, and floats without strings have the sum of Python."""
    for order in permutations(values):
        assert repr(aggregated(order, window, sum=fs.sum("value"))["sum"]) == repr(total)


@pytest.mark.parametrize("window", KINDS, ids=repr)
def test_a_total_stays_exact_across_restarts(window):
    """The total has more digits than a float, and the query gains an aggregate."""
    run = query_of(window, **TOTALS).start()
    run.feed([{"at": 1, "value": "10000000000000000.25"}])
    query = query_of(window, added=fs.mean("value"), **TOTALS)
    for value in "0.05", "-10000000000000000":
        run = deepcopy(query.start(state=run.save()))
        run.feed([{"at": 2, "value": value}])
    assert run.finish()[0].value == {"added": None, "sum": 0.3, "mean": 0.1}


@pytest.mark.parametrize("window", KINDS, ids=repr)
def test_a_saved_float_total_continues_exactly(window):
    """Version 0.14.0 saved the total of numeric strings as a float, without the entry ``text_totals``."""
    query = query_of(window, **TOTALS)
    run = query.start()
    run.feed([{"at": 1, "value": "0.1"}])
    data = decode(run.save())
    del data["text_totals"]
    assert next(query.start(state=encode(data)).panes([{"at": 2, "value": "0.2"}])).value["sum"] == 0.3


@EVERY_WINDOW
@pytest.mark.parametrize("dtype", ["int8", "uint8", "int16", "uint16", "int32", "uint32"])
@pytest.mark.parametrize(
    "make",
    [np.array, pd.Series, pd.DataFrame, pd.array, pl.Series, pl.DataFrame, lambda a: pd.Series(a).convert_dtypes()],
    ids=["array", "Series", "DataFrame", "nullable array", "Polars", "Polars frame", "nullable Series"],
)
def test_a_sum_of_small_integers_does_not_wrap(make, dtype, window):
    """The total exceeds the type of the arrays, and still consists of integers."""
    largest = np.iinfo(dtype).max
    total = aggregated([make(np.array([largest, 1], dtype))] * 4, window, sum=fs.sum("value"))["sum"]
    assert np.ravel(total).tolist() == [4 * largest, 4]
    assert "float" not in repr(getattr(total, "dtypes", None) if hasattr(total, "columns") else total.dtype).lower()


def test_each_column_of_a_frame_is_widened_on_its_own():
    """Floats keep their type, and a missing integer stays missing."""
    frame = pd.DataFrame({"n": np.int8([100]), "x": np.float32([0.5]), "none": pd.array([None], "Int8")})
    total = aggregated([frame] * 3, "tumbling", sum=fs.sum("value"))["sum"]
    assert total.to_dict("list") == {"n": [300], "x": [1.5], "none": [None]}
    assert list(map(str, total.dtypes)) == ["int64", "float32", "Int64"]


def test_a_restored_sum_of_small_integers_does_not_wrap():
    """Version 0.14.0 saved the total in the type of the arrays."""
    reading, fold = np.array([30_000], "int16"), fs.sum("value")
    state = fold.adding(lambda record: record)(fold.from_data(reading), reading, 0)
    assert fold.result(state).tolist() == [60_000]


COUNTERS = st.lists(st.dictionaries(st.sampled_from("abc"), st.integers(-2, 3)).map(Counter), min_size=1, max_size=12)


@given(COUNTERS, st.data())
def test_counters_have_the_sum_of_python(counters, data):
    """That holds for each early pane, although another fold rejects some records, and the run restarts."""
    stream = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), early=fs.Count(1))
    query = stream.agg(sum=fs.sum("value"), other=fs.sum("other"))
    run = query.start()
    for count, counter in enumerate(counters, start=1):
        if data.draw(st.booleans()):
            run.feed([{"at": 1, "value": Counter("abd")}])
        if data.draw(st.booleans()):
            assert b"flocktime" not in pickle.dumps(decode(run.save())["windows"])
            run = query.start(state=run.save())
        [pane] = run.feed([{"at": 1, "value": counter, "other": 1}])
        assert repr(pane.value["sum"]) == repr(reduce(add, counters[:count]))


@EVERY_WINDOW
def test_counters_add_up_in_every_window(window):
    """Slices and sessions are merged, and missing values are skipped."""
    counters = [Counter([number % 5, "all"]) for number in range(11)]
    assert aggregated([*counters, None], window, sum=fs.sum("value")) == {"sum": sum(counters, Counter())}


def test_the_work_for_a_counter_does_not_grow_with_the_total():
    """Each item is hashed a few times, however many other items the window has."""
    hashed = []

    class Page:
        def __hash__(self):
            hashed.append(self)
            return id(self)

    records = [{"at": 1, "value": value} for _ in range(500) for value in (Counter([Page()]), None)]
    [pane] = query_of(fs.Tumbling(60), sum=fs.sum("value")).run(records)
    assert len(pane.value["sum"]) == 500
    assert len(hashed) < 10 * 500
