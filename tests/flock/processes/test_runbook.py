"""The commands of the runbook for a wrong clock, run against services with real processes."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, Timestamp
from flocktime.cli._shared.tcp import parse_address
from flocktime.cli.status import ask
from flocktime.flock import Flock, FlockStatus, new_key
from flocktime.flock._problems import problems
from flocktime.testing import SkewedSource
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page.records import memory
from tests.flock.flocks import HOUR_S, ROUND_S, TIMEOUT_S, introduce, is_right, off_by, together
from tests.interpreters import Python, environment
from tests.repository import ROOT
from tests.waiting import until

pytestmark = [pytest.mark.processes, needs_compiled_backend]

RUNBOOK = (ROOT / "docs" / "operations/runbook-wrong-clock.md").read_text(encoding="utf-8")
ADVANCE_ON_PAGE, ADVANCE, SHOW_MOVE = re.findall(r"^```sh\n(.*?)^```", RUNBOOK, re.MULTILINE | re.DOTALL)
MOVE = f"{SHOW_MOVE.strip()} --yes"
VERIFY = 'flocktime status "$STATUS"'
#: Step 2 as an operator's script would do it.
ASK = """
flocktime status "$STATUS" --json | python3 -c '
import json, sys
status = json.load(sys.stdin)
print("state", status["state"])
print("epoch", status["epoch"])
print("timestamps_ahead_us", status["timestamps_ahead_us"])
print("wrong", *(each["name"] for each in status["wrong"]))
'
"""

KEY = new_key(1)
YEAR_2051 = Clock(source=SkewedSource(offset=25 * 365.25 * 86_400.0))


class Member:
    """A service with a flock: see ``flock_member``."""

    def __init__(self, name: str, policy: str = "trusting") -> None:
        env = environment(CLUSTER_KEY=KEY)
        self.process = Python(
            "-P",
            "-m",
            "tests.flock.processes.flock_member",
            name,
            policy,
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        started = self._line()
        self.address, self.status_address = str(started["address"]), str(started["status"])

    def _line(self) -> Any:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        assert line, "the service has ended"
        return json.loads(line)

    def tell(self, **request: Any) -> Any:
        assert self.process.stdin is not None
        self.process.stdin.write(json.dumps(request) + "\n")
        self.process.stdin.flush()
        return self._line()

    def now(self) -> Timestamp:
        return Timestamp.from_hex(self.tell(now=True))

    def status(self) -> FlockStatus:
        return ask(parse_address(self.status_address))[1]

    def end(self) -> None:
        self.process.kill()
        self.process.wait(TIMEOUT_S)
        for stream in (self.process.stdin, self.process.stdout):
            if stream is not None:
                stream.close()


class Shell:
    """Runs the commands of the runbook, like an operator of this cluster."""

    def __init__(self, folder: Path, addresses: list[str]) -> None:
        command = folder / "flocktime"
        # The only addition to the runbook: the rounds of the members, which are short.
        add_round = f'case "$1" in node | move) set -- "$@" --round {ROUND_S} ;; esac'
        command.write_text(f'#!/bin/sh\n{add_round}\nexec "{sys.executable}" -P -m flocktime "$@"\n')
        command.chmod(0o755)
        self._keys, self._peers = folder / "keys", folder / "peers"
        self._keys.write_text(KEY)
        self._keys.chmod(0o600)
        self._peers.write_text("".join(f"{address}\n" for address in addresses))
        self._path = os.pathsep.join([str(folder), str(Path(sys.executable).parent), os.environ["PATH"]])

    def environment(self, **values: str) -> dict[str, str]:
        given = {"PEERS_FILE": str(self._peers), "KEY_FILE": str(self._keys), "LISTEN": "127.0.0.1:0", "COLUMNS": "200"}
        return environment(PATH=self._path, **given, **values)

    def run(self, text: str, member: Member | None = None) -> tuple[int, str]:
        """Run a command for one member, or for the whole flock. Return its exit code and its output."""
        env = self.environment() if member is None else self.environment(STATUS=member.status_address)
        done = subprocess.run(["/bin/sh", "-c", text], env=env, capture_output=True, text=True, timeout=60, check=False)
        assert done.stderr == ""
        return done.returncode, done.stdout

    def status(self, member: Member) -> dict[str, str]:
        """The output of step 2 as a dictionary."""
        code, output = self.run(ASK, member)
        assert code == 0
        return dict(line.partition(" ")[::2] for line in output.splitlines())

    @contextmanager
    def advancing(self, epoch: int) -> Iterator[None]:
        """Run step 4, which announces the new epoch, until Ctrl-C."""
        env = self.environment(EPOCH=str(epoch))
        operator = subprocess.Popen(
            ["/bin/sh", "-c", f"exec {ADVANCE}"],
            env=env,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        assert operator.stderr is not None
        announcement = operator.stderr.readline()
        assert f"epoch {epoch + 1} begins at " in announcement, announcement
        assert announcement.endswith(": billing-3 was set to 2051\n")
        yield
        os.killpg(operator.pid, signal.SIGINT)
        operator.communicate(timeout=TIMEOUT_S)
        assert operator.returncode == 0


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[tuple[list[Member], Shell]]:
    """Five synchronised services that accept all timestamps."""
    with ExitStack() as stack:
        members = []
        for number in range(5):
            member = Member(f"service-{number}")
            stack.callback(member.end)
            members.append(member)
        for member in members:
            member.tell(peers=[other.address for other in members if other is not member])
        until(lambda: all(member.status().state == "synchronised" for member in members))
        yield members, Shell(tmp_path, [member.address for member in members])


def is_poisoned(member: Member) -> bool:
    return member.status().timestamps_ahead_us > 700_000_000 * 1_000_000


def is_back(member: Member, epoch: int) -> bool:
    """Whether its timestamps are of this epoch and close to its time."""
    status, ts = member.status(), member.now()
    assert status.time_us is not None
    return ts.epoch == epoch and abs(ts.physical_us - status.time_us) < 5_000_000


def test_the_runbook_repairs_a_cluster(cluster: tuple[list[Member], Shell]) -> None:
    """One timestamp of 2051 moves all five services to 2051. The commands of the runbook bring them back."""
    members, shell = cluster
    assert not any(map(is_poisoned, members))
    members[2].tell(receive=YEAR_2051.now().to_hex())
    until(lambda: all(map(is_poisoned, members)))
    poisoned = [member.now() for member in members]
    found = [shell.status(member) for member in members]
    assert {(each["state"], each["epoch"], each["wrong"]) for each in found} == {("synchronised", "0", "")}
    assert all(int(each["timestamps_ahead_us"]) > 700_000_000 * 1_000_000 for each in found)
    code, output = shell.run(VERIFY, members[0])
    assert "accepted timestamps from the future" in output
    with shell.advancing(max(int(each["epoch"]) for each in found)):
        until(lambda: all(is_back(member, 1) for member in members))
        for member in members:
            code, output = shell.run(VERIFY, member)
            assert (code, "epoch 1" in output, "warning" in output) == (0, True, False)
    assert max(poisoned) < min(member.now() for member in members)


def test_two_of_three_hosts_start_an_epoch(tmp_path: Path) -> None:
    """The command for host pages needs no quorum, refuses a lone host, and cures the stuck host when that returns."""
    pages = [tmp_path / f"{number}.page" for number in range(3)]
    shell = Shell(tmp_path, [])
    command = f"exec 2>&1; FLOCKTIME_PAGE='{pages[0]}'; {ADVANCE_ON_PAGE}"
    with ExitStack() as stack:
        members = [stack.enter_context(Flock("127.0.0.1:0", key=KEY, page=page, round=ROUND_S)) for page in pages]
        for shared in filter(None, map(memory, pages)):
            stack.callback(shared.unlink)
        stuck = members[2]
        wrong = Clock.open(pages[2], max_drift=None).update(YEAR_2051.now())
        assert f"delete {pages[2]} " in problems(stuck.status())["stuck"]
        assert "not synchronised" in shell.run(command)[1]
        introduce(members[:2])
        together(members[:2])
        until(lambda: shell.run(command)[0] == 0)  # on a busy machine, the page can be stale for a moment
        introduce(members)
        until(lambda: all(member.clock.epoch == 1 and is_right(member.clock) for member in members))
        assert wrong < stuck.clock.now()
        assert "stuck" not in problems(stuck.status())


def test_the_runbook_moves_a_flock(tmp_path: Path) -> None:
    """A flock is three hours ahead. The first command of step 7 changes nothing, and the second one brings it back."""
    with off_by(3 * HOUR_S, key=KEY) as members:
        shell = Shell(tmp_path, [str(member.address) for member in members])
        code, output = shell.run(SHOW_MOVE)
        assert code == 0
        assert output.splitlines()[-1] in RUNBOOK
        assert not any(is_right(member.clock) for member in members)
        before = max(member.clock.now() for member in members)
        code, output = shell.run(MOVE)
        assert (code, "Done" in output) == (0, True)
        until(lambda: all(member.clock.epoch and is_right(member.clock) for member in members))
        assert before < min(member.clock.now() for member in members)


def test_a_low_epoch_has_no_effect(cluster: tuple[list[Member], Shell]) -> None:
    """If the wrong timestamps are of epoch 1, ``EPOCH=0`` has no effect, and ``EPOCH=1`` repairs the cluster."""
    members, shell = cluster
    poison = Timestamp(YEAR_2051.now().physical_us, node=1, epoch=1)
    members[0].tell(receive=poison.to_hex())
    until(lambda: all(map(is_poisoned, members)))
    assert {shell.status(member)["epoch"] for member in members} == {"1"}
    with shell.advancing(0):
        before = [member.status().counters["accepted"] for member in members]
        until(
            lambda: all(
                now.status().counters["accepted"] > then + 20 for now, then in zip(members, before, strict=True)
            )
        )
        assert all(map(is_poisoned, members))
    with shell.advancing(1):
        until(lambda: all(is_back(member, 2) for member in members))


def test_late_members_reach_the_new_epoch(cluster: tuple[list[Member], Shell]) -> None:
    """A member that was stopped during two steps of the epoch catches up, and a new member starts in the new epoch."""
    members, shell = cluster
    stopped, others = members[4], members[:4]
    before = stopped.now()
    stopped.process.send_signal(signal.SIGSTOP)
    for epoch in (0, 1):
        with shell.advancing(epoch):
            until(lambda epoch=epoch: all(is_back(member, epoch + 1) for member in others))
    new = Member("new", "careful")
    try:
        new.tell(peers=[member.address for member in others])
        until(lambda: is_back(new, 2))
        until(lambda: new.status().state == "synchronised")
    finally:
        new.end()
    stopped.process.send_signal(signal.SIGCONT)
    until(lambda: is_back(stopped, 2))
    assert before < stopped.now()


def test_attackers_cannot_advance_the_epoch(cluster: tuple[list[Member], Shell]) -> None:
    """Packets of a higher epoch that are unsigned, signed with another key or replayed are refused and counted."""
    members, _ = cluster
    addresses = [member.address for member in members]
    for key, counter in ((None, "unauthenticated"), (new_key(1), "forged"), (new_key(2), "unknown_key")):
        with Flock("127.0.0.1:0", addresses, key=key, epoch=9, round=ROUND_S, name="intruder") as intruder:
            assert intruder.clock.now().epoch == 9
            until(lambda counter=counter: all(member.status().counters[counter] for member in members))
    recorded = _recorded(members[0], [other.address for other in members[1:]])
    with Flock("127.0.0.1:0", key=KEY, round=ROUND_S, name="elsewhere") as elsewhere, _sender() as sender:
        elsewhere.clock.now()
        targets = [str(elsewhere.address), *addresses[1:]]
        for packet in recorded * 20:
            for target in targets:
                host, _, port = target.rpartition(":")
                sender.sendto(packet, (host, int(port)))
        until(lambda: elsewhere.status().counters["received"] >= len(recorded) * 10)
        counters = elsewhere.status().counters
        assert counters["accepted"] == 0
        assert counters["unproven"] + counters["replayed"] == counters["received"]
        assert elsewhere.clock.epoch == 0
    until(lambda: [member.now().epoch for member in members] == [1] * 5)  # a paused member learns of epoch 1 later


def _recorded(member: Member, others: list[str]) -> list[bytes]:
    """Signed packets of epoch 1 that a member has sent to a socket of this test."""
    with _sender() as receiver:
        receiver.settimeout(TIMEOUT_S)
        member.tell(receive=Timestamp(member.now().physical_us, node=1, epoch=1).to_hex())
        assert member.now().epoch == 1
        host, port = receiver.getsockname()
        member.tell(peers=[*others, f"{host}:{port}"])
        return [receiver.recv(2048) for _ in range(5)]


@contextmanager
def _sender() -> Iterator[socket.socket]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as found:
        found.bind(("127.0.0.1", 0))
        yield found
