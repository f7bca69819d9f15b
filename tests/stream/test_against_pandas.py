"""Each built-in aggregate agrees with NumPy or pandas, in any order of the records and in every kind of window."""

# pytest: slow

import math
from datetime import timedelta
from decimal import Decimal

import numpy as np
import pandas as pd
import pytest
from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from tests.reach import sometimes
from tests.stream.whole_window import WINDOWS, aggregated, times_of

INTEGERS = ["int8", "uint8", "int16", "int32", "int64"]
FRACTIONS = st.sampled_from([0, 0.25, 0.5, 0.75, 1])
#: The sums of these floats are exact, so they do not depend on the order of the additions.
QUARTERS = st.integers(-400, 400).map(lambda quarters: quarters / 4)
#: The ways in which a program reads a column. The first gives Python's scalars, and the second gives NumPy's.
READERS = st.sampled_from([pd.Series.tolist, lambda column: list(column.array)])


def elements(dtype):
    """Values of a type. Integers are often at its limits, where a total wraps around."""
    kind = np.dtype(dtype.lower().replace("boolean", "bool"))
    if kind.kind == "b":
        return st.booleans()
    if kind.kind == "f":
        return QUARTERS
    limits = np.iinfo(kind)
    largest = min(limits.max, 2**49)  # The reference calculates with floats, which must stay exact.
    return st.sampled_from([max(limits.min, -largest), largest]) | st.integers(0, 3)


def lists_of(values):
    return st.lists(values, min_size=1, max_size=12)


@st.composite
def numeric_columns(draw):
    nullable = ["float32", "float64", "Int16", "Int64", "Float64", "boolean"]
    dtype = draw(st.sampled_from([*INTEGERS, "bool", *nullable]))
    values = elements(dtype)
    if dtype in nullable:
        values |= st.none()
    return pd.Series(draw(lists_of(values)), dtype=dtype)


def in_any_order(data, values, **folds):
    """Aggregate the values in a random order and a random kind of window."""
    return aggregated(data.draw(st.permutations(values)), data.draw(st.sampled_from(WINDOWS)), **folds)


def or_none(value):
    return None if pd.isna(value) else value


def check_ordered(data, values, column, **options):
    """Compare the aggregates that need no arithmetic with the results for ``column``, which contains the same values."""
    sometimes(column.isna().any() and column.notna().any(), "some values are missing")
    folds = {name: getattr(fs, name)("value", **options) for name in ("min", "max", "distinct")}
    present = column.dropna()
    assert in_any_order(data, values, n=fs.count(), **folds) == {
        "n": len(column),
        "min": or_none(present.min()),
        "max": or_none(present.max()),
        "distinct": column.nunique(),
    }


def check_arithmetic(data, values, column):
    """Compare ``sum``, ``mean`` and ``quantile`` with the results for ``column``, which contains the same values as floats."""
    q = data.draw(FRACTIONS)
    found = in_any_order(data, values, sum=fs.sum("value"), mean=fs.mean("value"), q=fs.quantile("value", q))
    expected = {"sum": column.sum(min_count=1), "mean": column.mean(), "q": column.quantile(q)}
    assert found == {name: or_none(value) for name, value in expected.items()}


@given(st.data(), numeric_columns(), READERS)
def test_numbers(data, column, read):
    """Integers, floats and booleans have the results of pandas, which skips NaN and ``NA``."""
    check_ordered(data, read(column), column)
    check_arithmetic(data, read(column), column.astype("float64"))


@given(st.data(), lists_of(QUARTERS | st.just(math.nan)), st.sampled_from([str, Decimal]))
def test_numeric_strings_and_decimals(data, numbers, convert):
    """They have the results of the floats that they represent."""
    values = [convert(number) for number in numbers]
    check_ordered(data, values, pd.Series(numbers))
    check_arithmetic(data, values, pd.Series(numbers))


@given(st.data(), lists_of(st.none() | st.text("aB1.", max_size=2)), st.sampled_from([object, "string"]))
def test_text(data, texts, dtype):
    """With ``text=True``, strings have the results of pandas."""
    column = pd.Series(texts, dtype=dtype)
    check_ordered(data, column.tolist(), column, text=True)


@given(st.data(), lists_of(st.none() | st.integers(0, 9)), st.sampled_from([None, "UTC", "Europe/Berlin"]))
def test_times(data, steps, zone):
    """Times have the results of pandas, which skips ``NaT``. They span the repeated hour of Berlin."""
    start = pd.Timestamp("2026-10-24 23:30", tz="UTC")
    times = [None if step is None else start + timedelta(minutes=20 * step) for step in steps]
    column = pd.Series(times, dtype="datetime64[ns, UTC]").dt.tz_convert(zone)
    check_ordered(data, column.tolist(), column)


@given(
    st.data(),
    lists_of(st.none() | st.integers(-9, 9) | st.just(200 * 365 * 86_400)),
    st.sampled_from(["s", "ms", "us", "ns"]),
    st.sampled_from([pd.Series.tolist, lambda column: list(column.to_numpy())]),
    FRACTIONS,
)
def test_durations(data, seconds, unit, read, q):
    """Durations of pandas and NumPy differ from the exact results by less than their unit."""
    column = pd.Series(np.array(seconds, "timedelta64[s]")).dt.as_unit(unit)
    check_ordered(data, read(column), column)
    found = in_any_order(data, read(column), sum=fs.sum("value"), mean=fs.mean("value"), q=fs.quantile("value", q))
    exact = pd.Series(seconds, dtype="float64")
    sometimes(unit == "ns" and exact.sum() > 2**63 / 1e9, "the total overflows in nanoseconds")
    tolerance = 0.999 if unit == "s" else 0.001
    for name, expected in {"sum": exact.sum(min_count=1), "mean": exact.mean(), "q": exact.quantile(q)}.items():
        if math.isnan(expected):
            assert found[name] is None
        else:
            assert found[name].total_seconds() == pytest.approx(expected, abs=tolerance)


@given(st.data(), st.sampled_from([*INTEGERS, "bool", "float32", "float64"]))
def test_arrays(data, dtype):
    """``mean`` is NumPy's mean, and ``sum`` is NumPy's sum, in ``int64`` for smaller integers. A NaN element is not skipped."""
    values = elements(dtype)
    if dtype.startswith("float"):
        values |= st.just(math.nan)
    table = np.array(data.draw(st.lists(st.tuples(values, values), min_size=1, max_size=10)), dtype)
    found = in_any_order(data, [*table, None, math.nan], sum=fs.sum("value"), mean=fs.mean("value"))
    total = table.sum(axis=0, dtype=dtype if dtype.startswith("float") or dtype == "uint64" else "int64")
    sometimes(dtype in INTEGERS and (total != table.sum(axis=0, dtype=dtype)).any(), "the total exceeds its type")
    np.testing.assert_array_equal(found["sum"], total, strict=True)
    np.testing.assert_array_equal(found["mean"], table.mean(axis=0), strict=True)


@given(
    st.data(),
    lists_of(st.tuples(st.none() | st.integers(0, 2), st.sampled_from([1.5, 2.5, math.nan]))),
    st.sampled_from(["float64", "Int64", object]),
    st.sampled_from([tuple, list]),
    st.booleans(),
)
def test_rows(data, pairs, dtype, make, text):
    """``min`` and ``max`` return the first row of a sorted data frame, in which missing values come last."""
    prices, sizes = zip(*pairs, strict=True)
    frame = pd.DataFrame({"price": pd.Series(prices, dtype=dtype), "size": sizes})
    sometimes(frame["price"].isna().any() and frame["price"].notna().any(), "some prices are missing")
    rows = [make(row) for row in frame.itertuples(index=False)]
    found = in_any_order(data, rows, min=fs.min("value", text=text), max=fs.max("value", text=text))
    for name, row in found.items():
        expected = frame.sort_values(["price", "size"], ascending=name == "min").iloc[0]
        assert list(map(or_none, row)) == list(map(or_none, expected))


@given(numeric_columns(), READERS, st.sampled_from(WINDOWS))
def test_values_in_order_of_time(column, read, window):
    """``first``, ``last``, ``collect`` and ``apply`` see the column sorted by event time, with its missing values."""
    in_order = column.set_axis(times_of(window, len(column))).sort_index()
    sometimes(not in_order.reset_index(drop=True).equals(column), "the records arrive out of order")
    expected = [or_none(value) for value in in_order]
    folds = {name: getattr(fs, name)("value") for name in ("first", "last", "collect")}
    applied = fs.apply(lambda values: [or_none(value) for value in values], "value")
    found = aggregated(read(column), window, apply=applied, **folds)
    assert found == {"first": expected[0], "last": expected[-1], "collect": expected, "apply": expected}
