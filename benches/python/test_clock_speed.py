"""Speed of a clock's methods in both backends: ``pytest benches/python``."""

# The lambdas make the lookup of each method part of the measurement, as it is in a program.
# ruff: noqa: PLW0108

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pytest_benchmark.fixture import BenchmarkFixture


@pytest.mark.benchmark(group="now")
def test_now(benchmark: BenchmarkFixture, clock: Any) -> None:
    """On the OS clock."""
    assert benchmark(lambda: clock.now()) is not None


@pytest.mark.benchmark(group="now, Python source")
def test_now_on_a_python_source(benchmark: BenchmarkFixture, clock: Any) -> None:
    """With a Python function as the source, which the core calls for each reading."""
    own = type(clock)(source=lambda: 1_795_400_000_000_000_000)
    assert benchmark(lambda: own.now()) is not None


@pytest.mark.benchmark(group="update, old remote")
def test_update_with_an_old_timestamp(benchmark: BenchmarkFixture, clock: Any) -> None:
    """A received timestamp that is behind the clock, which is the usual case."""
    remote = type(clock)().now()
    assert benchmark(lambda: clock.update(remote)) > remote


@pytest.mark.benchmark(group="now and update, remote ahead")
def test_merge(benchmark: BenchmarkFixture, clock: Any) -> None:
    """A message from a clock that is 0.1 s ahead, so each merge moves the receiver."""
    sender = type(clock)()
    sender.update(clock.now() + timedelta(seconds=0.1))
    assert benchmark(lambda: clock.update(sender.now())) > sender.last


@pytest.mark.benchmark(group="round trip as text")
def test_round_trip_as_text(benchmark: BenchmarkFixture, backend: Any) -> None:
    """Issue, encode, decode and merge, as for a header."""
    sender, receiver = backend.Clock(), backend.Clock()
    assert benchmark(lambda: receiver.update(backend.Timestamp.from_str(str(sender.now())))) > sender.last


@pytest.mark.benchmark(group="round trip as bytes")
def test_round_trip_as_bytes(benchmark: BenchmarkFixture, backend: Any) -> None:
    """The same with 16 bytes."""
    sender, receiver = backend.Clock(), backend.Clock()
    assert benchmark(lambda: receiver.update(backend.Timestamp.from_bytes(sender.now().to_bytes()))) > sender.last


@pytest.mark.benchmark(group="update, refused")
def test_update_refused(benchmark: BenchmarkFixture, clock: Any, timestamp: Any) -> None:
    """A timestamp of the year 2051. Refusing many of them must be cheap."""
    remote = type(timestamp)(2_556_144_000_000_000, node=7)

    def refused() -> bool:
        try:
            clock.update(remote)
        except ValueError:
            return True
        return False

    assert benchmark(refused)


@pytest.mark.benchmark(group="offset_of")
def test_offset_of(benchmark: BenchmarkFixture, clock: Any) -> None:
    """Measure the offset of a remote timestamp."""
    remote = type(clock)().now()
    assert benchmark(lambda: clock.offset_of(remote)) is not None


@pytest.mark.benchmark(group="last")
def test_last(benchmark: BenchmarkFixture, clock: Any) -> None:
    """Read the state without changing it."""
    clock.now()
    assert benchmark(lambda: clock.last) is not None


@pytest.mark.benchmark(group="stats")
def test_stats(benchmark: BenchmarkFixture, clock: Any) -> None:
    """Read all counters."""
    assert benchmark(lambda: clock.stats()).resets == 0


@pytest.mark.benchmark(group="now_many(1000)")
def test_now_many(benchmark: BenchmarkFixture, clock: Any) -> None:
    """Issue a thousand timestamps at once."""
    assert len(benchmark(lambda: clock.now_many(1000))) == 1000


@pytest.mark.benchmark(group="update_many of 1000")
def test_update_many(benchmark: BenchmarkFixture, clock: Any) -> None:
    """Merge a thousand timestamps at once."""
    remotes = type(clock)().now_many(1000)
    assert benchmark(lambda: clock.update_many(remotes)) > remotes[-1]
