"""Random histories of deployments, while a time service keeps every OS clock right.

Members start, stop, crash, are replaced and are cut off by firewalls, over several simulated hours. The network is local, or
has up to 10 ms of jitter. Each history runs twice: with a flock, and with plain OS clocks. Its *excess* is how much further from
true time the worst timestamp is with the flock.

The simulator keeps stopped members in the list of peers, as a fixed list does. It has no host pages.
"""

from __future__ import annotations

import math
from random import Random

from flocktime.simulation import simulate
from tests.flock.simulation.worlds import down

#: The limit for the excess of every history.
BOUND_MS = 10.0
#: Most histories stay within this excess. In the others, a young flock loses members while its rate is still inexact.
USUAL_MS = 2.0
#: The largest share of histories that may exceed ``USUAL_MS``.
UNUSUAL_SHARE = 0.08
#: A cut flock holds for 900 s. A history lasts until the effects of its last change have shown.
LAST_WAIT_S = 1200


class Deployment:
    """The machines of a service, and three to seven events in its life. The seed determines everything.

    Without ``nodes``, there are two to six machines. Each member polls at most ``view`` peers.
    """

    def __init__(self, seed: int, nodes: int = 0, view: int = 16) -> None:
        self.seed = seed
        self._random = random = Random(seed)
        self._nodes = nodes = nodes or random.choice([2, 2, 3, 3, 4, 6])
        self._view = view
        self._clocks = {
            "rate_mean_ppm": random.randint(-90, 90),
            "rate_sd_ppm": random.choice([3, 20]),  # The simulator limits each oscillator to 100 ppm.
            "kept_right": True,
            "ntp_sd_ms": random.choice([0.05, 0.3]),
            "poll_sd_ms": random.choice([0, 0.05]),
            "ntp_members": random.choice([0, 0, 1, nodes, nodes]),  # These report an error bound, so they are anchors.
        }
        self._now_s = 1.0
        self._stopped_since = dict.fromkeys(range(nodes), 0.0)
        self._outages = []
        self._partitions = []

        self._scale_to(random.choice([1, nodes, random.randint(1, nodes)]))
        for _ in range(random.randint(3, 7)):
            self._wait(self._duration(10, 7200))
            event = random.choice([self._scale, self._scale, self._roll_out, self._crash_loop, self._firewall])
            if self._running():
                event()
            else:
                self._scale()
        jitter = {"jitter": {"base_us": random.randint(5_000, 30_000), "mean_us": random.randint(2_000, 10_000)}}
        self._delay = random.choice(["lan", jitter])

    def scenario(self) -> dict:
        """The history as input for ``simulate``."""
        end_s = max([self._now_s, *(partition["to_s"] for partition in self._partitions)]) + LAST_WAIT_S
        for_good = [down([member], since_s, end_s + 1) for member, since_s in self._stopped_since.items()]
        return {
            "nodes": self._nodes,
            "seconds": end_s,
            "sample_every_s": 10,
            "boot_within_s": 0.001,
            "clocks": self._clocks,
            "network": {"delay": self._delay},
            "traffic": {"messages_per_s": 0.1},
            "gossip": {"view": self._view, "fanout": min(self._view, 4), "signed": False},  # Signatures only cost time.
            "faults": self._outages + for_good,
            "partitions": self._partitions,
        }

    def excess_ms(self) -> float:
        """Simulate the history with a flock and with plain clocks, and compare their worst timestamps."""
        flock = self.scenario()
        plain = flock | {"gossip": {"signed": False, "steer": False, "fanout": 1}, "network": {"faults": {"loss": 1}}}
        return worst_error_ms(flock, self.seed) - worst_error_ms(plain, self.seed)

    def _scale(self) -> None:
        self._scale_to(self._random.choice([0, 1, 1, 2, self._nodes, self._random.randint(1, self._nodes)]))

    def _scale_to(self, count: int) -> None:
        while len(self._running()) < count:
            self._start(self._random.choice(self._stopped()), after_s=self._random.uniform(0.1, 3))
        while len(self._running()) > count:
            self._stop(self._random.choice(self._running()), after_s=self._random.uniform(0.1, 3))

    def _roll_out(self) -> None:
        for old in self._running():
            if self._stopped():  # The successor starts first, on another machine.
                self._start(self._random.choice(self._stopped()), after_s=self._duration(1, 30))
                self._stop(old, after_s=self._duration(1, 60))
            else:
                self._stop(old, after_s=self._duration(1, 60))
                self._start(old, after_s=self._duration(1, 30))

    def _crash_loop(self) -> None:
        member = self._random.randrange(self._nodes)
        stays_down = self._random.random() < 0.5
        for _ in range(self._random.randint(1, 6)):
            if member in self._stopped():
                self._start(member, after_s=self._duration(5, 300))
            self._stop(member, after_s=self._duration(0.5, 30))
        if not stays_down:
            self._start(member, after_s=self._duration(5, 300))

    def _firewall(self) -> None:
        """Cut off some members together, or each member from all others."""
        some = sorted(self._random.sample(range(self._nodes), self._random.randint(1, self._nodes // 2)))
        each = [[member] for member in range(self._nodes)]
        until_s = round(self._now_s + self._duration(20, 7200), 1)
        for side in self._random.choice([[some], each]):
            self._partitions.append({"members": {"list": side}, "from_s": self._now_s, "to_s": until_s})

    def _start(self, member: int, after_s: float) -> None:
        self._wait(after_s)
        self._outages.append(down([member], self._stopped_since.pop(member), self._now_s))

    def _stop(self, member: int, after_s: float) -> None:
        self._wait(after_s)
        self._stopped_since[member] = self._now_s

    def _stopped(self) -> list[int]:
        return sorted(self._stopped_since)

    def _running(self) -> list[int]:
        return [member for member in range(self._nodes) if member not in self._stopped_since]

    def _wait(self, seconds: float) -> None:
        self._now_s = round(self._now_s + seconds, 1)

    def _duration(self, shortest_s: float, longest_s: float) -> float:
        """Each order of magnitude is equally likely."""
        return round(math.exp(self._random.uniform(math.log(shortest_s), math.log(longest_s))), 1)


def worst_error_ms(scenario: dict, seed: int) -> float:
    """How far the worst timestamp of a run is from true time."""
    return max(sample.true_error_us for sample in simulate(scenario, seed).series) / 1e3
