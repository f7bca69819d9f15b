"""Aggregates of arrays, rows and pandas durations are right in every kind of window, and after a restore."""

# pytest: slow

import math
from collections import Counter, deque, namedtuple
from datetime import timedelta
from decimal import Decimal
from itertools import permutations

import numpy as np
import pandas as pd
import pytest

import flocktime.stream as fs
from tests.stream.whole_window import WINDOWS, aggregated, query_of

Bid = namedtuple("Bid", "price bidder")
EVERY_WINDOW = pytest.mark.parametrize("window", WINDOWS)
TEXT_OR_NOT = pytest.mark.parametrize("text", [False, True])


def extremes(text):
    return {"min": fs.min("value", text=text), "max": fs.max("value", text=text)}


def duration(seconds, unit):
    return pd.Timedelta(seconds=seconds).as_unit(unit)


@EVERY_WINDOW
@pytest.mark.parametrize("make", [np.array, pd.Series])
@pytest.mark.parametrize("dtype", ["int8", "uint8", "int16", "int64"])
def test_the_mean_of_integer_arrays_does_not_wrap(dtype, make, window):
    """The mean of equal arrays is that array, even at the limit of the type."""
    largest = np.iinfo(dtype).max
    found = aggregated([make([largest, 1], dtype=dtype)] * 4, window, mean=fs.mean("value"))
    assert found["mean"].tolist() == [float(largest), 1]


class Money(namedtuple("Money", "cents currency")):
    def __add__(self, other):
        return Money(self.cents + other.cents, self.currency)

    def __radd__(self, _zero):
        return self

    def __truediv__(self, count):
        return self.cents / count


@EVERY_WINDOW
@pytest.mark.parametrize("dtype", [None, "int64"])
def test_the_mean_divides_a_named_tuple_only_once(window, dtype, monkeypatch):
    """The division of a program's own class may return another type."""
    monkeypatch.setattr(Money, "dtype", dtype, raising=False)
    assert aggregated([Money(1, "EUR"), Money(2, "EUR"), Money(6, "EUR")], window, mean=fs.mean("value")) == {"mean": 3}


@EVERY_WINDOW
def test_the_mean_accepts_large_integers_of_arrow(window):
    """Arrow refuses to add an integer above 2**53 to a float."""
    times = pd.Series([2**60], dtype="int64[pyarrow]")
    assert aggregated([times] * 3, window, mean=fs.mean("value"))["mean"].tolist() == [2**60]


@EVERY_WINDOW
@pytest.mark.parametrize("make", [np.array, pd.Series, pd.DataFrame])
def test_the_mean_of_decimal_arrays_stays_exact(make, window):
    """An integer beside the decimals, as from ``tax or 0``, does not become a float."""
    amounts = [[Decimal("0.1"), 0], [Decimal("0.2"), Decimal("0.3")], [Decimal("0.3"), Decimal("0.6")]]
    found = aggregated([make(each) for each in amounts], window, mean=fs.mean("value"))
    assert np.ravel(found["mean"]).tolist() == [Decimal("0.2"), Decimal("0.3")]


@EVERY_WINDOW
@pytest.mark.parametrize("make", [np.array, pd.Series, pd.DataFrame, pd.array])
def test_the_mean_accepts_an_integer_array_among_decimal_arrays(make, window):
    """An array has integers if all its amounts happen to be whole. It may begin a window, a slice or a session."""
    for order in permutations([[0, 3], [0, 0], [Decimal("0.3"), Decimal("0.6")]]):
        found = aggregated([make(each) for each in order], window, mean=fs.mean("value"))
        assert np.ravel(found["mean"]).tolist() == [Decimal("0.1"), Decimal("1.2")]


@EVERY_WINDOW
def test_the_mean_accepts_integers_among_decimals_beside_a_column_of_floats(window):
    """Each column of a DataFrame keeps its own type."""
    for order in permutations([0, 0, Decimal("0.3")]):
        frames = [pd.DataFrame({"tax": [tax], "weight": [0.5]}) for tax in order]
        found = aggregated(frames, window, mean=fs.mean("value"))
        assert found["mean"].to_dict("list") == {"tax": [Decimal("0.1")], "weight": [0.5]}


def test_the_mean_does_not_count_whole_floats_as_durations():
    """A stray array of durations must not turn a mean of floats into a duration."""
    for earlier, later in permutations([np.array([2.0]), np.array([3], "m8[s]")]):
        with pytest.raises(TypeError, match="m8"):
            fs.mean("value").merge((1, earlier), (1, later))


@pytest.mark.parametrize("inexact", [0.5, math.nan, math.inf, 2.0**60])
def test_the_mean_does_not_round_floats_to_add_them_to_decimals(inexact):
    """Only a float that is an exact integer can be added to a ``Decimal``."""
    fold = fs.mean("value")
    with pytest.raises(TypeError, match="Decimal"):
        fold.merge((1, np.array([Decimal(1)])), (1, np.array([inexact])))


@EVERY_WINDOW
def test_the_mean_divides_no_container_of_unknown_types(window):
    """A column that is named ``dtype`` hides the types of a DataFrame's other columns."""
    frames = [pd.DataFrame({"dtype": [1, 1], "tax": [Decimal(3), tax]}) for tax in (0, Decimal(1), Decimal(2))]
    assert aggregated(frames, window, mean=fs.mean("value"))["mean"]["tax"].tolist() == [3, 1]


def test_a_restored_total_of_dates_opens():
    """Its mean cannot be calculated, but the other aggregates of the saved run need it to load."""
    days = np.array(["2026-01-01"], "datetime64[s]")
    count, total = fs.mean("value").from_data((1, days))
    assert (count, total.tolist()) == (1, days.tolist())


class Tally(Counter):
    def __init__(self, name, count):
        super().__init__({name: count})


@EVERY_WINDOW
def test_a_sum_accepts_a_counter_that_cannot_be_copied(window):
    """``copy`` would call the subclass with the arguments of ``Counter``."""
    assert aggregated([Tally("a", 1), Tally("a", 2), Tally("b", 4)], window, sum=fs.sum("value")) == {
        "sum": {"a": 3, "b": 4}
    }


def test_a_restored_total_of_integers_does_not_wrap():
    """Version 0.13.0 saved the total of ``mean`` in the type of the arrays."""
    reading = np.array([30_000], "int16")
    fold = fs.mean("value")
    state = fold.adding(lambda record: record)(fold.from_data((1, reading)), reading, 0)
    assert fold.result(state).tolist() == [30_000]


@EVERY_WINDOW
@TEXT_OR_NOT
@pytest.mark.parametrize("make", [tuple, list, Bid._make], ids=["tuple", "list", "namedtuple"])
@pytest.mark.parametrize("missing", [None, math.nan, np.float32("nan"), Decimal("NaN"), pd.NA, pd.NaT], ids=repr)
def test_a_row_without_a_first_value_loses(missing, make, text, window):
    """The order of the records does not matter, and no record is rejected."""
    for order in permutations(map(make, [(missing, 1), (5, 2), (9, 3)])):
        assert aggregated(order, window, **extremes(text)) == {"min": make((5, 2)), "max": make((9, 3))}


@EVERY_WINDOW
@TEXT_OR_NOT
def test_nan_loses_in_a_later_position(text, window):
    """Among rows with the same first value, the order of the records does not matter either."""
    for order in permutations([(5, math.nan), (5, 2), (5, 3)]):
        assert aggregated(order, window, **extremes(text)) == {"min": (5, 2), "max": (5, 3)}


@EVERY_WINDOW
@TEXT_OR_NOT
def test_rows_without_a_first_value_are_ordered_by_the_rest(text, window):
    """The result is still a row, so a program can unpack it."""
    for order in permutations([(None, 5), (math.nan, 7), (float("nan"), 6)]):
        assert aggregated(order, window, **extremes(text)) == {"min": (None, 5), "max": (math.nan, 7)}


@EVERY_WINDOW
@TEXT_OR_NOT
def test_rows_without_a_first_value_need_no_comparable_rest(text, window):
    """``(price, record)`` finds the record with the highest price, although records cannot be compared."""
    rows = [(float("nan"), {"id": 1}), (float("nan"), {"id": 2}), (5, {"id": 3})]
    for order in permutations(rows):
        assert aggregated(order, window, **extremes(text)) == {"min": rows[2], "max": rows[2]}


class Detection:
    """Like a model of pydantic, it is iterable, and its ``==`` compares all fields."""

    def __init__(self, score, box):
        self.score, self.box = score, box

    def __iter__(self):
        return iter((self.score, self.box))

    def __lt__(self, other):
        return self.score < other.score

    def __eq__(self, other):
        return tuple(self) == tuple(other)

    __hash__ = None


class DetectionRow(namedtuple("DetectionRow", "score box")):
    def __lt__(self, other):
        return self.score < other.score

    def __gt__(self, other):
        return self.score > other.score


@EVERY_WINDOW
@TEXT_OR_NOT
@pytest.mark.parametrize("make", [Detection, DetectionRow])
def test_a_tie_needs_only_the_order(make, text, window):
    """``==`` raises for these values, because they contain arrays. The first value wins, and no record is rejected."""
    values = [make(90, np.array([place, 1])) for place in range(3)]
    found = aggregated(values, window, **extremes(text))
    assert found["min"] is found["max"] is values[0]


@EVERY_WINDOW
@pytest.mark.parametrize("shortest", [duration(1, "s"), timedelta(seconds=1)], ids=repr)
def test_a_quantile_of_whole_seconds_is_not_too_low(shortest, window):
    """The median of 1 s and 3 s is 2 s, and no quantile is below the shortest duration."""
    folds = {"median": fs.quantile("value", 0.5), "low": fs.quantile("value", 0.1)}
    found = aggregated([shortest, duration(3, "s")], window, **folds)
    assert found["median"] == timedelta(seconds=2)
    assert found["low"] >= shortest


@EVERY_WINDOW
def test_nanoseconds_do_not_overflow(window):
    """Neither a total nor the distance between two durations is limited to 292 years."""
    long = timedelta(days=200 * 365)
    value = pd.Timedelta(long).as_unit("ns")
    assert aggregated([value] * 4, window, sum=fs.sum("value"), mean=fs.mean("value")) == {
        "sum": 4 * long,
        "mean": long,
    }
    assert aggregated([-value, value], window, high=fs.quantile("value", 0.75)) == {"high": long / 2}


MUTABLE = pytest.mark.parametrize(
    "make",
    [np.array, pd.Series, list, deque, bytearray, lambda items: Counter(dict(enumerate(items)))],
    ids=["array", "Series", "list", "deque", "bytearray", "Counter"],
)


@EVERY_WINDOW
@MUTABLE
def test_a_sum_shares_nothing_with_a_record(make, window):
    """A reader may fill the same object for each record."""

    def refilled():
        block = make([0])
        for level in (1, 2, 3):
            block[0] = level
            yield block

    found = aggregated(refilled(), window, count=3, sum=fs.sum("value"))
    assert repr(found["sum"]) == repr(make([1]) + make([2]) + make([3]))


@MUTABLE
@pytest.mark.parametrize("others", [{}, {"n": fs.count()}], ids=["alone", "with count"])
def test_a_sum_shares_nothing_with_a_pane(make, others):
    """A program may modify a result, although the next sliding window needs the same total."""
    query = query_of(fs.Sliding(3, every=1), sum=fs.sum("value"), **others)
    panes = list(query.run([{"at": 0, "value": make([1])}]))
    panes[0].value["sum"][0] = 9
    assert [pane.value["sum"][0] for pane in panes] == [9, 1, 1]
