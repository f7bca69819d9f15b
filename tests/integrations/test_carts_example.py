"""The example of shopping carts, with real processes that are killed while customers use them."""

# pytest: slow

from __future__ import annotations

import os
import socket
import subprocess
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue
from random import Random
from threading import Event
from typing import Self
from urllib.parse import quote

import httpx
import pytest

from flocktime import BACKEND
from tests.interpreters import Python
from tests.servers import KEEP_ALIVE

CARTS = Path(__file__).parents[2] / "examples" / "carts"

pytestmark = [
    pytest.mark.processes,
    pytest.mark.skipif(not CARTS.is_dir(), reason="the examples are not here"),
    pytest.mark.skipif(BACKEND == "pure", reason="the example does not use the backend"),
]

CUSTOMERS, PATIENCE_S = 3, 60.0


class Service:
    """The processes of the example: three with carts, and the gateway."""

    def __init__(self, log: Path) -> None:
        # A socket that is bound, but does not listen, reserves a port. Connections to it are refused.
        self._reserved = [socket.socket() for _ in range(4)]
        for holder in self._reserved:
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", 0))
        *self.carts, self.gateway = [f"http://127.0.0.1:{holder.getsockname()[1]}" for holder in self._reserved]
        settings = {"LOG": str(log), "PROCESSES": " ".join(self.carts), "SECRET": "of this test"}
        self._environment = {**os.environ, **settings}
        self._servers: dict[str, subprocess.Popen[str]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for url in list(self._servers):
            self.kill(url)
        for holder in self._reserved:
            holder.close()

    def start(self, *urls: str) -> None:
        """Start processes, and wait until they accept connections."""
        for url in urls:
            self._start(url)
        for url in urls:
            self._wait_until_ready(url)

    def kill(self, url: str) -> None:
        server = self._servers.pop(url)
        server.kill()
        server.communicate()

    def _start(self, url: str) -> None:
        app = "gateway:app" if url == self.gateway else "carts:app"
        port = url.rpartition(":")[2]
        command = ["-m", "uvicorn", "--no-access-log", KEEP_ALIVE["uvicorn"], f"--port={port}", app]
        self._servers[url] = Python(*command, cwd=CARTS, env=self._environment, stderr=subprocess.PIPE, text=True)

    def _wait_until_ready(self, url: str) -> None:
        printed, lines = self._servers[url].stderr, list[str]()
        assert printed
        while "Uvicorn running" not in (line := printed.readline()):
            assert line, "".join(lines)
            lines.append(line)


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with Service(tmp_path_factory.mktemp("carts") / "carts.db") as running:
        running.start(*running.carts, running.gateway)
        yield running


def test_another_process_continues(service: Service) -> None:
    """After a kill, another process returns the cart, which it does not have in memory."""
    with httpx.Client(base_url=service.gateway, trust_env=False, timeout=PATIENCE_S) as client:
        killed = client.post("/cart/lamps").json()["process"]
        service.kill(killed)
        answer = client.get("/cart").json()
        assert answer["cart"] == {"lamps": 1}
        assert answer["process"] != killed
    service.start(killed)


def test_a_repeated_change_counts_once(service: Service) -> None:
    """The gateway sends a change again if a process does not answer. That process may have saved it."""
    change = {
        "params": {"customer": "7", "product": "lamps"},
        "headers": {"flocktime-after": "", "idempotency-key": "1"},
    }
    with httpx.Client(trust_env=False, timeout=PATIENCE_S) as client:
        assert [client.post(url, **change).json() for url in 2 * service.carts] == 6 * [{"lamps": 1}]


def shop(url: str, rng: Random, processes: SimpleQueue[str], stop: Event) -> int:
    """Add products and look at the cart until told to stop. Each answer must have exactly what was confirmed."""
    cart, answers = Counter[str](), 0
    with httpx.Client(base_url=url, trust_env=False, timeout=PATIENCE_S) as client:
        while not stop.is_set():
            if rng.random() < 0.3:
                product = rng.choice(["lamps", "paper", "50% off?"])
                answer = client.post(f"/cart/{quote(product)}")
                cart[product] += 1
            else:
                answer = client.get("/cart")
            assert answer.status_code == 200, answer.text
            assert answer.json()["cart"] == cart
            answers += 1
            processes.put(answer.json()["process"])
    return answers


def test_kills_lose_no_confirmed_change(service: Service, rng: Random, campaign: bool) -> None:
    """Each cart has every confirmed change exactly once, while processes are killed at random moments."""
    processes, stop = SimpleQueue[str](), Event()

    def after_answers(count: int) -> str:
        """The process that gave the last one of so many answers."""
        return [processes.get(timeout=PATIENCE_S) for _ in range(count)][-1]

    with ThreadPoolExecutor(CUSTOMERS) as pool:
        customers = [
            pool.submit(shop, service.gateway, Random(rng.random()), processes, stop) for _ in range(CUSTOMERS)
        ]
        try:
            for _ in range(50 if campaign else 1):
                killed = after_answers(rng.randrange(1, 50))
                service.kill(killed)
                service.start(killed)
            after_answers(20)
        finally:
            stop.set()
        print(sum(customer.result() for customer in customers), "answers")
