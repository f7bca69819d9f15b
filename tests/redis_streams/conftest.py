"""Each test gets its own server, and collectors that end with the test."""

from __future__ import annotations

import os
import signal
from contextlib import ExitStack, suppress

import pytest

from flocktime.stream.redis._writing import sender
from tests.interpreters import Python, environment
from tests.redis_streams.collecting import PATIENCE_S, QUICK, Collector, set_constants
from tests.redis_streams.server import PROGRAM, Proxy, Server
from tests.tables.storage import database  # noqa: F401  # a fixture


@pytest.fixture
def start_server():
    if PROGRAM is None:
        pytest.skip("redis-server is not installed")
    earlier = sender._senders.copy()
    with ExitStack() as servers:
        yield lambda *options: servers.enter_context(Server(*options))
        # A writer that has not yet read its last reply would retry, and log warnings, during all later tests.
        for each in sender._senders.copy() - earlier:
            each.flush(PATIENCE_S)


@pytest.fixture
def server(start_server, monkeypatch):
    set_constants(monkeypatch.setattr, **QUICK)
    return start_server()


@pytest.fixture
def client(server):
    return server.client


@pytest.fixture
def proxy(server):
    with Proxy(server.port) as started:
        yield started


@pytest.fixture
def collect(client):
    """Starts a ``Collector``."""
    with ExitStack() as collectors:
        yield lambda *query, **options: collectors.enter_context(Collector(*query, **{"client": client, **options}))


@pytest.fixture
def python(server, tmp_path):
    """Starts Python with these arguments, and with the server's address in ``REDIS_URL``."""
    processes = []

    def start(*arguments, **options):
        variables = environment(REDIS_URL=server.url, HOME=str(tmp_path), XDG_RUNTIME_DIR=str(tmp_path))
        processes.append(
            Python(*map(str, arguments), env=variables, cwd=tmp_path, process_group=0, text=True, **options)
        )
        return processes[-1]

    yield start
    for process in processes:
        with process, suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
