"""The harness of these benchmarks: it ends its processes, reports failures, and can miss a limit."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.backends import needs_compiled_backend
from tests.campaigns.common.figures import Figure, quantile
from tests.campaigns.common.processes import ROOT, HarnessError
from tests.campaigns.flock.capture import Datagram, PacketCapture
from tests.campaigns.flock.cluster import Instant, MemberConfig, TestCluster
from tests.campaigns.flock.namespaces import Hosts, available
from tests.campaigns.flock.oscillator import raw_ns
from tests.interpreters import Python

pytestmark = [pytest.mark.processes, needs_compiled_backend]

#: Starts two members, stops one of them, prints their process ids, and waits to be killed.
ABANDONED = """
import signal, sys
from tests.campaigns.flock.cluster import MemberConfig, TestCluster
cluster = TestCluster()
cluster.start(MemberConfig("a"), MemberConfig("b"))
cluster.members["b"].send_signal(signal.SIGSTOP)
print(*(one.pid for one in cluster.members.values()), flush=True)
sys.stdin.read()
"""


def _gone(pids: list[int]) -> bool:
    """Whether all processes have ended within ten seconds. Zombies count as ended."""
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        if not any(_runs(pid) for pid in pids):
            return True
    return False


def _runs(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def test_a_failed_measurement_leaves_no_process() -> None:
    """After an exception all members have ended, even one that was stopped."""
    pids: list[int] = []
    with pytest.raises(ZeroDivisionError), TestCluster() as cluster:
        cluster.start(MemberConfig("a"), MemberConfig("b"))
        cluster.members["b"].send_signal(signal.SIGSTOP)
        pids += [one.pid for one in cluster.members.values()]
        print(1 // 0)
    assert len(pids) == 2
    assert _gone(pids)


def test_a_killed_harness_leaves_no_process() -> None:
    """Members end with the process that started them, even if that is killed."""
    path = os.pathsep.join([str(ROOT), *filter(None, [os.environ.get("PYTHONPATH")])])
    harness = Python(
        "-P",
        "-c",
        ABANDONED,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": path},
        text=True,
    )
    assert harness.stdout is not None
    pids = [int(pid) for pid in harness.stdout.readline().split()]
    assert all(map(_runs, pids))
    harness.kill()
    harness.communicate()
    assert len(pids) == 2
    assert _gone(pids)


def test_errors_name_the_member() -> None:
    """The error contains the name of a member that refuses a command or has ended, and its message."""
    with TestCluster() as cluster:
        cluster.start(MemberConfig("a"))
        with pytest.raises(HarnessError, match="a: ValueError.*no such peer"):
            cluster.ask("a", "peers", peers=["no such peer"])
        cluster.members["a"].send_signal(signal.SIGTERM)
        with pytest.raises(HarnessError, match=r"a \(process \d+\) (ended|takes no commands)"):
            cluster.ask("a", "hello")
            cluster.ask("a", "hello")


def test_a_member_that_cannot_start() -> None:
    """The error contains the message of the member."""
    with TestCluster() as cluster, pytest.raises(HarnessError, match="cannot listen on"):
        cluster.start(MemberConfig("a", listen="192.0.2.1:7"))


@pytest.mark.skipif(not hasattr(os, "geteuid") or os.geteuid() != 0, reason="network namespaces need root")
def test_namespaces_are_taken_down() -> None:
    """After an exception no namespace is left."""
    refused = available()
    if refused is not None:
        pytest.skip(refused)

    def ours() -> list[str]:
        listed = subprocess.run(["ip", "netns", "list"], capture_output=True, text=True, check=True).stdout
        return [line for line in listed.splitlines() if line.startswith(f"flock-{os.getpid()}-")]

    with pytest.raises(ZeroDivisionError), Hosts(2):
        assert len(ours()) == 3
        print(1 // 0)
    assert ours() == []


def test_a_limit_can_be_missed() -> None:
    """A figure outside of its limits misses them, and so does one that is not a number. A figure without limits is only shown."""
    assert [Figure("x", value, most=1.0).met for value in (0.5, 1.0, 1.5, float("nan"))] == [True, True, False, False]
    assert [Figure("x", value, least=1.0).met for value in (0.5, 1.0, float("nan"))] == [False, True, False]
    assert Figure("x", 3.0).met is None
    assert quantile([], 99) != quantile([], 99), "the quantile of nothing is not a number"


def test_only_synchronised_members_count_in_a_skew() -> None:
    """The skew is that of synchronised members. The largest offset includes all members."""
    states = {"a": "synchronised", "b": "synchronised", "c": "joining"}
    instant = Instant(raw_ns(), {"a": 0, "b": 5, "c": 100}, states, 0.0)
    assert instant.pairs_ns() == [5]
    assert sorted(instant.pairs_ns(synchronised=False)) == [5, 95, 100]
    assert instant.pairs_ns(["a", "c"]) == []
    assert instant.max_skew_ns() == 100


@pytest.mark.skipif(not hasattr(os, "geteuid") or os.geteuid() != 0, reason="capturing packets needs root")
def test_all_datagrams_of_a_port_are_captured() -> None:
    """Datagrams that leave an address, or arrive there, are captured with the other address. Those of other addresses are not."""
    with ExitStack() as stack:
        one, other, stranger = (stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) for _ in range(3))
        one.bind(("127.0.0.1", 0))
        other.bind(("127.0.0.1", 0))
        stranger.bind(("127.0.0.9", one.getsockname()[1]))
        here, there = ("{}:{}".format(*each.getsockname()) for each in (one, other))
        leaving = stack.enter_context(PacketCapture(here))
        arriving = stack.enter_context(PacketCapture(here, incoming=True))
        for number in range(3):
            one.sendto(bytes([number]), other.getsockname())
            other.sendto(bytes([10 + number]), one.getsockname())
            stranger.sendto(b"x", other.getsockname())
        assert leaving.packets() == [Datagram(there, bytes([number])) for number in range(3)]
        assert arriving.packets() == [Datagram(here, bytes([10 + number])) for number in range(3)]
        assert leaving.packets() == []
