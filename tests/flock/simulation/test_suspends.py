"""A member accounts for a suspend that the kernel reports, and its peers correct what the report or its OS clock gets wrong."""

# pytest: slow

from random import Random

import pytest

from flocktime.simulation import simulate
from tests.flock.simulation.worlds import down, fault, shifted

SLEEP_AT_S = 30


def suspended(member, for_s, report_error_s=0.0):
    return fault([member], {"sleep": {"for_s": for_s, "report_error_s": report_error_s}}, SLEEP_AT_S)


def run(nodes, faults, seconds, seed, **fields):
    clocks = {"kept_right": True, "ntp_sd_ms": 0.25, "ntp_members": fields.pop("anchors", 0)}
    scenario = {"nodes": nodes, "seconds": seconds, "sample_every_s": 0.25, "clocks": clocks, "faults": faults}
    return simulate({**scenario, "traffic": {"messages_per_s": 2}, **fields}, seed)


@pytest.mark.parametrize("seed", range(20))
def test_any_machines_can_sleep_for_any_time(seed) -> None:
    """No message is refused, no timestamp is off, and no error bound is wrong, although each report is up to 2 s off."""
    random = Random(seed)
    nodes = random.choice([2, 3, 4, 7])
    lengths_s = [random.choice([0.05, 3, 40]) for _ in range(random.randint(1, nodes))]
    faults = [suspended(member, for_s, random.uniform(-min(for_s / 2, 2), 2)) for member, for_s in enumerate(lengths_s)]
    network = {"delay": random.choice(["lan", "wan"])}
    series = run(nodes, faults, 110, seed, network=network, anchors=random.choice([0, nodes])).series
    assert sum(sample.refused + sample.intervals_missed + sample.honest_accused for sample in series) == 0
    assert max(sample.true_error_us for sample in series) < 10_000


@pytest.mark.parametrize("nodes", [3, 5])
@pytest.mark.parametrize("wrong_from_s", [20, SLEEP_AT_S + 1], ids=["before the sleep", "during the sleep"])
@pytest.mark.parametrize("offset_s", [-3600, -1.5, -0.2, 0.2, 1.5, 3600])
def test_a_host_that_wakes_with_a_wrong_os_clock_is_outvoted(nodes, wrong_from_s, offset_s) -> None:
    """It has its peers' time 15 s after waking, and the peers never move."""
    outcome = run(nodes, [suspended(0, 20), shifted([0], offset_s, wrong_from_s)], 90, seed=1)
    assert max(sample.true_error_us for sample in outcome.series if sample.t_s > SLEEP_AT_S + 35) < 10_000
    assert max(sample.all_timestamp_skew_us or 0 for sample in outcome.series) < 10_000
    assert {member.state for member in outcome.members} == {"synchronised"}


@pytest.mark.parametrize("offset_s", [0.2, 1.5, 3600])
def test_an_os_clock_that_was_ahead_does_not_lengthen_the_sleep(offset_s) -> None:
    """Not even the first timestamp after the sleep is ahead."""
    outcome = run(5, [suspended(0, 20), shifted([0], offset_s, 20)], 60, seed=1)
    assert max(sample.true_error_us for sample in outcome.series) < 10_000


def test_a_sleep_does_not_excuse_a_bad_time_server() -> None:
    """All machines sleep for ten minutes, and a time server then sets them five minutes ahead. The usual wait applies."""
    faults = [*(suspended(member, 600) for member in range(4)), shifted(range(4), 300, from_s=SLEEP_AT_S + 599)]
    outcome = run(4, faults, SLEEP_AT_S + 660, seed=1, sample_every_s=2)
    assert max(sample.true_error_us for sample in outcome.series) < 10_000


def test_a_few_peers_complete_the_jump() -> None:
    """The member's OS clock is too far behind to confirm its sleep, and two of its four peers are down."""
    faults = [suspended(0, 20), shifted([0], -3600, from_s=20), down([3, 4], 20, 100)]
    outcome = run(5, faults, 90, seed=1)
    assert max(sample.true_error_us for sample in outcome.series if sample.t_s > SLEEP_AT_S + 35) < 10_000
