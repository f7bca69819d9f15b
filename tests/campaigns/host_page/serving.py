"""Runs a server with several worker processes, sends requests from concurrent clients, and checks the answers."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import IO, TYPE_CHECKING

from tests.campaigns.common.processes import ROOT, HarnessError
from tests.campaigns.host_page.journal import STAMP

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

__all__ = ["PAGE", "SETTINGS", "Answers", "ask", "gunicorn", "served", "uvicorn"]

TIMEOUT_S = 60.0
#: Requests for each connection. The next connection may reach another worker.
KEPT = 100
#: The environment variable with the path of the page, for ``app``.
PAGE = "HOST_PAGE"
SETTINGS = "--config=python:tests.campaigns.host_page.gunicorn_settings"


def gunicorn(*, preload: bool) -> list[str]:
    """The command, without the socket. With ``preload`` the master opens the page."""
    return ["gunicorn", SETTINGS, *(["--preload"] if preload else []), "tests.campaigns.host_page.app:application"]


def uvicorn(workers: int) -> list[str]:
    """The command, without the socket. uvicorn starts its workers as new processes and does not fork them."""
    quiet = ["--no-access-log", "--log-level", "warning", "--lifespan", "off"]
    # By default uvicorn kills a worker that needs five seconds to start, as on a busy machine.
    patient = f"--timeout-worker-healthcheck={TIMEOUT_S:.0f}"
    return ["uvicorn", "--workers", str(workers), patient, *quiet, "tests.campaigns.host_page.app:asgi"]


@contextmanager
def served(
    command: Sequence[str], page: Path, errors: IO[str] | None = None, prefix: Sequence[str] = ()
) -> Iterator[tuple[str, int]]:
    """Run a server on a socket that already listens, so that clients can connect before the server is ready.

    ``errors`` receives its error output. ``prefix`` is a command that runs the server.
    """
    with socket.create_server(("127.0.0.1", 0), backlog=256) as listener:
        where = f"--bind=fd://{listener.fileno()}" if command[0] == "gunicorn" else f"--fd={listener.fileno()}"
        path = os.pathsep.join([str(ROOT), *filter(None, [os.environ.get("PYTHONPATH")])])
        server = subprocess.Popen(
            [*prefix, sys.executable, "-P", "-m", command[0], where, *command[1:]],
            cwd=ROOT,
            pass_fds=[listener.fileno()],
            env={**os.environ, "PYTHONPATH": path, PAGE: str(page)},
            stderr=errors,
        )
        try:
            yield listener.getsockname()
        finally:
            server.terminate()
            try:
                server.wait(TIMEOUT_S)
            except subprocess.TimeoutExpired:
                server.kill()
                server.wait()


@dataclass(slots=True)
class Answers:
    """The answers to all clients.

    Attributes:
        stamps: all timestamps. nodes: their node ids. workers: descriptions of the processes that answered. back: the number of
            answers that were not above the highest timestamp received by any client before the request. seconds: the duration.
    """

    stamps: list[bytes] = field(default_factory=list)
    nodes: set[bytes] = field(default_factory=set)
    workers: set[bytes] = field(default_factory=set)
    back: int = 0
    seconds: float = 0.0
    highest: bytes = bytes(STAMP)

    @property
    def duplicates(self) -> int:
        return len(self.stamps) - len(set(self.stamps))


def ask(address: tuple[str, int], requests: int, clients: int = 8, workers: int = 1) -> Answers:
    """Send requests from concurrent clients over keep-alive connections. Every other request carries the previous timestamp.

    Before that, single requests are sent until ``workers`` workers have answered, because some start later than others.
    """
    answers, failures, lock = Answers(), list[BaseException](), threading.Lock()

    def client(count: int) -> None:
        try:
            for done in range(0, count, KEPT):
                _converse(address, min(KEPT, count - done), answers, lock)
        except BaseException as failure:
            failures.append(failure)

    shares = [requests // clients + (number < requests % clients) for number in range(clients)]
    threads = [threading.Thread(target=client, args=(share,)) for share in shares]
    deadline = time.monotonic() + TIMEOUT_S
    while len(answers.workers) < workers and time.monotonic() < deadline:
        _converse(address, 1, answers, lock)
    begun = time.monotonic()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    answers.seconds = time.monotonic() - begun
    if failures:
        raise HarnessError(f"a client failed: {failures[0]!r}") from failures[0]
    return answers


def _converse(address: tuple[str, int], count: int, answers: Answers, lock: threading.Lock) -> None:
    """Send ``count`` requests over one connection."""
    with socket.create_connection(address, TIMEOUT_S) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sent = b""
        for number in range(count):
            carried = b"flocktime: %s\r\n" % sent if number % 2 else b""
            floor = answers.highest
            connection.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n%s\r\n" % carried)
            text, worker = _body(connection).split()
            stamp, sent = bytes.fromhex(text.decode()), text
            with lock:
                answers.back += stamp <= floor
                answers.highest = max(answers.highest, stamp)
                answers.stamps.append(stamp)
                answers.nodes.add(stamp[-6:])
                answers.workers.add(worker)


def _body(connection: socket.socket) -> bytes:
    """Read the body of the next response, which must have status 200 and a content length."""
    data = b""
    while b"\r\n\r\n" not in data:
        data += _more(connection)
    head, _, body = data.partition(b"\r\n\r\n")
    lines = head.lower().split(b"\r\n")
    if b" 200 " not in lines[0]:
        raise HarnessError(data.decode(errors="replace"))
    length = next(int(line.partition(b":")[2]) for line in lines if line.startswith(b"content-length:"))
    while len(body) < length:
        body += _more(connection)
    return body


def _more(connection: socket.socket) -> bytes:
    piece = connection.recv(1 << 16)
    if not piece:
        raise HarnessError("the server closed the connection")
    return piece
