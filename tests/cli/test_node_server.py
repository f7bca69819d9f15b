"""The status of a node over HTTP: two paths, and a short timeout for every request."""

from __future__ import annotations

import errno
import http.client
import json
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest

from flocktime._process.deadline import Deadline
from flocktime.cli._shared.tcp import Address
from flocktime.cli.node import server as module
from flocktime.cli.node.deadlines import DeadlineReader, DeadlineWriter
from flocktime.cli.node.server import StatusServer
from flocktime.flock import Flock, FlockStatus
from tests.addresses import silent_peer


@pytest.fixture(autouse=True)
def _long_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """A request times out only where a test wants that, also on a busy machine."""
    monkeypatch.setattr(module, "TIMEOUT_S", 60.0)


@pytest.fixture
def served() -> Iterator[Address]:
    with Flock("127.0.0.1:0", [silent_peer()], name="served") as flock:
        server = StatusServer(Address("127.0.0.1", 0), flock)
        yield server.address
        server.close()


def get(where: Address, path: str, method: str = "GET", body: bytes | None = None) -> tuple[int, dict[str, str], bytes]:
    connection = http.client.HTTPConnection(*where, timeout=10)
    connection.request(method, path, body=body)
    response = connection.getresponse()
    content = response.read()
    connection.close()
    return response.status, dict(response.getheaders()), content


def raw(where: Address, sent: bytes) -> bytes:
    """The answer to these bytes, until the server closes the connection."""
    with socket.create_connection(where, timeout=10) as connection:
        connection.sendall(sent)
        with suppress(OSError):  # the server may have closed it already
            connection.shutdown(socket.SHUT_WR)
        found = b""
        while chunk := connection.recv(65_536):
            found += chunk
        return found


def test_status_and_metrics(served: Address) -> None:
    """``/status`` gives the flock's status as JSON, ``/metrics`` its metrics in the format of Prometheus."""
    code, headers, content = get(served, "/status")
    assert (code, headers["Content-Type"]) == (200, "application/json")
    status = json.loads(content)
    assert (status["name"], status["counters"]["accepted"]) == ("served", 0)
    code, headers, content = get(served, "/metrics")
    assert (code, headers["Content-Type"]) == (200, "text/plain; version=0.0.4; charset=utf-8")
    assert 'flocktime_state{state="alone"} 1.0' in content.decode().splitlines()


@pytest.mark.parametrize("method", ["POST", "PUT", "DELETE", "HEAD", "OPTIONS", "PATCH", "BREW"])
def test_other_methods(served: Address, method: str) -> None:
    """All methods but ``GET`` give 405."""
    code, headers, _ = get(served, "/status", method)
    assert (code, headers["Allow"]) == (405, "GET")
    assert get(served, "/status")[0] == 200


def test_other_paths_and_bodies(served: Address) -> None:
    """An unknown path gives 404, a ``GET`` with a body 400."""
    assert get(served, "/nothing")[0] == 404
    assert get(served, "/status/../metrics")[0] == 404
    assert get(served, "/status", body=b"x")[0] == 400
    assert b" 400 " in raw(served, b"GET /status HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n").splitlines()[0]


@pytest.mark.parametrize(
    "sent",
    [
        b"",
        b"\r\n\r\n",
        b"\x00" * 100,
        b"GET\r\n\r\n",
        b"GET /status HTTP/9.9\r\n\r\n",
        b"GET /" + b"x" * 70_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /status HTTP/1.1\r\n" + b"A: b\r\n" * 200 + b"\r\n",
        b"GET /status HTTP/1.1\r\nA: " + b"b" * 70_000 + b"\r\n\r\n",
        b"GET /status HTTP/1.1\r\n" + (b"A: " + b"b" * 9_000 + b"\r\n") * 10 + b"\r\n",
    ],
    ids=["nothing", "empty", "zeros", "short", "version", "long path", "many headers", "long header", "long headers"],
)
def test_malformed_requests(served: Address, sent: bytes, capfd: pytest.CaptureFixture[str]) -> None:
    """They are refused in plain text, without a log line, and the next request is served."""
    try:
        answer = raw(served, sent)
    except ConnectionError:
        answer = b""
    assert b"<html" not in answer.lower()
    assert b"served" not in answer
    assert get(served, "/status")[0] == 200
    assert capfd.readouterr().err == ""


def test_errors_of_the_node_are_logged(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    """The traceback goes to standard error, and the next request is served."""

    def broken(_: Flock) -> FlockStatus:
        raise LookupError("a fault")

    with Flock("127.0.0.1:0") as flock:
        server = StatusServer(Address("127.0.0.1", 0), flock)
        with monkeypatch.context() as patch:
            patch.setattr(Flock, "status", broken)
            with pytest.raises(http.client.RemoteDisconnected):
                get(server.address, "/status")
        assert get(server.address, "/status")[0] == 200
        server.close()
    errors = capfd.readouterr().err
    assert errors.startswith("flocktime node: a request for the status failed:\n")
    assert "in broken" in errors
    assert errors.endswith("LookupError: a fault\n")


def test_slow_requests_time_out(
    served: Address, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The timeout covers the whole request, however steadily single bytes arrive."""
    with monkeypatch.context() as patch, socket.socket() as slow:
        patch.setattr(module, "TIMEOUT_S", 0.2)
        slow.settimeout(10)
        slow.connect(served)
        began_s = time.monotonic()
        pause = threading.Event()
        with pytest.raises(ConnectionError):
            while time.monotonic() - began_s < 10:
                slow.sendall(b"x")
                pause.wait(0.02)
        assert time.monotonic() - began_s < 5
    assert get(served, "/status")[0] == 200
    assert capfd.readouterr().err == ""


def test_idle_connections(served: Address) -> None:
    """A browser may keep connections open that it does not use yet. Other requests are answered meanwhile."""
    with socket.create_connection(served), socket.create_connection(served):
        assert get(served, "/status")[0] == 200


def test_more_connections_than_threads(served: Address, monkeypatch: pytest.MonkeyPatch) -> None:
    """Requests beyond the limit wait until others are done or have timed out."""
    idle = [socket.socket() for _ in range(3 * module._MOST_REQUESTS)]
    for each in idle:
        each.bind(("127.0.0.1", 0))
    addresses = {each.getsockname() for each in idle}

    def reader(connection: socket.socket, deadline: Deadline, most_bytes: int) -> DeadlineReader:
        """Only idle connections have a short timeout. On a busy machine, the real request would miss it too."""
        is_idle = connection.getpeername() in addresses
        return DeadlineReader(connection, Deadline(0.05) if is_idle else deadline, most_bytes)

    monkeypatch.setattr(module, "DeadlineReader", reader)
    for each in idle:
        each.connect(served)
    assert get(served, "/status")[0] == 200
    for each in idle:
        each.close()


def test_foreign_hosts(served: Address) -> None:
    """A page of another site, whose name points to this machine, cannot read the status."""
    for path in ("/", "/status", "/status?after=0", "/metrics"):
        answer = raw(served, f"GET {path} HTTP/1.1\r\nHost: attacker.example\r\n\r\n".encode())
        assert answer.startswith(b"HTTP/1.0 421 ")
        assert b"served" not in answer


def test_ipv6() -> None:
    """The server listens on IPv6 too, and its address is written in brackets."""
    if not socket.has_ipv6:
        pytest.skip("this system has no IPv6")
    with Flock("127.0.0.1:0") as flock:
        try:
            server = StatusServer(Address("::1", 0), flock)
        except OSError:
            pytest.skip("this system has no IPv6 loopback")
        try:
            assert str(server.address).startswith("[::1]:")
            assert get(server.address, "/status")[0] == 200
        finally:
            server.close()


def test_a_failed_accept_is_repeated_after_a_pause(served: Address, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without free descriptors, the server does not spin. It answers once a descriptor is free."""
    accept = socket.socket.accept
    attempts_s = []

    def fail_once(listener):
        attempts_s.append(time.monotonic())
        if len(attempts_s) == 1:
            raise OSError(errno.EMFILE, "Too many open files")
        return accept(listener)

    monkeypatch.setattr(socket.socket, "accept", fail_once)
    assert get(served, "/status")[0] == 200
    assert attempts_s[1] - attempts_s[0] > 0.05


def test_a_refused_send_is_repeated_after_a_pause(served: Address, monkeypatch: pytest.MonkeyPatch) -> None:
    """The server does not spin while a connection accepts nothing, and then sends the whole response in parts."""
    send = socket.socket.send
    attempts_s = []

    def refuse_once(connection, data):
        attempts_s.append(time.monotonic())
        if len(attempts_s) == 1:
            raise BlockingIOError
        return send(connection, data[:100])

    monkeypatch.setattr(socket.socket, "send", refuse_once)
    assert json.loads(get(served, "/status")[2])["name"] == "served"
    assert attempts_s[1] - attempts_s[0] > 0.005


def test_a_client_that_reads_nothing_times_out() -> None:
    """Otherwise it would keep one of the server's threads."""
    ours, theirs = socket.socketpair()
    with ours, theirs, pytest.raises(TimeoutError):
        DeadlineWriter(ours, Deadline(0.05)).write(bytes(50_000_000))
