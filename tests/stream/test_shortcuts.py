"""Common values that skip the general conversions: conditions, tuples, text with a colon, and times that are digits."""

import math
from functools import reduce
from itertools import permutations, product
from operator import gt

import pytest

import flocktime.stream as fs
from flocktime.stream.folds._extremes import Readings, Tally, merged, state_of
from flocktime.stream.times import AFTER_ALL, Microseconds, Numbers
from tests.stream.results import folded


@pytest.mark.parametrize(
    ("values", "total", "mean"),
    [([True], 1, 1.0), ([False], 0, 0.0), ([True, None, False, math.nan], 1, 0.5), ([0.5, True], 1.5, 0.75)],
    ids=repr,
)
def test_conditions_are_counted(values, total, mean):
    """The sum of conditions is a number, even for a single record, and their mean is the share that is true."""
    assert repr(folded(fs.sum("value"), values)) == repr((total, 0))
    assert repr(folded(fs.mean("value"), values)) == repr((mean, 0))


def test_distinct_skips_none():
    """``None`` is neither a value nor a bad record, and 0 is a value."""
    for text in (False, True):
        assert folded(fs.distinct("value", text=text), [None]) == (0, 0)
        assert folded(fs.distinct("value", text=text), [None, 0, 7, None, 7]) == (2, 0)


def test_distinct_does_not_count_the_value_of_a_bad_record():
    """If a later fold rejects a record, its value is not counted, unless a good record repeats it."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(users=fs.distinct("user"), total=fs.sum("price"))
    records = [{"at": 1, "user": 1, "price": 1}, {"at": 1, "user": 2, "price": "free"}]
    for more, users in [([], 1), ([{"at": 1, "user": 2, "price": 1}], 2)]:
        (pane,) = query.run(records + more, aside=lambda _: None)
        assert pane.value["users"] == users


def test_a_tuple_that_cannot_be_compared_is_a_bad_record():
    """The aside has the error of any value that is no number, and the other tuples still have a maximum."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(top=fs.max("value"))
    asides = []
    (pane,) = query.run([{"at": 1, "value": value} for value in [(1, 2), (1, None), (1, 3)]], aside=asides.append)
    assert pane.value == {"top": (1, 3)}
    assert [str(aside.error) for aside in asides] == ["a value must be a number, not tuple"]


def test_text_with_a_colon_among_numbers():
    """Such text is one faulty cell in a column of decimal numbers, wherever it is."""
    for values in permutations(["9.5", "10.5", "22:13"]):
        assert folded(fs.max("value"), list(values)) == (10.5, 0)


def test_adding_text_equals_merging_its_state():
    """The state keeps all evidence about the column, because ``save`` stores it and later values can make it decisive."""
    add = fs.max("value").adding(lambda value: value)
    for values in product(["22:13", " 22:13", "22:14", "a:b", "c:d", "1:2.5", "10"], repeat=4):
        added = None
        for value in values:
            added = add(added, value, 0)
        states = [state_of(value, None, gt) for value in values]
        assert added == reduce(lambda earlier, later: merged(earlier, later, gt), states)


def test_the_state_of_tuples_counts_them():
    """Saved runs contain that count."""
    add = fs.max("value").adding(lambda value: value)
    assert add(add(None, (2,), 0), (1,), 0) == Readings((2,), None, Tally(others=2))


@pytest.mark.parametrize("digits", ["0123456789", "٠١٢٣٤٥٦٧٨٩", "०१२३४५६७८९"])
def test_times_that_are_digits(digits):
    """Decimal digits of any script and length are the same time as their integer."""
    scale = Microseconds("ms", step=10, offset=3)
    for length in range(1, 25):
        number = int(("1234567890" * 3)[:length])
        text = str(number).translate(str.maketrans("0123456789", digits))
        assert Numbers("ms").read(text) == number
        assert scale.read(text) == scale.read(number) == number * 1_000 - 3_000_000


@pytest.mark.parametrize("time", ["9" * 400, "²", AFTER_ALL << 1000], ids=["text", "superscript", "integer"])
def test_impossible_times_are_rejected(time):
    """Huge numbers and digits that are not decimal raise an error on both scales."""
    for scale in (Numbers("ms"), Microseconds("ms")):
        with pytest.raises((ValueError, OverflowError)):
            scale.read(time)
