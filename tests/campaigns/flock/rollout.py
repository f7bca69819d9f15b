"""A flock whose members are replaced one after the other, and what was observed meanwhile."""

from __future__ import annotations

import sys
import time
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from flocktime import Timestamp
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.cluster import MemberConfig, pause

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.campaigns.flock.cluster import TestCluster
    from tests.campaigns.flock.options import Options

__all__ = ["Observed", "Rollout"]

#: A verdict lasts for at least a round, so two looks in a round miss none.
LOOKS_PER_ROUND = 2
READY_ROUNDS = 120
#: Dozens of members run at once, so each issues only 500 timestamps a second.
TICK_PAUSE_S = 0.02


@dataclass
class Observed:
    """What happened in one phase of a rollout.

    Attributes:
        skew_ns: the largest skew between synchronised members.
        accusations: who called whom wrong.
        unsynchronised: members that had been ready and were then in another state than ``synchronised``.
        ready_s: how long ``ready()`` took for each restarted member.
        stuck: the member that did not become ready, if there was one.
    """

    skew_ns: int = 0
    accusations: set[str] = field(default_factory=set)
    unsynchronised: set[str] = field(default_factory=set)
    ready_s: list[float] = field(default_factory=list)
    stuck: str | None = None


class Rollout:
    """Starts, watches and replaces the members of one flock. Observations are added to the current phase."""

    def __init__(self, cluster: TestCluster, options: Options) -> None:
        self._cluster, self._options = cluster, options
        self._ready: set[str] = set()
        self._last: dict[str, Timestamp] = {}
        self._observed = Observed()
        self.phases: dict[str, Observed] = {}
        self.statuses: dict[str, dict[str, Any]] = {}
        self.timestamps = self.backward = 0

    def start(self, size: int, ahead_s: float, python: str) -> None:
        """Start a flock whose time is ``ahead_s`` ahead of its OS clocks.

        The members synchronise on wrong OS clocks, which are then set to the machine's clock. So a successor without an offset
        sees the same OS clock as its predecessor. Automatic steps are off, so that the flock has to slew.
        """
        common = MemberConfig("", offset_s=ahead_s, round=self._options.round_s, python=python, auto_step=False)
        self._cluster.start(*(replace(common, name=f"m{at}") for at in range(size)))
        self._cluster.connect()
        self._cluster.ask_all("tick_when_ready", pause_s=TICK_PAUSE_S)
        for name in self._cluster.members:
            if self._wait_until_ready(name) is None:
                raise HarnessError(f"{self._label(name)} is not ready: {self.statuses[name]}")
        self.watch(self._options.settle_s)
        self._cluster.ask_all("set_wall", seconds=-ahead_s)

    def begin(self, phase: str) -> None:
        self._observed = self.phases[phase] = Observed()

    def watch(self, seconds: float, until: Callable[[], bool] = lambda: False) -> None:
        """Observe the flock for this time, or until the condition holds."""
        end = time.monotonic() + seconds
        while True:
            self._look()
            if until() or time.monotonic() >= end:
                return
            pause(self._options.round_s / LOOKS_PER_ROUND)

    def replace_all(self, python: str) -> None:
        """Restart each member with this interpreter, under the same name and address.

        Like a deployment with a readiness probe, this stops at a member that does not become ready.
        """
        cluster = self._cluster
        for name in list(cluster.members):
            self.stop(name)
            address = cluster.addresses[name]
            peers = tuple(one for one in cluster.addresses.values() if one != address)
            cluster.start(replace(cluster.configs[name], offset_s=0.0, listen=address, peers=peers, python=python))
            cluster.ask(name, "tick_when_ready", pause_s=TICK_PAUSE_S)
            ready_s = self._wait_until_ready(name)
            if ready_s is None:
                self._observed.stuck = f"{self._label(name)} stays {self.statuses[name]['state']}"
                return
            self._observed.ready_s.append(ready_s)
            self.watch(self._options.pause_s)

    def stop(self, name: str) -> None:
        """Close a member, and check its timestamps, including the first against the last of its predecessor."""
        ticks = self._cluster.ask(name, "ticks")
        self._cluster.members.pop(name).close()
        if name not in self._ready:
            return
        self._ready.remove(name)
        if ticks["failure"] is not None or ticks["first"] is None:
            raise HarnessError(f"{name} could not issue timestamps: {ticks['failure']}")
        self.timestamps += ticks["timestamps"]
        self.backward += ticks["backward_timestamps"] + ticks["backward_disciplined"]
        self.backward += name in self._last and Timestamp.from_hex(ticks["first"]) <= self._last[name]
        self._last[name] = Timestamp.from_hex(ticks["last"])

    def _wait_until_ready(self, name: str) -> float | None:
        """Return how long the member's ``ready()`` took, or ``None`` if it did not return in time."""

        def ready_after_s() -> float | None:
            seconds: float | None = self._cluster.ask(name, "ready_after")["seconds"]
            return seconds

        self.watch(READY_ROUNDS * self._options.round_s, until=lambda: ready_after_s() is not None)
        seconds = ready_after_s()
        if seconds is not None:
            self._ready.add(name)
        return seconds

    def _look(self) -> None:
        observed = self._observed
        observed.skew_ns = max([observed.skew_ns, *self._cluster.sample().pairs_ns()])
        self.statuses = self._cluster.ask_all("status")
        names = {address: name for name, address in self._cluster.addresses.items()}
        for name, status in self.statuses.items():
            if name in self._ready and status["state"] != "synchronised":
                observed.unsynchronised.add(self._label(name))
            # ``status.wrong`` contains only peers with this verdict.
            for peer in status["peers"]:
                if peer["verdict"] == "wrong":
                    observed.accusations.add(f"{self._label(name)} accuses {self._label(names[peer['name']])}")

    def _label(self, name: str) -> str:
        return f"{name} ({'this' if self._cluster.configs[name].python == sys.executable else 'other'} version)"
