"""Speed of operations on timestamps in both backends: ``pytest benches/python``."""

from __future__ import annotations

import copy
import pickle
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

import flocktime

if TYPE_CHECKING:
    from pytest_benchmark.fixture import BenchmarkFixture

#: Each conversion with its inverse.
FORMS = {
    "bytes": (lambda ts: ts.to_bytes(), lambda cls, value: cls.from_bytes(value)),
    "hex": (lambda ts: ts.to_hex(), lambda cls, value: cls.from_hex(value)),
    "str": (lambda ts: ts.to_str(), lambda cls, value: cls.from_str(value)),
    "json": (lambda ts: ts.to_json(), lambda cls, value: cls.from_json(value)),
    "int": (lambda ts: ts.to_int(), lambda cls, value: cls.from_int(value)),
    "datetime": (lambda ts: ts.to_datetime(), lambda cls, value: cls.from_datetime(value)),
    "uuid": (lambda ts: ts.to_uuid(), lambda cls, value: cls.from_uuid(value, max_epoch=1)),
}
COMPARISONS = {"lt": lambda a, b: a < b, "eq": lambda a, b: a == b, "ge": lambda a, b: a >= b}


@pytest.mark.benchmark(group="construct")
def test_construct(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """From its four fields, which are checked."""
    made = benchmark(
        type(timestamp), timestamp.physical_us, timestamp.logical, node=timestamp.node, epoch=timestamp.epoch
    )
    assert made == timestamp


@pytest.mark.benchmark(group="compare")
@pytest.mark.parametrize("how", COMPARISONS)
def test_compare(benchmark: BenchmarkFixture, timestamp: Any, how: str) -> None:
    """Two timestamps that differ only in the last bit."""
    other = type(timestamp)(timestamp.physical_us, timestamp.logical, node=timestamp.node + 1, epoch=timestamp.epoch)
    assert benchmark(COMPARISONS[how], timestamp, other) is (how == "lt")


@pytest.mark.benchmark(group="sort 1000")
def test_sort(benchmark: BenchmarkFixture, clock: Any) -> None:
    """A thousand timestamps in reverse order."""
    backwards = clock.now_many(1000)[::-1]
    assert benchmark(sorted, backwards) == backwards[::-1]


@pytest.mark.benchmark(group="hash")
def test_hash(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """As for a key of a dictionary."""
    assert isinstance(benchmark(lambda: hash(timestamp)), int)


@pytest.mark.benchmark(group="attributes")
def test_attributes(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """All four fields."""
    fields = benchmark(lambda: (timestamp.physical_us, timestamp.logical, timestamp.node, timestamp.epoch))
    assert fields == (1_795_400_000_123_456, 3, 0x2A, 1)


@pytest.mark.benchmark(group="to_x")
@pytest.mark.parametrize("form", FORMS)
def test_encode(benchmark: BenchmarkFixture, timestamp: Any, form: str) -> None:
    """Each encoding."""
    encode, _ = FORMS[form]
    assert benchmark(encode, timestamp) is not None


@pytest.mark.benchmark(group="from_x")
@pytest.mark.parametrize("form", FORMS)
def test_decode(benchmark: BenchmarkFixture, timestamp: Any, form: str) -> None:
    """Each encoding, with all checks."""
    encode, decode = FORMS[form]
    made = benchmark(decode, type(timestamp), encode(timestamp))
    assert made.physical_us == timestamp.physical_us


@pytest.mark.benchmark(group="refuse bytes")
def test_refuse(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """An error with its message, for input of fifteen bytes."""

    def refused() -> bool:
        try:
            type(timestamp).from_bytes(b"fifteen bytes..")
        except ValueError:
            return True
        return False

    assert benchmark(refused)


@pytest.mark.benchmark(group="arithmetic")
@pytest.mark.parametrize("what", ["difference", "sum"])
def test_arithmetic(benchmark: BenchmarkFixture, timestamp: Any, what: str) -> None:
    """The difference of two timestamps, and the sum of a timestamp and a duration."""
    second = timedelta(seconds=1)
    operations = {"difference": lambda: timestamp - timestamp, "sum": lambda: timestamp + second}
    assert benchmark(operations[what]) is not None


@pytest.mark.benchmark(group="pickle and back")
def test_pickle(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """Encode and decode, as a multiprocessing queue does."""
    if type(timestamp) is not flocktime.Timestamp:
        pytest.skip("pickle finds the class by name, and gets that of the other backend")
    assert benchmark(lambda: pickle.loads(pickle.dumps(timestamp))) == timestamp


@pytest.mark.benchmark(group="copy")
def test_copy(benchmark: BenchmarkFixture, timestamp: Any) -> None:
    """Returns the same object, because it is immutable."""
    assert benchmark(copy.copy, timestamp) is timestamp
