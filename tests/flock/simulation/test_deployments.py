"""A flock does no harm while a time service keeps every OS clock right."""

# pytest: slow

from __future__ import annotations

from statistics import mean

import pytest

from flocktime.simulation import simulate
from tests.flock.simulation.deployments import BOUND_MS, UNUSUAL_SHARE, USUAL_MS, Deployment, worst_error_ms
from tests.flock.simulation.worlds import down, fault, shifted

REPLAY = "replay a seed with: python -m benches simulation.deployments --count 1 --first SEED"


def pair(seconds, *faults, **clocks):
    return {
        "nodes": 2,
        "seconds": seconds,
        "sample_every_s": 5,
        "boot_within_s": 0.001,
        "clocks": {"kept_right": True, "ntp_sd_ms": 0.1, "rate_sd_ppm": 3, **clocks},
        "faults": faults,
    }


def above(limit_ms, excesses):
    return {seed: excess_ms for seed, excess_ms in excesses.items() if excess_ms > limit_ms}


def test_random_deployments(campaign) -> None:
    """Timestamps are never 10 ms further from true time than with plain clocks, and rarely 2 ms."""
    excesses = {seed: Deployment(seed).excess_ms() for seed in range(500 if campaign else 60)}
    assert not above(BOUND_MS, excesses), REPLAY
    assert len(above(USUAL_MS, excesses)) <= UNUSUAL_SHARE * len(excesses), REPLAY


@pytest.mark.parametrize("view", [3, 16])
def test_larger_flocks(view, campaign) -> None:
    """The bound also holds for larger flocks, and if each member polls only three peers."""
    for nodes in (10, 20, 50) if campaign else (10,):
        excesses = {seed: Deployment(seed, nodes, view).excess_ms() for seed in range(10 if campaign else 2)}
        assert not above(BOUND_MS, excesses), f"{REPLAY} --nodes {nodes} --view {view}"


def test_a_lone_member_scales_out() -> None:
    """An oscillator that has lost 288 ms in an hour alone does not move the flock that then forms."""
    assert worst_error_ms(pair(5100, down([1], 0, 3600), rate_mean_ppm=-80), seed=1) < USUAL_MS


def test_a_young_pair_scales_in() -> None:
    """The remaining member does not keep the inexact rate of the pair's only minute."""
    for seed in range(20):
        assert worst_error_ms(pair(1300, down([1], 0, 70), down([1], 130, 2000)), seed) < BOUND_MS, seed


def test_a_correction_at_boot_is_not_a_rate() -> None:
    """A time service removes an error of 5 ms, by a step or a fast slew, and the flock does not continue that movement."""
    steps = [[shifted([0, 1], -0.005, to_s=tenths / 10)] for tenths in range(1, 12)]
    slew = [shifted([0, 1], -0.005), fault([0, 1], {"os_slew": {"ppm": 500}}, to_s=10)]
    for correction in [*steps, slew]:
        assert worst_error_ms(pair(400, *correction), seed=1) < 7, correction


@pytest.mark.parametrize("age_s", [100, 1200])
@pytest.mark.parametrize("clocks", [{"kept_right": True, "ntp_sd_ms": 3}, {"offset_sd_ms": 2}])
def test_halves_stay_closer_than_their_os_clocks(clocks, age_s) -> None:
    """If the OS clocks are milliseconds apart, even a young flock holds throughout a partition of ten minutes."""
    cut = {"members": {"last": 3}, "from_s": age_s, "to_s": age_s + 600}
    scenario = {"nodes": 6, "seconds": age_s + 600, "sample_every_s": 20, "clocks": clocks, "partitions": [cut]}
    for seed in range(3):
        samples = simulate(scenario, seed).series
        assert max(sample.gap_ns for sample in samples if sample.gap_ns and sample.t_s > age_s) < 2e6, seed


@pytest.mark.parametrize("offset_s", [-3600, 3600])
def test_a_wrong_os_clock_does_not_pull_its_member_on_a_jittery_network(offset_s) -> None:
    """The member stays with its peers, although its OS clock is beyond all others."""
    scenario = {
        "nodes": 4,
        "seconds": 120,
        "network": {"delay": {"jitter": {"base_us": 15_000, "mean_us": 8_000}}},
        "clocks": {"kept_right": True, "ntp_sd_ms": 0.25},
        "faults": [shifted([0], offset_s, from_s=20)],
    }
    runs = [[member.timestamp_offset_us for member in simulate(scenario, seed).members] for seed in range(20)]
    assert abs(mean(wrong_us - mean(others_us) for wrong_us, *others_us in runs)) < 500
