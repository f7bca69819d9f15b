"""A flock of any size returns to right OS clocks without an operator."""

# pytest: slow

from __future__ import annotations

import pytest

from flocktime.simulation import simulate
from tests.flock.simulation.histories import History, problems, run
from tests.flock.simulation.worlds import fault, offsets_s, shifted
from tests.reach import sometimes


def paused(members, at_s, for_s):
    """A hypervisor stops these machines with their counters."""
    return [fault(members, kind, at_s, at_s + for_s) for kind in ("pause", {"freeze": {"for_s": for_s}})]


def outcome_of(nodes, seconds, *faults, **fields):
    return simulate({"nodes": nodes, "seconds": seconds, "clocks": {"kept_right": True}, "faults": faults, **fields})


def test_random_histories() -> None:
    """Routine operation leaves no trace. After other faults, the flock is at worst far from true time as a whole, and rarely."""
    far = []
    for seed in range(1, 41):
        history = History(seed)
        found = run(history).problems
        replay = f"python -m benches simulation.histories --first {seed} --count 1"
        assert "backward" not in found, replay
        sometimes(history.is_routine and not found, "a routine history without problems")
        sometimes(not history.is_routine and not found, "a recovery from other faults")
        if found and not run(history, steer=False).problems:
            assert found == {"far"} and not history.is_routine, replay
            far.append(seed)
    assert len(far) <= 2, far


@pytest.mark.parametrize("auto_step", [True, False])
@pytest.mark.parametrize(("nodes", "members"), [(2, [0]), (3, [0]), (3, [0, 1]), (4, [0, 1]), (6, [0, 1, 2])])
def test_paused_machines_catch_up(nodes, members, auto_step) -> None:
    """Without a quorum, they jump to the peers that kept running."""
    assert not problems(outcome_of(nodes, 420, *paused(members, 300, 20), gossip={"auto_step": auto_step}))


def test_a_paused_majority_does_not_wait_for_an_hour() -> None:
    """The member that kept running shows that the OS clocks are right."""
    assert not problems(outcome_of(4, 1200, *paused(range(3), 1000, 5)))


@pytest.mark.parametrize("nodes", [2, 3])
def test_a_flock_that_is_ahead_does_not_split(nodes) -> None:
    """A paused member and restarted members return to the flock's time, although no OS clock confirms it."""
    ahead = shifted(range(nodes), 200, to_s=30)
    for faults in (paused([0], 100, 20), [fault(range(nodes - 1), "restart", 100, 130)]):
        assert offsets_s(outcome_of(nodes, 200, ahead, *faults)) == [200] * nodes


@pytest.mark.parametrize("nodes", [2, 3, 4])
def test_a_member_that_is_ahead_comes_back(nodes) -> None:
    """Its counter has jumped by 40 s, which a slew would need too long for."""
    assert not problems(outcome_of(nodes, 320, fault([0], {"step": {"by_s": 40, "every_s": 1000}}, 100)))


def test_a_bad_server_cannot_end_a_split_at_its_own_time() -> None:
    """The paused member goes to its peer, and neither follows the OS clocks."""
    assert offsets_s(outcome_of(2, 1000, shifted([0, 1], 10_800, 600), *paused([0], 650, 20))) == [0, 0]


@pytest.mark.parametrize("nodes", [2, 3, 4, 16])
@pytest.mark.parametrize("ahead_s", [1, 59])
def test_a_small_step_back(nodes, ahead_s) -> None:
    """It begins no epoch, and no message is refused while timestamps stand still."""
    outcome = outcome_of(nodes, 240, shifted(range(nodes), ahead_s, to_s=30), traffic={"messages_per_s": 10})
    assert not problems(outcome)
    assert {member.epoch for member in outcome.members} == {0}
    assert sum(sample.refused for sample in outcome.series) == 0


@pytest.mark.parametrize(("nodes", "members"), [(2, [0]), (3, [0]), (4, [0, 1]), (5, [0, 1, 2])])
def test_restarts_before_a_step_back_is_undone(nodes, members) -> None:
    """The flock has followed a bad time server. Members that start on corrected OS clocks are neither refused nor refuse."""
    faults = shifted(range(nodes), -50, 50, 200), fault(members, "restart", 205, 210)
    outcome = outcome_of(nodes, 400, *faults, traffic={"messages_per_s": 10})
    assert not problems(outcome)
    assert sum(sample.refused for sample in outcome.series) == 0


def test_a_deployment_passes_on_the_time_before_the_step_back() -> None:
    """A member that has started since the step accepts timestamps of that time too."""
    restarts = fault([0], "restart", 180, 182), fault([1], "restart", 240, 242)
    outcome = outcome_of(4, 400, shifted(range(4), -50, 50, 230), *restarts, traffic={"messages_per_s": 10})
    assert not problems(outcome)
    assert sum(sample.refused for sample in outcome.series if sample.t_s > 190) == 0


@pytest.mark.parametrize(("members", "server_s"), [([0, 1, 2, 3], 20), ([0, 1, 2], 50)])
def test_a_step_back_does_not_admit_other_wrong_times(members, server_s) -> None:
    """The limit rises only for the flock's former time, and only if no OS clock contradicts it."""
    faults = shifted(range(4), 50, to_s=30), shifted(members, server_s, 300, 330), fault([0], "restart", 305, 307)
    assert offsets_s(outcome_of(4, 315, *faults, traffic={"messages_per_s": 10}))[1:] == [0] * 3


@pytest.mark.parametrize("nodes", [2, 3, 4, 5])
def test_a_member_that_restarts_while_timestamps_stand_still(nodes) -> None:
    """It accepts its peers' timestamps as soon as it has heard them."""
    faults = shifted(range(nodes), 55, to_s=30), fault([0], "restart", 130, 135)
    outcome = outcome_of(nodes, 240, *faults, traffic={"messages_per_s": 10}, sample_every_s=0.5)
    assert not problems(outcome)
    assert sum(sample.refused for sample in outcome.series if sample.t_s > 135.5) == 0


def test_a_member_that_misses_the_step_back_begins_no_epoch() -> None:
    """It follows when it is connected again."""
    cut = {"members": {"last": 1}, "from_s": 80, "to_s": 200}
    outcome = outcome_of(5, 360, shifted(range(5), 8, to_s=30), partitions=[cut])
    assert not problems(outcome)
    assert {member.epoch for member in outcome.members} == {0}


@pytest.mark.parametrize(("ahead_s", "auto_step"), [(8, False), (61, True)])
def test_no_step_back(ahead_s, auto_step) -> None:
    """It can be turned off, and never exceeds a minute."""
    outcome = outcome_of(4, 400, shifted(range(4), ahead_s, to_s=30), gossip={"auto_step": auto_step})
    assert offsets_s(outcome) == [ahead_s] * 4


@pytest.mark.parametrize("nodes", [3, 4, 8])
@pytest.mark.parametrize("offset_s", [-300, -2, 2, 300])
def test_a_wrong_start_is_outvoted_quickly(nodes, offset_s) -> None:
    """All members are ready within 8 s, at the right time, and the others name the wrong host."""
    outcome = outcome_of(nodes, 60, shifted([0], offset_s), traffic={"messages_per_s": 0})
    assert max(member.joined_s for member in outcome.members) < 8
    assert offsets_s(outcome) == [0] * nodes
    assert [member.accuses for member in outcome.members[1:]] == [(0,)] * (nodes - 1)


@pytest.mark.parametrize(("nodes", "wrong"), [(10, 3), (13, 4), (16, 5)])
def test_wrong_hosts_that_meet_first_issue_no_timestamps(nodes, wrong) -> None:
    """They agree with each other while the flock forms, which must not leave their timestamps in the future."""
    scenario = {
        "nodes": nodes,
        "seconds": 15,
        "clocks": {"kept_right": True},
        "traffic": {"messages_per_s": 0},
        "faults": [shifted(range(wrong), 300)],
    }
    for seed in range(10):
        assert offsets_s(simulate(scenario, seed)) == [0] * nodes, f"seed {seed}"


def test_one_host_does_not_outvote_another() -> None:
    """Two members that share a wrong OS clock are one witness."""
    outcome = outcome_of(3, 60, shifted([0, 1], 300), clocks={"kept_right": True, "on_one_host": 2})
    assert {member.state for member in outcome.members} == {"undecided"}


def test_two_restarted_members_do_not_outvote_the_third() -> None:
    """Their hosts were set by a bad time server, and they join the third member once it has recovered."""
    faults = shifted([0, 1], 10_800, 100, 200), fault([0, 1], "restart", 120, 130)
    assert not problems(outcome_of(3, 300, *faults, traffic={"messages_per_s": 0}))


@pytest.mark.parametrize("second_s", [43, 45, 50])
def test_a_pair_settles_after_a_quick_deployment(second_s) -> None:
    """The two members do not wait for each other's votes in turns."""
    restarts = fault([0], "restart", 40, 42), fault([1], "restart", second_s, second_s + 2)
    assert {sample.synchronised for sample in outcome_of(2, 150, *restarts).series[100:]} == {2}


@pytest.mark.parametrize(("server_s", "until_s"), [(3600, 460), (-3600, 405)])
def test_one_liar_of_four_cannot_end_a_split(server_s, until_s) -> None:
    """That holds even if another member is down, and a bad time server makes the lie plausible."""
    lie = fault([3], {"constant": {"offset_ms": 3_000_000}}, 410, 460)
    outcome = outcome_of(4, 600, shifted(range(4), server_s, 400, until_s), lie, fault([0], "restart", 390, 470))
    assert offsets_s(outcome) == [0] * 4


def test_the_last_two_members_of_five_come_together() -> None:
    """One peer is enough in the end, although the lists still contain the members that are gone."""
    assert not problems(outcome_of(5, 700, fault([2, 3, 4], "restart", 100, 10_000), *paused([0], 200, 90)))
