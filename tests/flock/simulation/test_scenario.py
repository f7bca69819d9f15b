"""Limits and verdicts: what passes, what is missed, and what needs more seeds."""

from __future__ import annotations

import dataclasses
import math
from random import Random
from typing import Any

import pytest

from flocktime.simulation import Limit, Scenario, ScenarioError, Verdict
from flocktime.simulation._scenario import MIN_SEEDS_FOR_MEDIAN, median_interval


def limit(**fields: Any) -> Limit:
    return Limit("skew", "µs", lambda run: None, **fields)


def test_the_worst_seed_decides() -> None:
    """A value may equal the maximum; a single larger one misses it."""
    assert Verdict(limit(maximum=5), (1.0, 5.0)).passed
    assert Verdict(limit(maximum=5), (1.0, 5.1)).passed is False
    verdict = Verdict(limit(maximum=5), (3.0, 1.0, 2.0))
    assert (verdict.worst, verdict.median) == (3.0, 2.0)


def test_a_missing_value_misses_the_limit() -> None:
    """One run without a value is enough."""
    assert Verdict(limit(maximum=5), (1.0, None)).passed is False
    assert Verdict(limit(maximum=5, by="median"), (1.0, None)).passed is False
    assert Verdict(limit(expected=1.0), (None,)).passed is False
    assert Verdict(limit(), (None,)).passed is None


def test_medians_need_enough_seeds() -> None:
    """With few seeds there is no verdict; with enough of them the worst one does not matter."""
    few = (1.0,) * (MIN_SEEDS_FOR_MEDIAN - 1)
    assert Verdict(limit(maximum=5, by="median"), few).passed is None
    assert Verdict(limit(maximum=5, by="median"), few).too_few
    assert Verdict(limit(maximum=5, by="median"), (*few, 99.0)).passed
    assert Verdict(limit(maximum=0.5, by="median"), (*few, 99.0)).passed is False


def test_expected_values() -> None:
    """The interval of the median must contain them, within the tolerance."""
    values = tuple(float(value) for value in range(20))
    assert Verdict(limit(expected=3.0), values).passed
    assert Verdict(limit(expected=2.9), values).passed is False
    assert Verdict(limit(expected=2.9, tolerance=0.2), values).passed
    assert Verdict(limit(expected=16.1), values).passed is False


@pytest.mark.parametrize(("count", "rank"), [(1, 0), (2, 0), (7, 0), (8, 0), (10, 0), (11, 0), (20, 3), (100, 36)])
def test_the_interval_of_a_median(count: int, rank: int, rng: Random) -> None:
    """It is the smallest range of ranks with a confidence of 99 %."""
    values = [float(value) for value in range(count)]
    rng.shuffle(values)
    assert median_interval(values) == (rank, count - 1 - rank)
    if count >= MIN_SEEDS_FOR_MEDIAN:
        outside = 2 * sum(math.comb(count, below) for below in range(rank + 1)) / 2**count
        assert outside <= 0.01 < outside + 2 * math.comb(count, rank + 1) / 2**count


def test_values_have_units() -> None:
    """Counts are integers, shares have four digits, a missing value is a dash."""
    assert limit().format(12.34) == "12.3 µs"
    assert dataclasses.replace(limit(), unit="").format(3.0) == "3"
    assert dataclasses.replace(limit(), unit="").format(0.76942) == "0.7694"
    assert limit().format(None) == "-"


def test_changes_apply_to_the_baseline() -> None:
    """A baseline gets the new size and duration, unless it has another size on purpose."""
    scenario = Scenario("name", "", {"nodes": 8, "seconds": 9}, (), baseline={"nodes": 8, "seconds": 9})
    changed = scenario.with_changes(nodes=5, seconds=3)
    assert changed.data == changed.baseline == {"nodes": 5, "seconds": 3}
    other = dataclasses.replace(scenario, baseline={"nodes": 64, "seconds": 9}).with_changes(nodes=5)
    assert other.baseline == {"nodes": 64, "seconds": 9}
    assert scenario.with_changes() == scenario


def test_scenarios_that_need_latencies() -> None:
    """They cannot run without; the delays are added to the other fields of the network."""
    scenario = Scenario("far", "", {"nodes": 8, "network": {"asymmetry_us": 1}}, (), needs_latencies=True)
    with pytest.raises(ScenarioError, match="far: needs measured round trips"):
        scenario.with_changes()
    changed = scenario.with_changes(delay={"matrix": {}})
    assert changed.data["network"] == {"asymmetry_us": 1, "delay": {"matrix": {}}}
