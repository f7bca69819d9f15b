"""A relay that delays and loses datagrams: ``python -m tests.campaigns.flock.relay CONFIG``.

Members identify each other by the sender address of datagrams, so each pair has two sockets. A datagram from ``a`` to the socket
that represents ``b`` is sent to ``b`` from the socket that represents ``a``. Standard input takes commands, as in ``member``.
"""

from __future__ import annotations

import ctypes
import heapq
import json
import os
import random
import select
import signal
import socket
import sys
import time
from collections import Counter
from contextlib import suppress
from dataclasses import asdict, dataclass
from itertools import combinations, count
from typing import Any

from tests.campaigns.common.processes import ChildProcess, HarnessError

__all__ = ["Conditions", "relay"]

PR_SET_PDEATHSIG, PR_SET_TIMERSLACK = 1, 29
#: ``select`` accepts 1024 descriptors, and each pair needs two.
MAX_DESCRIPTORS = 1000
#: Number of delivery delays that are kept for the report.
MAX_SAMPLES = 100_000


@dataclass(frozen=True, slots=True)
class Conditions:
    """The conditions of the network.

    Attributes:
        delay_ms: mean one-way delay. jitter_ms: largest deviation from it, uniformly distributed.
        loss: the fraction of the datagrams that is lost.
    """

    delay_ms: float = 0.0
    jitter_ms: float = 0.0
    loss: float = 0.0


def relay(
    addresses: dict[str, str], conditions: Conditions, seed: int
) -> tuple[ChildProcess, dict[str, dict[str, str]]]:
    """Start a relay between these members. Returns it, and for each member the addresses that represent the others."""
    pairs = len(addresses) * (len(addresses) - 1)
    if pairs > MAX_DESCRIPTORS:
        raise HarnessError(f"{len(addresses)} members need {pairs} sockets, and a relay has at most {MAX_DESCRIPTORS}")
    config = {"addresses": addresses, "conditions": asdict(conditions), "seed": seed}
    child = ChildProcess("relay", "tests.campaigns.flock.relay", [json.dumps(config)])
    try:
        return child, child.ask("ports")
    except BaseException:
        child.kill()
        raise


class Relay:
    """The relay inside its process."""

    def __init__(self, addresses: dict[str, str], conditions: Conditions, seed: int) -> None:
        self._conditions = conditions
        self._random = random.Random(seed)
        self._counts: Counter[str] = Counter()
        self._late_ns: list[int] = []
        self._due: list[tuple[int, int, socket.socket, str, bytes]] = []
        self._serial = count()
        self._addresses = {name: _split(address) for name, address in addresses.items()}
        #: By the socket that receives a datagram: its sender, its target, and the socket that sends it on.
        self._routes: dict[socket.socket, tuple[str, str, socket.socket]] = {}
        self._ports: dict[str, dict[str, str]] = {name: {} for name in addresses}
        for a, b in combinations(addresses, 2):
            as_b, as_a = _open(), _open()
            self._routes[as_b] = (a, b, as_a)
            self._routes[as_a] = (b, a, as_b)
            self._ports[a][b] = _address(as_b)
            self._ports[b][a] = _address(as_a)

    def run(self) -> None:
        waiting: list[Any] = [sys.stdin, *self._routes]
        while True:
            left_s = None if not self._due else max(0.0, (self._due[0][0] - time.monotonic_ns()) / 1e9)
            readable, _, _ = select.select(waiting, [], [], left_s)
            now = time.monotonic_ns()
            for one in readable:
                if one is not sys.stdin:
                    self._receive(one, now)
                elif not self._command():
                    return
            self._deliver()

    def _receive(self, receiver: socket.socket, now_ns: int) -> None:
        try:
            data, sender = receiver.recvfrom(2048)
        except OSError:  # an ICMP error after an earlier datagram: its target is closed
            return
        source, target, sends_on = self._routes[receiver]
        if sender != self._addresses[source]:
            self._counts["unknown_senders"] += 1
            return
        self._counts["received"] += 1
        if self._random.random() < self._conditions.loss:
            self._counts["lost"] += 1
            return
        delay_ms = self._conditions.delay_ms + self._random.uniform(-1, 1) * self._conditions.jitter_ms
        heapq.heappush(self._due, (now_ns + round(delay_ms * 1e6), next(self._serial), sends_on, target, data))

    def _deliver(self) -> None:
        while self._due and self._due[0][0] <= time.monotonic_ns():
            due, _, sends_on, target, data = heapq.heappop(self._due)
            try:
                sends_on.sendto(data, self._addresses[target])
            except OSError:
                self._counts["unsent"] += 1
                continue
            self._counts["delivered"] += 1
            if len(self._late_ns) < MAX_SAMPLES:
                self._late_ns.append(time.monotonic_ns() - due)

    def _command(self) -> bool:
        line = sys.stdin.readline()
        if not line:
            return False
        command = json.loads(line)
        answer: dict[str, Any] = {}
        match command.pop("do"):
            case "ports":
                answer = self._ports
            case "counts":
                late = sorted(self._late_ns) or [0]
                quantiles = {f"late_p{p}_us": late[len(late) * p // 100] / 1e3 for p in (50, 99)}
                answer = {**self._counts, "waiting": len(self._due), **quantiles}
            case other:
                answer = {"failed": f"no command {other!r}"}
        sys.stdout.write(json.dumps(answer) + "\n")
        sys.stdout.flush()
        return True


def _open() -> socket.socket:
    opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    opened.bind(("127.0.0.1", 0))
    opened.setblocking(False)
    return opened


def _address(of: socket.socket) -> str:
    host, port = of.getsockname()
    return f"{host}:{port}"


def _split(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host, int(port)


def main() -> int:
    libc = ctypes.CDLL(None)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    libc.prctl(PR_SET_TIMERSLACK, 1)  # the default delays each datagram by up to 50 us
    # Without real-time priority, a busy machine delays datagrams by up to 20 ms more. The report shows how late they were.
    with suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    config = json.loads(sys.argv[1])
    Relay(config["addresses"], Conditions(**config["conditions"]), config["seed"]).run()
    return 0


if __name__ == "__main__":
    sys.exit(main())
