"""Random operational histories for the simulator, and what must hold fifteen minutes after their last fault.

Every fault ends, and a time service then keeps all OS clocks right. So a flock has no excuse for staying wrong, unless plain
clocks on the same history stay wrong too.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import accumulate, pairwise
from random import Random
from typing import Any

from flocktime.simulation import Outcome, simulate

RECOVERY_S = 900
#: Members agree if their timestamps are this close. Plain clocks differ by about as much.
AGREE_US = 10_000
#: A flock slews a smaller distance away without a warning.
NEAR_US = 256_000
ROUTINE = ("deploy", "scale", "partition", "pause_process")
TROUBLE = ("pause_machines", "bad_server", "wrong_host")
IN_CONTAINERS = ("replace_pods", "wrong_host_arrives")


class History:
    """A flock of 2 to 16 members, and up to four events that may overlap. The seed determines everything.

    With ``containers``, it has two to five hosts with several members each, and all members of a host may start together.
    """

    def __init__(self, seed: int, *, containers: bool = False) -> None:
        self.seed = seed
        self._random = random = Random(seed)
        if containers:
            sizes = [random.randint(2, 7), *random.choices([1, 1, 2, 2, 3], k=random.randint(1, 4))]
        else:
            nodes = random.choice([2, 2, 3, 3, 3, 4, 4, 5, 6, 8, random.randint(7, 16)])
            on_one_host = random.choice([1, 1, 1, random.randint(1, nodes - 1)])
            sizes = [on_one_host, *[1] * (nodes - on_one_host)]
        self.nodes = sum(sizes)
        self._hosts = [list(range(first, end)) for first, end in pairwise(accumulate(sizes, initial=0))]
        self._faults: list[dict[str, Any]] = []
        self._partitions: list[dict[str, Any]] = []
        self.events = random.choices(ROUTINE + TROUBLE + (IN_CONTAINERS if containers else ()), k=random.randint(1, 4))
        at_s = self._duration(30, 2000)
        for event in self.events:
            getattr(self, f"_{event}")(at_s)
            at_s += self._duration(10, 900)
        if random.random() < 0.25:
            self.events.insert(0, "boot_before_ntp")
            self._boot_before_ntp()

    @property
    def is_routine(self) -> bool:
        return set(self.events) <= {*ROUTINE, "replace_pods"}

    def scenario(self, *, steer: bool = True) -> dict[str, Any]:
        """The input of the simulator. Without ``steer``, members have plain clocks."""
        return {
            "nodes": self.nodes,
            "seconds": math.ceil(max(each["to_s"] for each in self._faults + self._partitions)) + RECOVERY_S,
            "sample_every_s": 10,
            "clocks": {"kept_right": True},
            "hosts": [len(host) for host in self._hosts],
            "gossip": {"steer": steer, "signed": False},
            "faults": self._faults,
            "partitions": self._partitions,
        }

    def _deploy(self, at_s: float) -> None:
        """A rolling restart."""
        every_s = self._random.uniform(10, 60)
        for member in range(self.nodes):
            self._add([member], at_s + member * every_s, self._random.uniform(1, 8), "restart")

    def _scale(self, at_s: float) -> None:
        """Some members stop, and new processes take their places later."""
        members = self._random.sample(range(self.nodes), self._random.randint(1, self.nodes - 1))
        self._add(members, at_s, self._duration(30, 900), "restart")

    def _partition(self, at_s: float) -> None:
        members = self._of_hosts(self._random.randint(1, len(self._hosts) - 1))
        self._partitions.append({"members": {"list": members}, "from_s": at_s, "to_s": at_s + self._duration(5, 900)})

    def _pause_process(self, at_s: float) -> None:
        self._add([self._random.randrange(self.nodes)], at_s, self._duration(1, 120), "pause")

    def _pause_machines(self, at_s: float) -> None:
        """A hypervisor stops machines together with their counters."""
        members = self._of_hosts(self._random.choice([1, 1, self._random.randint(1, len(self._hosts))]))
        for_s = self._duration(0.3, 120)
        self._add(members, at_s, for_s, "pause")
        self._add(members, at_s, for_s, {"freeze": {"for_s": for_s}})

    def _bad_server(self, at_s: float) -> None:
        """Most or all hosts get the same wrong time, each at its next poll."""
        kind, for_s = self._shift(10_800), self._duration(10, 600)
        count = self._random.choice([len(self._hosts), len(self._hosts) // 2 + 1])
        for host in self._random.sample(self._hosts, count):
            self._add(host, at_s + self._random.uniform(0, 30), for_s, kind)

    def _wrong_host(self, at_s: float) -> None:
        self._add(self._of_hosts(1), at_s, self._duration(10, 900), self._shift(600))

    def _replace_pods(self, at_s: float) -> None:
        self._add(self._of_hosts(1), at_s, self._duration(1, 120), "restart")

    def _wrong_host_arrives(self, at_s: float) -> None:
        members, down_s = self._of_hosts(1), self._duration(5, 120)
        self._add(members, at_s, down_s, "restart")
        self._add(members, at_s, down_s + self._duration(10, 900), self._shift(600))

    def _boot_before_ntp(self) -> None:
        kind = self._shift(300)
        count = self._random.choice([1, len(self._hosts), self._random.randint(1, len(self._hosts))])
        for host in self._random.sample(self._hosts, count):
            self._add(host, 0, self._duration(5, 90), kind)

    def _add(self, members: list[int], at_s: float, for_s: float, kind: Any) -> None:
        self._faults.append({"members": {"list": members}, "from_s": at_s, "to_s": at_s + for_s, "kind": kind})

    def _of_hosts(self, count: int) -> list[int]:
        return [member for host in self._random.sample(self._hosts, count) for member in host]

    def _shift(self, longest_s: float) -> dict[str, Any]:
        return {"os_shift": {"offset_s": self._random.choice([-1, 1]) * self._duration(0.6, longest_s)}}

    def _duration(self, shortest_s: float, longest_s: float) -> float:
        """Each order of magnitude is equally likely."""
        return round(math.exp(self._random.uniform(math.log(shortest_s), math.log(longest_s))), 2)


@dataclass(frozen=True)
class Result:
    """What is wrong at the end of a history, and what the history has cost."""

    problems: frozenset[str]
    refused: int
    #: The largest and the mean distance from true time, of the member that is farthest away.
    max_error_s: float
    mean_error_s: float


def run(history: History, *, steer: bool = True) -> Result:
    outcome = simulate(history.scenario(steer=steer), history.seed)
    errors_s = [sample.true_error_us / 1e6 for sample in outcome.series]
    refused = sum(sample.refused for sample in outcome.series)
    return Result(problems(outcome), refused, max(errors_s), sum(errors_s) / len(errors_s))


def problems(outcome: Outcome) -> frozenset[str]:
    """What is wrong at the end of a run."""
    members = [member for member in outcome.members if member.state != "down"]
    offsets_us = [member.timestamp_offset_us for member in members]
    checks = {
        "split": max(offsets_us) - min(offsets_us) > AGREE_US,
        "far": max(map(abs, offsets_us)) > NEAR_US,
        "accusing": any(member.accuses for member in members),
        "refusing": any(sample.refused for sample in outcome.series if sample.t_s > outcome.seconds - 60),
        "backward": outcome.totals.timestamps_backward > 0,
    }
    return frozenset(name for name, is_wrong in checks.items() if is_wrong)
