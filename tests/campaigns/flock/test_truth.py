"""The measurement of skew, checked with clocks whose errors are known."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

from flocktime.testing import SkewedSource
from tests.backends import needs_compiled_backend
from tests.campaigns.flock.cluster import Instant, MemberConfig, TestCluster
from tests.campaigns.flock.oscillator import mapped, raw_ns
from tests.waiting import until

pytestmark = [pytest.mark.processes, needs_compiled_backend]

#: The largest error of a measurement, nanoseconds. Skews of flocks are microseconds.
MAX_ERROR_NS = 1000


def _offset(instant: Instant, a: str = "a", b: str = "b") -> int:
    return instant.time_ns[a] - instant.time_ns[b]


def test_known_errors_are_measured() -> None:
    """Clocks that are 100 ppm fast and 60 ppm slow drift apart by 160 ppm, and a step of 1 ms shows as 1 ms. Both are measured to
    less than a microsecond."""
    with TestCluster() as cluster:
        # A lone member adjusts itself to its OS clock in each round, so the measurement lies within one long round.
        cluster.start(
            MemberConfig("a", offset_s=0.2, ppm=100.0, round=3600),
            MemberConfig("b", offset_s=-0.1, ppm=-60.0, round=3600),
        )
        until(lambda: all(answer["round"] > 0 for answer in cluster.ask_all("time_source").values()))
        statuses = cluster.ask_all("status")
        first, _ = cluster.sample(), cluster.sample()
        _, second = cluster.wait_for(lambda instant: instant.raw_ns - first.raw_ns > 1_000_000_000, 30)
        cluster.ask("a", "step", seconds=0.001)
        third = cluster.sample()
    # If a member's thread started over 100 ms late, the member has already measured a rate, with an error of a few ppm.
    assert all(abs(status["rate_ppm"]) < 20 for status in statuses.values()), statuses
    drift = (160 + statuses["a"]["rate_ppm"] - statuses["b"]["rate_ppm"]) * 1e-6
    drift_ns = (second.raw_ns - first.raw_ns) * drift
    bound_ns = first.error_ns + second.error_ns + third.error_ns + 10
    assert max(one.error_ns for one in (first, second, third)) < MAX_ERROR_NS
    assert abs(_offset(second) - _offset(first) - drift_ns) <= bound_ns
    stepped_ns = 1_000_000 + (third.raw_ns - second.raw_ns) * drift
    assert abs(_offset(third) - _offset(second) - stepped_ns) <= bound_ns
    assert abs(_offset(first) - 300_000_000) < 1_000_000, "the offsets at the start"


def test_the_mapping_of_a_skewed_counter() -> None:
    """H of a source with a known rate is calculated for any instant to within the stated error, also after a step and a pause."""
    rng = Random(20260101)
    for _ in range(5):
        ppm = rng.uniform(-100, 100)
        source = SkewedSource(rng.uniform(-1, 1), ppm)
        if rng.random() < 0.5:
            source.step(rng.uniform(-1, 1))
            source.freeze()
            source.thaw()
        mapping = mapped(source, ppm)
        assert mapping.error_ns < MAX_ERROR_NS, (
            "half of the duration of a reading, which is 0.8 us in Python on an idle machine"
        )
        for _ in range(100):
            before, h_ns, after = raw_ns(), source.raw_ns(), raw_ns()
            early, late = (at + mapping.h_ns(at) for at in (before, after))
            assert early - mapping.error_ns - 1 <= h_ns <= late + mapping.error_ns + 1


def test_two_measurements_agree() -> None:
    """The offset between two members is the same in their published lines and in their timestamps, to 20 us."""
    with TestCluster() as cluster:
        cluster.start(*(MemberConfig(f"m{at}", offset_s=0.05 * at, ppm=20.0 * at, round=0.05) for at in range(4)))
        cluster.connect()
        cluster.ask_all("ready", timeout=30.0)

        def measure_both() -> tuple[Instant, dict[str, float], dict[str, dict[str, Any]]] | None:
            _, instant = cluster.wait_for(lambda one: one.max_skew_ns() < 100_000, 30)
            offsets, answers = cluster.offsets_ns()
            # The members keep correcting their clocks, so measurements that are more than a round apart may differ.
            apart_ns = max(one["raw_ns"] for one in answers.values()) - instant.raw_ns
            return (instant, offsets, answers) if apart_ns < 50_000_000 else None

        instant, offsets, answers = until(measure_both)
    assert {one["state"] for one in answers.values()} == {"synchronised"}
    published_ns = instant.time_ns["m0"] - instant.time_ns["m3"]
    assert abs((offsets["m0"] - offsets["m3"]) - published_ns) < 20_000
