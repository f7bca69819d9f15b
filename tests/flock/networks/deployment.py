"""The pods of one service. Each pod is a process with its own host, host page and oscillator. All OS clocks are right."""

import sys
import time
from pathlib import Path

from tests.campaigns.common.processes import ChildProcess
from tests.flock.networks.hosts import KEY, Network
from tests.preloading import preloaded
from tests.waiting import until

SERVICE = "clocks"
#: In a burst, an oscillator gains 60 ms, for which 150 ppm would need almost seven minutes.
BURST_PPM, BURST_S = 10_000, 6


class Deployment:
    """Pods that find each other through one DNS name, as with a headless service in Kubernetes.

    Attributes:
        worst_ms: the largest distance between a timestamp and the OS clock, for each finished phase.
    """

    def __init__(self, network: Network, folder: Path) -> None:
        self._network = network
        self._folder = folder
        self._library = preloaded(folder, Path(__file__).with_name("oscillator.c").read_text(encoding="utf-8"))
        #: The running pods by their addresses, oldest first.
        self._pods: dict[str, ChildProcess] = {}
        self._started = 0
        self._worst_us = 0
        self.worst_ms: dict[str, float] = {}

    def add(self, python: str = sys.executable, *, ppm: int = 0, burst_s: int = 0) -> None:
        """Start a pod. Unless it is the only pod, wait until its timestamps follow the flock."""
        self._started += 1
        host = self._network.host(self._started)
        self._network.dns.records[SERVICE] = [*self._pods, host.address]
        environment = [
            f"FLOCKTIME_PEERS={SERVICE}",
            f"FLOCKTIME_KEY={KEY}",
            f"FLOCKTIME_PAGE={self._folder / host.name}.page",
            "FLOCKTIME_WAIT=0",  # The timestamps of a pod that is still joining are checked too.
            f"LD_PRELOAD={self._library}",
            f"OSCILLATOR_UPTIME_S={1000 * self._started}",  # Members tell hosts apart by their uptime.
            f"OSCILLATOR_PPM={ppm}",
            f"OSCILLATOR_BURST_PPM={BURST_PPM}",
            f"OSCILLATOR_BURST_S={burst_s}",
        ]
        pod = host.call(
            ChildProcess, host.name, "tests.flock.networks.pod", prefix=["env", *environment], python=python
        )
        self._pods[host.address] = pod
        self._observe(pod)
        if len(self._pods) > 1:
            until(lambda: self._observe(pod) == "synchronised", pod.errors, pause_s=0.1)

    def remove(self, index: int) -> None:
        """Stop a pod. The oldest pod has the index 0."""
        address = list(self._pods)[index]
        with self._pods.pop(address) as pod:
            self._observe(pod)
        self._network.dns.records[SERVICE] = list(self._pods)

    def roll(self, python: str = sys.executable) -> None:
        """Replace all pods. Each old pod stops when its successor is ready."""
        for _ in range(len(self._pods)):
            self.add(python)
            self.remove(0)

    def finish(self, phase: str, after_s: float) -> None:
        """Let the pods run for this time, then record and print the largest distance since the previous phase."""
        time.sleep(after_s)
        disciplines = [self._observe(pod) for pod in self._pods.values()]
        self.worst_ms[phase] = self._worst_us / 1000
        self._worst_us = 0
        print(f"{phase}: at most {self.worst_ms[phase]} ms from the OS clock; host pages: {', '.join(disciplines)}")

    def close(self) -> None:
        for pod in self._pods.values():
            pod.close()

    def _observe(self, pod: ChildProcess) -> str:
        """Add the pod's timestamps to the current phase, and return the discipline of its host page."""
        answer = pod.ask("observe")
        self._worst_us = max(self._worst_us, answer["worst_us"])
        return str(answer["discipline"])
