"""``flocktime node --page``: clocks of other processes follow the node through the page."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, NotReady
from tests.backends import needs_compiled_backend
from tests.cli.node_processes import PATIENCE_S, node
from tests.flock.flocks import flocks
from tests.interpreters import Python, run_python
from tests.waiting import until

pytestmark = [
    pytest.mark.processes,
    needs_compiled_backend,
]

#: Opens a page. For each input line it prints a timestamp, together with the raw monotonic clock that all processes share.
FOLLOWER = """
import json, sys, time
from flocktime import Clock, NotReady
clock = Clock.open(sys.argv[1])
last = clock.now()
def raw(): return time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
for line in sys.stdin:
    readings = []
    for _ in range(200):
        before, timestamp, after = raw(), clock.now(), raw()
        readings.append((after - before, (before + after) // 2, timestamp.physical_us))
        assert timestamp > last
        last = timestamp
    page = clock.page
    _, at, physical_us = min(readings)
    print(json.dumps([at, physical_us, timestamp.to_hex(), page.discipline, page.discipline_writer]), flush=True)
"""
#: Tolerance between two processes: timestamps are truncated to microseconds, and reading the clocks takes time.
CLOSE_US = 10.0
#: The flock's time may run this much faster than the raw clock: a slew of 500 ppm and the oscillator's error.
MAX_RATE = 700e-6


@dataclass(frozen=True)
class Reading:
    """The clock of a process: its offset to the raw clock at a time, its latest timestamp, and the member that it follows."""

    ahead_us: float
    at_us: float
    timestamp: str
    discipline: str
    writer: int


class Follower:
    """A process with a clock on the page."""

    def __init__(self, page: Path) -> None:
        self.process = Python("-P", "-c", FOLLOWER, str(page), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def read(self) -> Reading:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        print(file=self.process.stdin, flush=True)
        at_ns, physical_us, timestamp, discipline, writer = json.loads(self.process.stdout.readline())
        return Reading(physical_us - at_ns / 1e3, at_ns / 1e3, timestamp, discipline, writer)


@contextmanager
def _followers(page: Path) -> Iterator[list[Follower]]:
    running = [Follower(page) for _ in range(2)]
    try:
        yield running
    finally:
        for follower in running:
            follower.process.kill()
            follower.process.communicate()


def _arguments(members: list[Any], page: Path) -> list[str]:
    peers = [argument for member in members for argument in ("--peer", str(member.address))]
    return [*peers, "--page", str(page), "--anchor", "never"]


def _agreeing(followers: list[Follower]) -> list[Reading]:
    """A reading of each process. Their clocks show the same time."""
    readings = one, other = [follower.read() for follower in followers]
    assert abs(one.ahead_us - other.ahead_us) < CLOSE_US + MAX_RATE * abs(one.at_us - other.at_us)
    return readings


def _synchronised(followers: list[Follower], writer: int) -> None:
    """Wait until both are synchronised by this process. On a busy machine they may be "stale" for a while."""
    deadline_s = time.monotonic() + PATIENCE_S
    while True:
        readings = _agreeing(followers)
        assert {reading.writer for reading in readings} == {writer}
        disciplines = {reading.discipline for reading in readings}
        if disciplines == {"synchronised"}:
            break
        assert disciplines <= {"synchronised", "stale"}
        assert time.monotonic() < deadline_s
    assert readings[0].timestamp != readings[1].timestamp


def test_processes_follow_a_node_through_its_death(tmp_path: Path) -> None:
    """Clocks of two processes agree while a node publishes, after it was killed, and with the next node.

    When that stops, they are detached. Their timestamps never go back.
    """
    page = tmp_path / "page"
    with flocks(3) as members, _followers(page) as followers:
        with node(*_arguments(members, page)) as first:
            first.wait_state("synchronised")
            _synchronised(followers, first.process.pid)
            first.process.kill()
            first.process.wait()
        assert {reading.discipline for reading in _agreeing(followers)} <= {"synchronised", "stale"}
        with node(*_arguments(members, page)) as second:
            assert {follower.read().discipline for follower in followers} <= {"synchronised", "stale"}
            second.wait_state("synchronised")
            _synchronised(followers, second.process.pid)
            code, errors = second.stop(signal.SIGTERM)
            # A node explains its wait for the page if that takes more than a second, as it may on a busy machine.
            assert (code, [line for line in errors.splitlines() if "waiting for five rounds" not in line]) == (0, [])
        readings = [follower.read() for follower in followers]
        assert {reading.discipline for reading in readings} == {"detached"}
        assert max(reading.timestamp for reading in readings) < Clock.open(page).now().to_hex()


def test_a_node_refuses_timestamps_until_it_is_ready(tmp_path: Path) -> None:
    """With ``--until-ready raise``, clocks of the page raise while the peers do not answer. ``--min-drift`` reaches them too."""
    page, peers = tmp_path / "page", tmp_path / "peers"
    with socket.socket(type=socket.SOCK_DGRAM) as silent, flocks(3) as members:
        silent.bind(("127.0.0.1", 0))
        peers.write_text(f"127.0.0.1:{silent.getsockname()[1]}")
        options = ["--until-ready=raise", "--min-drift=0.3", "--no-auto-step", f"--peers-file={peers}"]
        with node(*_arguments([], page), *options) as running:
            clock = Clock.open(page)
            with pytest.raises(NotReady):
                clock.now()
            peers.write_text("\n".join(str(member.address) for member in members))
            running.wait_state("synchronised")
            until(lambda: clock.now() and clock.max_drift == timedelta(seconds=0.3))  # each reading renews the limit
            assert clock.now() < clock.now()


def test_a_paused_node_is_replaced(tmp_path: Path) -> None:
    """When a node continues after SIGSTOP, it reports the node that has taken its place; the page follows the other."""
    page = tmp_path / "page"
    with flocks(3) as members, node(*_arguments(members, page)) as first:
        os.kill(first.process.pid, signal.SIGSTOP)
        with node(*_arguments(members, page)) as second:
            os.kill(first.process.pid, signal.SIGCONT)
            first.wait(lambda event: event["event"] == "note" and str(second.process.pid) in event["message"])
            second.wait_state("synchronised")
            clock = Clock.open(page)
            until(lambda: clock.page and clock.page.discipline == "synchronised")
            assert clock.page is not None
            assert clock.page.discipline_writer == second.process.pid


def test_a_second_node_is_refused(tmp_path: Path) -> None:
    """It ends with 2 and names the process that publishes. So does a node whose page is another file."""
    page, other = tmp_path / "page", tmp_path / "other"
    other.write_text("something else")
    # The rounds are long, because a node that is paused for five of them is replaced.
    with node("--page", str(page), "--round", "1") as first:
        for path, words in (
            (other, "it is not a host page of flocktime"),
            (page, f"process {first.process.pid}"),
        ):
            command = ["-P", "-m", "flocktime", "node", "--listen", "127.0.0.1:0", "--page", str(path)]
            done = run_python(*command, check=False)
            assert (done.returncode, done.stdout) == (2, "")
            assert words in done.stderr
