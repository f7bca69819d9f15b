"""Several members on each host, as with pods. ``[6, 1, 1]`` lists the members of three hosts."""

# pytest: slow

from __future__ import annotations

import pytest

from flocktime.simulation import simulate
from tests.flock.simulation.histories import History, run
from tests.flock.simulation.worlds import fault, offsets_s, shifted

SEEDS = range(5)


def arriving(members, at_s=60):
    return fault(members, "restart", 0.001, at_s)


def outcome_of(hosts, seed, *faults, seconds=150):
    """Members issue no timestamps before they have joined, as with the wait of ``instrument``."""
    scenario = {"nodes": sum(hosts), "hosts": hosts, "seconds": seconds, "boot_within_s": 0, "faults": faults}
    return simulate(scenario | {"clocks": {"kept_right": True}, "traffic": {"messages_per_s": 0}}, seed)


@pytest.mark.parametrize("hosts", [[6, 1, 1, 1], [6, 1, 1], [8, 2, 2], [2, 1, 1], [24, 1, 1, 1, 1, 1]], ids=str)
@pytest.mark.parametrize(("offset_s", "at_s"), [(300, 60), (-300, 60), (2, 25), (0.4, 60)])
def test_the_pods_of_a_wrong_host_are_corrected(hosts, offset_s, at_s) -> None:
    """They arrive together at a running flock, and outnumber it. No right member is accused."""
    pods = range(hosts[0])
    for seed in SEEDS:
        outcome = outcome_of(hosts, seed, shifted(pods, offset_s), arriving(pods, at_s))
        assert offsets_s(outcome) == [0] * sum(hosts), f"seed {seed}"
        assert all(accused in pods for member in outcome.members for accused in member.accuses), f"seed {seed}"


@pytest.mark.parametrize("hosts", [[6, 2], [6, 3], [8, 5]], ids=str)
@pytest.mark.parametrize("is_flock_right", [True, False])
def test_one_host_against_another(hosts, is_flock_right) -> None:
    """Either may be wrong, so neither moves the other, as with plain clocks."""
    pods, flock = range(hosts[0]), range(hosts[0], sum(hosts))
    for seed in SEEDS:
        outcome = outcome_of(hosts, seed, shifted(pods if is_flock_right else flock, 300), arriving(pods))
        states = [member.state for member in outcome.members]
        assert states == ["undecided"] * hosts[0] + ["synchronised"] * hosts[1], f"seed {seed}"
        assert {offsets_s(outcome)[member] for member in (flock if is_flock_right else pods)} == {0}, f"seed {seed}"


def test_a_restart_does_not_end_the_tie() -> None:
    """The pods of the wrong host wait beside a flock of two, one of whose members is replaced."""
    for seed in SEEDS:
        outcome = outcome_of([6, 2], seed, shifted(range(6), 300), arriving(range(6)), fault([7], "restart", 90, 92))
        assert offsets_s(outcome)[6:] == [0, 0], f"seed {seed}"


#: Version 0.2.0 corrects the wrong hosts in each of these situations. A wider rule of one vote per host does not.
CORRECTED = {
    "two wrong hosts join a crowded host": ([5, 1, 1], [shifted([5, 6], 5), arriving([5, 6])]),
    "a cold start with a small wrong host": ([4, 1], [shifted([4], 5)]),
    "a cold start with two different errors": ([5, 1, 1], [shifted([5], 3), shifted([6], -2)]),
    "a cold start with two equal errors": ([7, 1, 1], [shifted([7, 8], 5)]),
    "a cold start with a peer down": ([4, 1, 1, 1], [shifted([4], 0.2), shifted([5], 5), arriving([6], 140)]),
    "a wrong host joins while one is down": (
        [4, 1, 1],
        [fault([4], "restart", 30, 140), shifted([5], 5), arriving([5])],
    ),
    "a wrong host joins a very crowded flock": ([40, 1, 1], [shifted([41], 5), arriving([41])]),
    "a few wrong pods join a crowded host": ([5, 2], [shifted([5, 6], 5), arriving([5, 6])]),
    "a right host joins a flock that no OS clock confirms": (
        [6, 1, 1],
        [shifted([6, 7], -5), shifted([6, 7], 9, 50), arriving(range(6))],
    ),
    "two right hosts join a late host": ([2, 3, 3], [shifted([0, 1], -5), arriving(range(2, 8))]),
}


@pytest.mark.parametrize(("hosts", "faults"), CORRECTED.values(), ids=CORRECTED)
def test_most_members_still_correct_the_others(hosts, faults) -> None:
    """Members count singly, unless the new members of one host contradict a running flock."""
    for seed in SEEDS:
        outcome = outcome_of(hosts, seed, *faults, seconds=130)
        running = [member for member in outcome.members if member.state != "down"]
        assert {member.state for member in running} == {"synchronised"}, f"seed {seed}"
        assert max(abs(member.timestamp_offset_us) for member in running) < 50_000, f"seed {seed}"


def test_a_new_host_is_ready_while_one_of_three_is_down() -> None:
    """It needs less than the default wait of ``instrument``."""
    for seed in SEEDS:
        outcome = outcome_of([1, 1, 1], seed, arriving([0], 40), fault([2], "restart", 30, 99), seconds=60)
        assert outcome.members[0].joined_s < 7, f"seed {seed}"


def test_two_new_hosts_of_three_do_not_hurry() -> None:
    """A time service that corrects them in their first seconds still decides the flock's time."""
    for seed in SEEDS:
        outcome = outcome_of([1, 1, 1], seed, shifted(range(3), 300, to_s=7), arriving([2], 30), seconds=60)
        assert offsets_s(outcome) == [0, 0, 0], f"seed {seed}"


def test_routine_histories() -> None:
    """Deployments, partitions and pauses leave no trace."""
    histories = [History(seed, containers=True) for seed in range(1, 30)]
    routine = [history for history in histories if history.is_routine]
    assert routine and [history.seed for history in routine if run(history).problems] == []


@pytest.mark.parametrize("fields", [{"hosts": [3, 2]}, {"hosts": [2], "clocks": {"on_one_host": 2}}])
def test_hosts_that_contradict_other_fields(fields) -> None:
    """The error names the field."""
    with pytest.raises(ValueError, match="hosts"):
        simulate({"nodes": 4, "seconds": 5, **fields})
