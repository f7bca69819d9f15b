"""Real members follow their reference, say when they are far from it, and can be moved there."""

# pytest: slow

from __future__ import annotations

from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from random import Random

import pytest

from flocktime import Clock, DriftError, FlockError, Timestamp
from flocktime.cli.main import main
from flocktime.flock import Flock
from flocktime.flock._problems import problems
from tests.flock.flocks import HOUR_S, KEY, ROUND_S, flocks, introduce, is_right, off_by, status_with, together
from tests.flock.virtual_time import VirtualTime, skewed
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")


def start_traffic(clocks: list[Clock], virtual_time: VirtualTime, rng: Random) -> list[Timestamp]:
    """Send a message between two of the clocks after each tick of a member. Each must be accepted, and timestamps must ascend.

    Returns a list that always contains the latest timestamp of each clock.
    """
    latest = [Timestamp.MIN] * len(clocks)

    def send() -> None:
        sender, receiver = rng.sample(range(len(clocks)), 2)
        sent = clocks[sender].now()
        received = clocks[receiver].update(sent)
        assert latest[sender] < sent < received > latest[receiver]
        latest[sender], latest[receiver] = sent, received

    virtual_time.after_tick = send
    return latest


@pytest.mark.parametrize("on_a_page", [False, True])
@pytest.mark.parametrize(("offset_s", "epoch"), [(-3 * HOUR_S, 0), (3 * HOUR_S, 1), (2, 1)])
def test_one_call_moves_the_flock(
    offset_s: int, epoch: int, on_a_page: bool, tmp_path: Path, virtual_time: VirtualTime, rng: Random
) -> None:
    """Timestamps ascend throughout, and end at true time. Only a step back begins an epoch."""
    page = tmp_path / "page" if on_a_page else None
    with off_by(offset_s, page=page) as members:
        clocks = [member.clock for member in members] + ([Clock.open(page)] if page else [])
        latest = start_traffic(clocks, virtual_time, rng)
        step = members[1].move_to_reference()
        until(lambda: all(clock.epoch >= epoch and is_right(clock) for clock in clocks))
        assert step is not None
        assert (round(step.by_us / 1e6), step.begins_epoch) == (-offset_s, epoch == 1)
        assert Timestamp.MIN not in latest
        assert [member.metrics()["flocktime_joint_steps_total"] for member in members] == [1.0] * 4
        assert {clock.epoch for clock in clocks} == {epoch}
        assert members[0].state == "synchronised"
        assert members[0].move_to_reference() is None
        assert members[0].move_to_reference(dry_run=True) is None


def test_each_member_logs_the_epoch_of_a_step_back(caplog: pytest.LogCaptureFixture) -> None:
    """A member begins the epoch by itself, or learns it from the packet of a member that was faster."""
    with off_by(HOUR_S) as members:
        members[0].move_to_reference()
        until(lambda: all(member.clock.epoch == 1 for member in members))
        nodes = [f"node {member.clock.node:012x}" for member in members]
    lines = [line for line in caplog.messages if "moved from epoch" in line]
    assert [sum(f"({node}) moved from epoch 0 to epoch 1" in line for line in lines) for node in nodes] == [1] * 4
    causes = {line.partition(": ")[2] for line in lines}
    steps = {f"{node} stepped back together with its flock" for node in nodes}
    packets = {f"it received a timestamp from {node}" for node in nodes}
    assert causes & steps
    assert causes <= steps | packets


def test_a_dry_run_changes_nothing() -> None:
    """It returns the step, and no member announces it."""
    with off_by(HOUR_S) as members:
        step = members[0].move_to_reference(dry_run=True)
        assert step is not None
        assert round(step.by_us / 1e6) == -HOUR_S
        first = members[0].status().round
        until(lambda: members[0].status().round > first + 3)
        assert [member.status().step for member in members] == [None] * 4


def test_a_flock_that_started_too_early_steps_by_itself() -> None:
    """Hosts start two minutes late, and their time service sets them right."""
    with off_by(-120, auto_step=True) as members:
        until(lambda: all(is_right(member.clock) for member in members))
        assert [member.clock.epoch for member in members] == [0] * 4


def test_a_distant_flock_says_so_and_accuses_no_host() -> None:
    """The status, the metric and the warning have the distance. The OS clocks agree, so none of them is wrong."""
    with off_by(HOUR_S) as members:
        first = members[0].status().round
        status = status_with(members[0], lambda status: status.round > first + 40 and status.quorum)
        assert (status.suspects_itself, status.wrong) == (False, ())
        assert members[0].metrics()["flocktime_reference_offset_seconds"] == pytest.approx(-HOUR_S, abs=0.1)
        warning = problems(status)["reference"]
        assert " s ahead of most OS clocks" in warning
        assert "flocktime move" in warning


def test_hosts_that_disagree_are_no_reference() -> None:
    """The order is refused with the number of clocks that agree."""
    sources = [skewed() for _ in range(4)]
    with ExitStack() as stack:
        members = [
            stack.enter_context(Flock("127.0.0.1:0", source=each, round=ROUND_S, anchor=False)) for each in sources
        ]
        introduce(members)
        together(members)
        for hours, source in enumerate(sources, 1):
            source.set_wall(hours * HOUR_S)
        status_with(members[0], lambda status: status.reference and status.reference.agreeing == 1 and status.quorum)
        with pytest.raises(FlockError, match="only 1 of 4 OS clocks agree"):
            members[0].move_to_reference()


@pytest.mark.parametrize(("options", "limit_s"), [({}, 0.1), ({"min_drift": 0.3}, 0.3)])
def test_the_drift_limit_after_synchronisation(options: dict[str, float], limit_s: float) -> None:
    """A host with ordinary NTP is accepted by default. A clock beyond ``min_drift`` is refused."""
    with flocks(4, **options) as members:
        together(members)
        clock = members[0].clock
        until(lambda: clock.max_drift is not None and clock.max_drift.total_seconds() == limit_s)
        clock.update(Clock(source=skewed(0.05)).now())
        with pytest.raises(DriftError):
            clock.update(Clock(source=skewed(HOUR_S)).now())


def output_of(command: list[str], capsys: pytest.CaptureFixture[str]) -> str:
    """Run a command that must succeed."""
    code, (output, errors) = main(command), capsys.readouterr()
    assert code == 0, errors
    return output


def test_the_command(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """It shows the step, makes it only with ``--yes``, and then finds nothing to do."""
    key_file = tmp_path / "key"
    key_file.touch(0o600)
    key_file.write_text(KEY)
    with off_by(3 * HOUR_S) as members:
        command = ["move", "--listen=127.0.0.1:0", f"--round={ROUND_S}", f"--key-file={key_file}"]
        command += [f"--peer={member.address}" for member in members]
        shown = output_of(command, capsys)
        assert "step back by 10,79" in shown or "step back by 10,800" in shown
        assert "Nothing was changed" in shown
        assert not is_right(members[0].clock)

        assert "Done: " in output_of([*command, "--yes"], capsys)
        until(lambda: all(member.clock.epoch and is_right(member.clock) for member in members))

        assert "Nothing to do" in output_of([*command, "--yes"], capsys)


def test_the_command_needs_the_key(capsys: pytest.CaptureFixture[str]) -> None:
    """Without it no member answers, and nothing moves."""
    with off_by(HOUR_S) as members:
        peers = [f"--peer={member.address}" for member in members]
        assert main(["move", "--yes", "--listen=127.0.0.1:0", f"--round={ROUND_S}", *peers]) == 1
        assert "no reply came" in capsys.readouterr().err
        assert not is_right(members[0].clock)


def test_a_member_that_ends_during_a_step() -> None:
    """Its clock accepts the timestamps of members that have stepped, but not for ever."""
    with off_by(-HOUR_S) as members:
        leaving = members[3]
        members[0]._member.order_step(dry_run=False)  # move_to_reference would return only after the step.
        until(lambda: leaving.clock.max_drift > timedelta(minutes=59))
        leaving.close()
        assert leaving.clock.max_drift <= timedelta(seconds=1)
