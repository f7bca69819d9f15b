"""gunicorn with ``--preload``, which creates the application and its clock before it forks the workers."""

from __future__ import annotations

import http.client
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from flocktime import Timestamp
from tests.interpreters import Python, environment
from tests.repository import ROOT

pytestmark = pytest.mark.processes

pytest.importorskip("gunicorn", reason="gunicorn is not installed")

CLIENTS, REQUESTS = 8, 1_200
TIMEOUT_S = 60


@contextmanager
def _served(**changes: str) -> Iterator[tuple[str, int]]:
    """Run gunicorn with four workers. The test opens the listening socket, so connections wait until the workers are ready."""
    with socket.create_server(("127.0.0.1", 0), backlog=256) as listener:
        command = [
            "-m", "gunicorn", "--preload", "--config=python:tests.clock.processes.gunicorn_settings",
            f"--bind=fd://{listener.fileno()}", "tests.clock.processes.app:application",
        ]  # fmt: skip
        server = Python(*command, cwd=ROOT, pass_fds=[listener.fileno()], env=environment(**changes))
        try:
            yield listener.getsockname()
        finally:
            server.terminate()
            assert server.wait(TIMEOUT_S) == 0


def _get(address: tuple[str, int], sent: str | None) -> tuple[int, str]:
    connection = http.client.HTTPConnection(*address, timeout=TIMEOUT_S)
    try:
        connection.request("GET", "/", headers={} if sent is None else {"flocktime": sent})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def _wait_for_two_workers(address: tuple[str, int]) -> None:
    """On a busy machine, the first worker could answer all requests before the second one has started."""
    pids, deadline_s = set[str](), time.monotonic() + TIMEOUT_S
    while len(pids) < 2:
        assert time.monotonic() < deadline_s, "only one worker answers"
        pids.add(_get(address, None)[1].split()[1])


def test_preloaded_workers_never_repeat() -> None:
    """The workers' timestamps are unique, and each one is above the timestamp of its request."""
    answers: list[tuple[Timestamp, int]] = []
    failures: list[BaseException] = []

    def client() -> None:
        last = Timestamp.MIN
        try:
            for _ in range(REQUESTS // CLIENTS):
                status, body = _get(address, None if last == Timestamp.MIN else last.to_hex())
                assert status == 200, body
                text, pid = body.split()
                ts = Timestamp.from_hex(text)
                assert last < ts, f"{ts!r} answers {last!r}"
                last = ts
                answers.append((ts, int(pid)))
        except BaseException as failure:
            failures.append(failure)

    with _served() as address:
        _wait_for_two_workers(address)
        threads = [threading.Thread(target=client) for _ in range(CLIENTS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    if failures:
        raise failures[0]
    assert len({ts for ts, _ in answers}) == len(answers) == REQUESTS
    nodes_of: dict[int, set[int]] = {}
    for ts, pid in answers:
        nodes_of.setdefault(pid, set()).add(ts.node)
    assert all(len(nodes) == 1 for nodes in nodes_of.values()), "a worker used several node ids"
    assert len({ts.node for ts, _ in answers}) == len(nodes_of) > 1, "two workers share a node id"


def test_preloaded_workers_of_a_fixed_node_refuse() -> None:
    """Workers that inherit a clock with a fixed node id would repeat timestamps, so each of them refuses."""
    with _served(TEST_FIXED_NODE="7") as address:
        for _ in range(20):
            assert _get(address, None) == (503, "ForkedClock")
