"""Each fold of a stream over columns of many types."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from fractions import Fraction

import numpy as np

import flocktime.stream as fs
from tests.compatibility.programs import Results, at, attempt

NUMBERS = {
    "integers": [3, 1, 2],
    "large integers": [2**70, 1],
    "floats": [0.5, 2.25],
    "integers and floats": [1, 2.5],
    "booleans": [True, False, True],
    "decimals": [Decimal("0.10"), Decimal("0.25")],
    "fractions": [Fraction(1, 4), Fraction(1, 2)],
    "durations": [timedelta(seconds=1), timedelta(seconds=2)],
    "some None": [None, 4, None],
    "only None": [None],
    "some NaN": [float("nan"), 4.0],
    "infinity": [float("inf"), 4.0],
    "NumPy integers": [np.int32(3), np.int32(4)],
    "NumPy floats": [np.float32(0.5), np.float32(2)],
    "digits": ["10", "9"],
}
ORDERED = {
    "ISO text": ["2026-03-01T10:00:40Z", "2026-03-01T10:00:01Z"],
    "codes": ["100", "A17"],
    "tuples": [(2, "b"), (1, "z")],
    "bytes": [b"b", b"a"],
    "datetimes": [datetime(2026, 3, 2, tzinfo=UTC), datetime(2026, 3, 1, tzinfo=UTC)],
    "timestamps": [at(2), at(1)],
}


def _folded(fold: object, values: list[object]) -> tuple[object, int, list[str]]:
    """The result of one window, the number of its records, and the reasons of the records that were put aside."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(result=fold, n=fs.count())
    asides = []
    [pane] = query.run([{"at": second, "value": value} for second, value in enumerate(values)], aside=asides.append)
    return pane.value["result"], pane.value["n"], [aside.reason for aside in asides]


def sum_and_mean() -> Results:
    arrays = {"arrays": [np.array([1.0, 2.0]), np.array([3.0, 6.0])]}
    for label, values in (NUMBERS | arrays).items():
        yield f"sum of {label}", attempt(_folded, fs.sum("value"), values)
        yield f"mean of {label}", attempt(_folded, fs.mean("value"), values)


def min_and_max() -> Results:
    for label, values in (NUMBERS | ORDERED).items():
        yield f"min of {label}", attempt(_folded, fs.min("value"), values)
        yield f"max of {label}", attempt(_folded, fs.max("value"), values)


def numbers_among_text() -> Results:
    columns = {
        "one bad cell": ["9.5", "10.2", "ERR", "8.1"],
        "a repeated bad cell": ["ERR", "9", "ERR"],
        "a unit": ["9", "5 bar", "10"],
        "mostly numeric codes": ["100", "A17", "20", "007"],
        "titles": ["1984", "Emma", "Ulysses"],
    }
    for label, values in columns.items():
        yield label, [_folded(fold("value"), values)[0] for fold in (fs.min, fs.max)]


def other_folds() -> Results:
    values = ["7", None, np.int32(3), (1, 2)]
    yield "first", _folded(fs.first("value"), values)
    yield "last", _folded(fs.last("value"), values)
    yield "collect", _folded(fs.collect("value"), values)
    yield "apply", _folded(fs.apply(len, "value"), values)
    yield "a function as column", _folded(fs.sum(lambda record: record["value"] * 2), [1, 2])
    yield "a misspelt column", attempt(_folded, fs.sum("valeu"), [1, 2])


def own_fold() -> Results:
    class Distinct:
        def create(self) -> frozenset[str]:
            return frozenset()

        def add(self, state: frozenset[str], record: dict[str, str]) -> frozenset[str]:
            return state | {record["value"]}

        def merge(self, earlier: frozenset[str], later: frozenset[str]) -> frozenset[str]:
            return earlier | later

        def result(self, state: frozenset[str]) -> frozenset[str]:
            return state

    yield "distinct", _folded(Distinct(), ["a", "b", "a"])


def as_text() -> Results:
    columns = {"digits": ["9", "010", "10"], "markers": ["NA", "", "-"], "missing": [None, float("nan"), "1.0"]}
    for fold in (fs.min, fs.max, fs.distinct):
        for label, values in columns.items():
            yield f"{fold.__name__} of {label}", _folded(fold("value", text=True), values)
        yield f"{fold.__name__} without a bool", attempt(fold, "value", text="yes")
