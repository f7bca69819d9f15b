"""``flocktime.testing``: the pytest fixtures."""

from __future__ import annotations

import pickle
from datetime import UTC, datetime

import pytest

from flocktime import Clock
from flocktime.testing import ManualSource, SkewedSource
from flocktime.testing.plugin import NODE, START_US
from tests.stamps import NOW_US, stamp


def test_the_time_of_the_source(manual_source: ManualSource) -> None:
    """``manual_source`` starts at the beginning of 2026."""
    assert manual_source() == START_US * 1000 == NOW_US * 1000
    assert datetime.fromtimestamp(START_US / 1_000_000, UTC) == datetime(2026, 1, 1, tzinfo=UTC)


def test_the_clock_reads_the_source(manual_clock: Clock, manual_source: ManualSource) -> None:
    """``manual_clock`` follows ``manual_source``, with a fixed node id."""
    assert manual_clock.now() == stamp(START_US, 0, node=NODE)
    manual_source.advance(5)
    assert manual_clock.now() == stamp(START_US + 5, 0, node=NODE)


def test_the_clock_is_named_after_the_test(manual_clock: Clock, request: pytest.FixtureRequest) -> None:
    """Logs and errors show which test it belongs to."""
    assert manual_clock.name == request.node.name == "test_the_clock_is_named_after_the_test"


@pytest.mark.parametrize("_time", range(2))
def test_every_test_has_its_own(_time: int, manual_clock: Clock, manual_source: ManualSource) -> None:
    """Changes in one test have no effect on others."""
    assert manual_clock.last is None
    assert manual_source() == START_US * 1000
    manual_clock.now()
    manual_source.advance(10)


@pytest.mark.parametrize("kind", [ManualSource, SkewedSource])
def test_the_class_of_a_source_can_be_pickled(kind: type) -> None:
    """A test can pass it to a worker process as a factory."""
    assert pickle.loads(pickle.dumps(kind)) is kind
