"""Servers that end with their test: HTTP servers in threads, a simulated Kafka broker, and Redis."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
import threading
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest
from werkzeug.serving import make_server

from flocktime.integrations._shared.refusals import RefusalLog
from tests.interpreters import environment
from tests.repository import ROOT
from tests.servers import PATIENCE_S, served

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


@pytest.fixture(autouse=True)
def _no_earlier_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refusals of earlier tests do not use up the warnings of this one."""
    monkeypatch.setattr("flocktime.integrations._shared.receiving._refusals", RefusalLog())


@pytest.fixture
def serve() -> Iterator[Callable[[Any], tuple[str, int]]]:
    """A function that serves an ASGI application until the test ends, and returns its host and port."""
    with ExitStack() as stack:
        yield lambda app: stack.enter_context(served(app)).listener.getsockname()


@pytest.fixture
def serve_wsgi() -> Iterator[Callable[[Any], tuple[str, int]]]:
    """The same for a WSGI application."""
    with ExitStack() as stack:

        def serve(app: Any) -> tuple[str, int]:
            server = make_server("127.0.0.1", 0, app, threaded=True)
            stack.callback(server.server_close)
            thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
            thread.start()
            stack.callback(thread.join, PATIENCE_S)
            stack.callback(server.shutdown)
            return server.server_address[0], server.server_port

        yield serve


@pytest.fixture
def broker() -> Iterator[str]:
    """The address of a broker with the topic ``orders``. It lives as long as the producer that simulates it."""
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": "simulated", "test.mock.num.brokers": 1, "log_level": 3})
    (member,) = producer.list_topics("orders", timeout=30).brokers.values()
    yield f"{member.host}:{member.port}"
    producer.flush()


@pytest.fixture
def start():
    """A function that starts a process, which is killed after the test."""
    with ExitStack() as stack:

        def start_process(*command):
            process = subprocess.Popen(command, cwd=ROOT, env=environment(), stdout=subprocess.PIPE, text=True)
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        yield start_process


@pytest.fixture
def redis(start):
    """The URL of a Redis server."""
    if not shutil.which("redis-server"):
        pytest.skip("Redis is not installed")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # short enough for the address of a socket
        server = start("redis-server", "--port", "0", "--unixsocket", f"{folder}/redis", "--save", "")
        assert any("ready to accept connections" in line.lower() for line in server.stdout)
        yield f"redis+socket://{folder}/redis"
