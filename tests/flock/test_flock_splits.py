"""A split appears wherever an operator looks, with the right remedy. Healthy flocks stay quiet."""

# pytest: slow

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

import pytest

from flocktime.cli._shared.status_text import summary
from flocktime.cli.main import main
from flocktime.cli.node.output import TextOutput
from flocktime.flock import Flock, FlockState, JointStep, ReferenceStatus
from flocktime.flock._problems import LogSchedule, problems
from flocktime.web._clocks import clock_rows
from flocktime.web._verdict import judge
from tests.cli.statuses import ALONE, PEER
from tests.flock.flocks import ROUND_S, introduce, status_with, together
from tests.flock.virtual_time import skewed
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")

NEAR = replace(PEER, name="near:1", origin=1, verdict="good", offset_us=0.0, os_clock_us=0.0)
FAR = replace(NEAR, name="far:1", origin=2, state="joining", verdict="listening", offset_us=20e6)
THREE = replace(
    ALONE,
    state="synchronised",
    steering=True,
    round=60,
    voters=2,
    offset_us=0.0,
    os_offset_us=0.0,
    peers=(NEAR, replace(NEAR, origin=2)),
)
AHEAD = replace(THREE, reference_us=-8e6, reference=ReferenceStatus("absent", -8e6, 3, 3, 0, rounds_until_step=9))


@contextmanager
def split_flock(count: int, ahead: int, *, are_os_clocks_right: bool) -> Iterator[list[Flock]]:
    """The first members are five minutes ahead, because their counters have jumped or their OS clocks were always wrong."""
    sources = [skewed(300 if at < ahead and not are_os_clocks_right else 0) for at in range(count)]
    with ExitStack() as stack:
        members = [
            stack.enter_context(Flock("127.0.0.1:0", name=f"host-{at}", source=source, round=ROUND_S, anchor=False))
            for at, source in enumerate(sources)
        ]
        introduce(members)
        if are_os_clocks_right:
            together(members)
            for source in sources[:ahead]:
                source.step(300)
                source.set_wall(-300)
        yield members


@pytest.mark.parametrize(("count", "ahead", "are_os_clocks_right"), [(2, 1, True), (3, 1, True), (4, 2, False)])
def test_both_sides_report_a_split(
    count: int,
    ahead: int,
    are_os_clocks_right: bool,
    caplog: pytest.LogCaptureFixture,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """The log, the metric, the status, the live page and ``flocktime move`` show it. None blames a right OS clock."""
    remedy = "The OS clocks agree" if are_os_clocks_right else "Compare the OS clocks"

    def check(member: Flock) -> None:
        until(lambda: f"{member.name}: the flock is split" in caplog.text)
        until(lambda: member.metrics()["flocktime_split_seconds"] > 250)
        status = status_with(member, lambda status: remedy in problems(status).get("split", ""))
        shown = str(summary(status))
        assert "the flock is split" in shown
        assert "flocktime move" not in shown
        verdict = judge(status, clock_rows(status))
        assert verdict.title[0].startswith("The flock is split")
        assert verdict.remedy.startswith(remedy)

    with split_flock(count, ahead, are_os_clocks_right=are_os_clocks_right) as members:
        for member in members:
            check(member)
        peers = [f"--peer={member.address}" for member in members]
        assert main(["move", "--listen=127.0.0.1:0", f"--round={ROUND_S}", *peers]) == 1
    assert "flocktime move: the flock is split" in capsys.readouterr().err


def test_a_paused_member_is_the_one_to_restart() -> None:
    """Both sides name the member that has left the OS clocks, and its status shows that its OS clock is right."""
    assert problems(replace(THREE, peers=(NEAR, replace(FAR, offset_us=-20e6))))["split"].endswith("restart far:1")
    others = tuple(replace(peer, offset_us=20e6, os_clock_us=20e6) for peer in THREE.peers)
    paused = replace(THREE, state="joining", peers=others, offset_us=20e6, os_offset_us=20e6, suspects_itself=True)
    assert problems(paused)["split"].endswith("restart this member")
    assert "its OS clock agrees" in problems(paused)["suspects itself"]
    assert dict(summary(paused))["OS clock"].startswith("0.0 us")


@pytest.mark.parametrize(
    "changed", [{"state": "monitoring"}, {"state": "degraded"}, {"offset_us": None}, {"error_us": 20e6}]
)
def test_distant_peers_that_are_no_split(changed: dict[str, Any]) -> None:
    """A peer counts only if its timestamps should follow the flock, and are known to be far away."""
    assert "split" not in problems(replace(THREE, peers=(NEAR, replace(FAR, **changed))))


def test_an_outvoted_member_with_a_right_os_clock() -> None:
    """The live page does not ask anyone to correct that OS clock."""
    status = replace(THREE, peers=(NEAR, replace(FAR, state="degraded", verdict="wrong")))
    assert judge(status, clock_rows(status)).remedy.startswith("The OS clock is not the cause")


def test_only_a_lasting_split_is_logged() -> None:
    """It must last for 30 rounds without a break, and is then repeated every hour."""
    schedule, logged = LogSchedule(), []
    for second in range(100, 4000, 10):
        status = replace(THREE, round=second, peers=(NEAR, NEAR if second == 130 else FAR))
        logged += [second for text in schedule.due(status, second) if "is split" in text]
    assert logged == [170, 3770]


@pytest.mark.parametrize(("silences", "times"), [([0], 1), ([0, 60], 3), ([0, 0], 0), ([0, 60, 0], 0)])
def test_a_small_flock_gets_its_advice_once(
    silences: list[int], times: int, capsys: pytest.CaptureFixture[str]
) -> None:
    """A pair is advised once, and warned repeatedly if it has lost its third member. Three members log nothing."""
    peers = tuple(replace(NEAR, origin=number, silent_rounds=rounds) for number, rounds in enumerate(silences, 1))
    status = replace(THREE, peers=peers)
    schedule, node, logged = LogSchedule(), TextOutput(), []
    for hour in range(3):
        logged += schedule.due(status, 3600 * hour)
        node.summary(status)
    assert len(logged) == capsys.readouterr().out.count("warning:") == times


@pytest.mark.parametrize("steering", [False, True])
@pytest.mark.parametrize("state", ["alone", "joining", "undecided", "degraded"])
def test_an_unsynchronised_member_does_not_advise_a_move(state: FlockState, steering: bool) -> None:
    """Its own clock may be the cause of the distance from the reference."""
    assert "flocktime move" in str(problems(AHEAD))
    assert "flocktime move" not in str(problems(replace(AHEAD, state=state, steering=steering)))


def test_an_automatic_step_back_is_announced() -> None:
    """The warnings give its direction, and promise no epoch."""
    assert "9 more rounds, the flock steps back" in problems(AHEAD)["reference"]
    step = JointStep(at_us=1, by_us=-8_000_000, is_ordered=False, is_agreed=True)
    assert not step.begins_epoch
    assert "step back by 8.000 s, because it is ahead" in problems(replace(AHEAD, step=step))["step", 1]
