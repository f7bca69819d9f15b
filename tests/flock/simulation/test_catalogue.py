"""The catalogue: every scenario is valid, some pass, and their limits can be missed."""

# pytest: slow

from __future__ import annotations

import math
from random import Random
from typing import Any

import pytest

from flocktime.simulation import CATALOGUE, Run, Scenario, ScenarioError, find_scenario, simulate
from flocktime.simulation._limits import contraction_of_random_peers, contraction_of_ring, timestamps_moved_us
from tests.flock.simulation.worlds import AVERAGING

#: A single link, for scenarios that need measured ones.
NEAR = {"matrix": {"regions": ["here"], "links": [[{"min_ms": 0.2, "avg_ms": 0.3, "mdev_ms": 0.1}]]}}
GAIN = 0.3


def missed(scenario: Scenario, *runs: Run) -> list[str]:
    """The limits that these runs miss."""
    return [verdict.limit.name for verdict in scenario.judge(runs) if verdict.passed is False]


def test_every_scenario_is_complete() -> None:
    """It has a description and limits, and a baseline if and only if a limit needs one."""
    for name, scenario in CATALOGUE.items():
        assert name == scenario.name == scenario.data["name"]
        assert scenario.description
        names = [limit.name for limit in scenario.limits]
        compares = any(each.startswith("skew / ") or "moved" in each for each in names)
        assert compares == (scenario.baseline is not None), name


def test_unknown_names() -> None:
    """The error suggests similar names."""
    with pytest.raises(ScenarioError, match="'partitoin'; did you mean partition"):
        find_scenario("partitoin")
    with pytest.raises(ScenarioError, match=r"unknown scenario '\?'$"):
        find_scenario("?")


@pytest.mark.parametrize("name", [name for name, scenario in CATALOGUE.items() if not scenario.is_large])
def test_the_simulator_accepts_every_scenario(name: str) -> None:
    """All fields are known, and their values are within the simulator's limits."""
    CATALOGUE[name].with_changes(seconds=1, delay=NEAR if CATALOGUE[name].needs_latencies else None).run(1)


@pytest.mark.parametrize(
    "name",
    ["loopback", "runaway-4", "crash-loop-4", "boot-2051-4", "set-2051-4", "two", "three"]
    + ["hour-ahead", "set-ahead", "jump-ahead", "deployments", "slow-deployments"]
    + ["jitter", "jitter-pairs", "jitter-shrink", "jitter-peak"]
    + ["sleep", "sleep-apart", "sleep-misreported", "sleep-wrong-clock"]
    + ["two-2051", "three-2051", "two-and-two", "frozen", "cut-off", "pause", "restart", "overlay-6"],
)
def test_small_scenarios_pass(name: str) -> None:
    """All limits are met with the first two seeds."""
    scenario = find_scenario(name)
    runs = [scenario.run(seed) for seed in (1, 2)]
    assert missed(scenario, *runs) == [], f"flocktime sim --scenario {name} --seeds 2"


@pytest.mark.parametrize(("name", "from_s", "to_s"), [("deployments", 903, 1060), ("slow-deployments", 925, 1080)])
def test_known_refusals_between_right_os_clocks(name: str, from_s: int, to_s: int) -> None:
    """After a restart in a flock that is behind, members reject messages. The totals contain all of them."""
    outcome = find_scenario(name).run(1).outcome
    refusing = [sample for sample in outcome.series if sample.refused]
    assert all(from_s <= sample.t_s <= to_s for sample in refusing)
    assert outcome.totals.refused_honest > 0
    assert outcome.totals.refused_honest + outcome.totals.refused_joining == sum(each.refused for each in refusing)


@pytest.mark.parametrize("peers", [1, 4, 16])
def test_contraction_follows_the_formula(peers: int) -> None:
    """With eight seeds of synchronous rounds, the interval of the median contains the calculated value."""
    scenario = find_scenario(f"contraction-{peers}")
    verdicts = scenario.judge([scenario.run(seed) for seed in range(1, 9)])
    assert [verdict.passed for verdict in verdicts] == [True]


def run_of(scenario: Scenario, **changes: Any) -> Run:
    """The first seed of a scenario with other fields."""
    outcome = simulate({**scenario.data, **changes}, 1)
    return Run(outcome, None if scenario.baseline is None else simulate(scenario.baseline, 1))


class TestLimitsCanBeMissed:
    """Members without the flock's protection miss the limits."""

    def test_by_members_that_average_all_votes(self) -> None:
        """One member in 2051 moves all others."""
        scenario = find_scenario("runaway-8")
        assert "skew" in missed(scenario, run_of(scenario, gossip=AVERAGING, seconds=200))

    def test_by_members_that_never_steer(self) -> None:
        """OS clocks do not synchronise by themselves."""
        scenario = find_scenario("lan-8").with_changes(seconds=60)
        names = missed(scenario, run_of(scenario, gossip={"steer": False}))
        assert {"all within 1 ms", "timestamp error / skew"} <= set(names)

    def test_by_members_without_a_drift_limit(self) -> None:
        """The latest timestamp wins: a member in 2051 moves the timestamps of the other one."""
        scenario = find_scenario("two-2051")
        names = missed(scenario, run_of(scenario, gossip={"max_drift_ms": 1e12}))
        assert "timestamps moved from those of the OS clocks" in names

    def test_by_members_that_agree(self) -> None:
        """Two synchronised members are not undecided, and their timestamps are not those of their OS clocks."""
        scenario = find_scenario("two-2051")
        assert scenario.baseline is not None
        run = Run(simulate({**scenario.data, "faults": []}, 1), simulate({**scenario.baseline, "faults": []}, 1))
        assert "members that do not report the disagreement" in missed(scenario, run)
        moved = timestamps_moved_us(run)
        assert moved is not None
        assert moved > 1_000

    def test_by_a_run_that_ends_too_soon(self) -> None:
        """A member that is not synchronised again by the end misses the limit."""
        scenario = find_scenario("restart")
        assert "all synchronised again after" in missed(scenario, run_of(scenario, seconds=112))

    def test_by_a_partition_until_the_end(self) -> None:
        """Halves that are still apart when the run ends miss the limits."""
        scenario = find_scenario("partition")
        cut = [{"from_s": 5, "to_s": 60, "members": {"share": 0.5}}]
        run = run_of(scenario, nodes=8, seconds=60, partitions=cut)
        assert {"gap during the partition", "gap below 100 µs after"} <= set(missed(scenario, run))


def test_the_formula_for_random_peers(rng: Random) -> None:
    """It agrees with averaging plain numbers."""
    for peers in (1, 4, 16):
        values = [rng.gauss(0, 1) for _ in range(20_000)]
        after = [v + GAIN * sum(w - v for w in rng.sample(values, peers)) / (peers + 1) for v in values]
        left = math.dist(after, [0] * len(after)) / math.dist(values, [0] * len(values))
        assert left == pytest.approx(contraction_of_random_peers(peers), rel=0.02)


@pytest.mark.parametrize(("nodes", "strides"), [(24, (1, 5)), (64, (1, 15)), (64, (1, 3, 28))])
def test_the_formula_for_rings(nodes: int, strides: tuple[int, ...], rng: Random) -> None:
    """It agrees with averaging plain numbers for many rounds."""
    values = [rng.gauss(0, 1) for _ in range(nodes)]
    around = [offset for stride in strides for offset in (stride, -stride)]
    votes = len(around) + 1
    spreads = []
    for _ in range(240):
        values = [
            v + GAIN * sum(values[(place + offset) % nodes] - v for offset in around) / votes
            for place, v in enumerate(values)
        ]
        mean = sum(values) / nodes
        spreads.append(math.dist(values, [mean] * nodes))
    assert (spreads[239] / spreads[199]) ** (1 / 40) == pytest.approx(contraction_of_ring(nodes, strides), abs=1e-4)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_right_member_does_not_join_a_wrong_pair(seed: int) -> None:
    """It hears only two members that are an hour ahead and agree with their OS clocks. They have made no step that it missed."""
    pair = {"members": {"first": 2}}
    faults = [
        {**pair, "from_s": 300, "kind": {"os_shift": {"offset_s": 3600}}},
        {**pair, "from_s": 400, "to_s": 430, "kind": "restart"},
    ]
    partitions = [{"members": {"first": 3}, "from_s": 390, "to_s": 500}, {**pair, "from_s": 390, "to_s": 470}]
    data = {"nodes": 5, "seconds": 900, "clocks": {"kept_right": True}, "faults": faults, "partitions": partitions}
    assert all(abs(member.timestamp_offset_us) < 100_000 for member in simulate(data, seed).members[2:])


@pytest.mark.parametrize(
    ("nodes", "fault", "away", "from_s", "to_s", "recovers_s"),
    [
        (2, "pause", [0], 112, 127, 112),
        (2, "pause", [0], 126, 141, 120),
        (3, "pause", [1], 123, 223, 126),
        (4, "pause", [0, 1], 116, 156, 119),
        (4, "cut", [1], 118, 218, 114),
        (6, "pause", [0, 1, 3], 115, 215, 126),
        (6, "cut", [0], 113, 213, 116),
    ],
)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_all_members_step_or_none(nodes, fault, away, from_s, to_s, recovers_s, seed) -> None:
    """A bad time server recovers during the announcement of a step, while members are away. The flock stays one flock."""
    absence = {"members": {"list": away}, "from_s": from_s, "to_s": to_s}
    data = {"nodes": nodes, "seconds": 420, "clocks": {"kept_right": True}, "faults": [_bad_server_until(recovers_s)]}
    if fault == "cut":
        data["partitions"] = [absence]
    else:
        data["faults"].append({**absence, "kind": fault})
    members = simulate(data, seed).members
    offsets_us = [member.timestamp_offset_us for member in members]
    assert max(offsets_us) - min(offsets_us) < 100_000
    assert {member.state for member in members} == {"synchronised"}


def _bad_server_until(to_s: float) -> dict:
    return {"members": {"share": 1}, "from_s": 40, "to_s": to_s, "kind": {"os_shift": {"offset_s": 3600}}}


@pytest.mark.parametrize(("nodes", "cut", "from_s"), [(5, 2, 120.5), (6, 2, 120.5), (6, 3, 121), (8, 4, 121)])
def test_a_minority_does_not_stay_alone_after_a_step(nodes: int, cut: int, from_s: float) -> None:
    """Members are cut off just after they have promised the step, so only some others have heard that. All follow."""
    partitions = [{"members": {"first": cut}, "from_s": from_s, "to_s": 141}]
    data = {"nodes": nodes, "seconds": 300, "clocks": {"kept_right": True}, "gossip": {"signed": False}}
    for seed in range(1, 21):
        outcome = simulate({**data, "faults": [_bad_server_until(170)], "partitions": partitions}, seed)
        assert len({round(member.timestamp_offset_us / 1e6) for member in outcome.members}) == 1, seed
        assert {member.state for member in outcome.members} == {"synchronised"}, seed
        assert outcome.totals.clocks_backward == 0, seed


@pytest.mark.parametrize("new", [1, 2])
def test_new_members_do_not_join_a_faulty_pair(new: int) -> None:
    """They start in a partition in which they hear only two members that claim to be an hour ahead."""
    faults = [
        {"members": {"last": 2}, "kind": {"runaway": {"offset_s": 3600}}},
        {"members": {"list": [4, 3][:new]}, "kind": "restart", "from_s": 0.1, "to_s": 5},
    ]
    partitions = [{"members": {"last": 2 + new}, "from_s": 0, "to_s": 60}]
    data = {"nodes": 7, "seconds": 200, "clocks": {"kept_right": True}, "faults": faults, "partitions": partitions}
    for seed in range(1, 6):
        assert all(abs(member.timestamp_offset_us) < 100_000 for member in simulate(data, seed).members[:5]), seed


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(
    ("nodes", "fault", "cut_s"),
    [
        (4, {"members": {"last": 2}, "kind": "restart", "from_s": 200, "to_s": 205}, (240, 260)),
        (3, {"members": {"first": 1}, "kind": "move", "from_s": 230}, (180, 290)),
    ],
    ids=["half of the flock restarts", "an order on the wrong side"],
)
def test_one_order_brings_a_wrong_flock_back(nodes: int, fault: dict, cut_s: tuple[int, int], seed: int) -> None:
    """The flock has followed a bad server, and its first member is cut off for a while. It stays one flock."""
    faults = [_bad_server_until(150), fault, {"members": {"first": 1}, "kind": "move", "from_s": 400}]
    partitions = [{"members": {"first": 1}, "from_s": cut_s[0], "to_s": cut_s[1]}]
    data = {"nodes": nodes, "seconds": 600, "clocks": {"kept_right": True}, "faults": faults, "partitions": partitions}
    members = simulate(data, seed).members
    assert all(abs(member.timestamp_offset_us) < 100_000 for member in members)
    assert {member.state for member in members} == {"synchronised"}


def test_a_peer_that_returns_is_not_accused() -> None:
    """In this run, a member hears a former partner again after 215 s, and extrapolates from three old samples."""
    assert CATALOGUE["lan"].run(2).outcome.summary.honest_accused_max == 0
