"""The middleware and the hooks with real servers and clients: uvicorn, httpx, websockets."""

# pytest: slow

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable
from typing import Any

import httpx
import pytest

from flocktime import Clock, Timestamp
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.integrations.headers import HEADER, counters
from flocktime.integrations.httpx import event_hooks
from flocktime.testing import ManualSource, SkewedSource
from tests.integrations.conformance import check_hostile_headers, check_order, clocks

pytestmark = pytest.mark.processes

Serve = Callable[[Any], tuple[str, int]]
START_US = 1_800_000_000_000_000
FAR = Timestamp(START_US + 3_600_000_000, node=1)


def echo_app(clock: Clock) -> FlocktimeMiddleware:
    """An application that returns the timestamps of the receipt and of a later event."""

    async def app(scope: Any, receive: Any, send: Any) -> None:
        received = scope["flocktime"]
        if scope["path"] == "/moved":
            await send({"type": "http.response.start", "status": 307, "headers": [(b"location", b"/")]})
            await send({"type": "http.response.body", "body": b""})
            return
        body = {"outcome": received.outcome, "receipt": received.timestamp.to_hex(), "handler": clock.now().to_hex()}
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"application/json")]})
        await send({"type": "http.response.body", "body": json.dumps(body).encode()})

    return FlocktimeMiddleware(app, clock)


def skewed_pair(server_offset_s: float) -> tuple[Clock, Clock]:
    """The clocks of a client and of a server whose OS clock is wrong."""
    return Clock(name="client"), Clock(name="server", source=SkewedSource(server_offset_s))


def check_exchange(client: Clock, request: httpx.Request, response: httpx.Response) -> None:
    """The timestamps of an exchange ascend: request, receipt, handler, response, its receipt, next event."""
    sent = request.extensions[HEADER]
    body = response.json()
    received = response.extensions[HEADER]
    chain = [
        sent,
        Timestamp.from_hex(body["receipt"]),
        Timestamp.from_hex(body["handler"]),
        received.remote,
        received.timestamp,
        client.now(),
    ]
    assert chain == sorted(set(chain))
    assert (body["outcome"], received.outcome) == ("adopted", "adopted")


@pytest.mark.parametrize("server_offset_s", [-0.4, 0.4, 0.0])
def test_requests_with_wrong_clocks(serve: Serve, server_offset_s: float) -> None:
    """Timestamps follow causal order, also if the server's OS clock is 400 ms ahead or behind."""
    clock, server_clock = skewed_pair(server_offset_s)
    host, port = serve(echo_app(server_clock))
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False, base_url=f"http://{host}:{port}") as client:
        for _ in range(5):
            response = client.get("/")
            check_exchange(clock, response.request, response)
    assert counters(clock) == counters(server_clock)
    assert counters(clock)["adopted"] == 5


def test_the_conformance_of_middleware_and_hooks(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    """ASGI middleware and httpx hooks do what every integration must do."""
    clock, server_clock = clocks()
    host, port = serve(echo_app(server_clock))
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False, base_url=f"http://{host}:{port}") as client:
        check_order(clock, lambda: Timestamp.from_hex(client.get("/").json()["handler"]))
    with httpx.Client(trust_env=False, base_url=f"http://{host}:{port}") as client:
        check_hostile_headers(server_clock, lambda headers: client.get("/", headers=headers).raise_for_status(), caplog)


def test_concurrent_requests_of_an_async_client(serve: Serve) -> None:
    """Twenty requests at once are each in causal order, and no two timestamps are equal."""
    clock, server_clock = skewed_pair(-0.4)
    host, port = serve(echo_app(server_clock))

    async def exchange() -> list[httpx.Response]:
        async with httpx.AsyncClient(event_hooks=event_hooks(clock), trust_env=False) as client:
            return await asyncio.gather(*(client.get(f"http://{host}:{port}/") for _ in range(20)))

    responses = asyncio.run(exchange())
    for response in responses:
        check_exchange(clock, response.request, response)
    assert len({response.json()["handler"] for response in responses}) == 20


def test_redirects(serve: Serve) -> None:
    """Each hop is a message of its own."""
    clock, server_clock = skewed_pair(-0.4)
    host, port = serve(echo_app(server_clock))
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False, follow_redirects=True) as client:
        second = client.get(f"http://{host}:{port}/moved")
    (first,) = second.history
    check_exchange(clock, second.request, second)
    assert first.request.extensions[HEADER] < first.extensions[HEADER].remote < second.request.extensions[HEADER]


def test_a_peer_without_flocktime(serve: Serve) -> None:
    """Messages without a header count as local events."""
    clock = Clock()
    host, port = serve(echo_app(clock))
    assert httpx.get(f"http://{host}:{port}/", trust_env=False).json()["outcome"] == "absent"

    async def bare(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 204, "headers": []})
        await send({"type": "http.response.body", "body": b""})

    host, port = serve(bare)
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False) as client:
        received = client.get(f"http://{host}:{port}/").extensions[HEADER]
    assert (received.outcome, received.remote, received.timestamp) == ("absent", None, clock.last)


def test_malicious_responses(serve: Serve) -> None:
    """Invalid headers and timestamps of the future do not move the client's clock."""
    answers = [[FAR.to_hex()], ["f" * 32], ["x"], [FAR.to_hex(), FAR.to_hex()], [""]]

    async def malicious(scope: Any, receive: Any, send: Any) -> None:
        values = answers[int(scope["path"][1:])]
        headers = [(HEADER.encode(), value.encode()) for value in values]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": b""})

    clock = Clock(node=5, source=ManualSource(start_us=START_US))
    host, port = serve(malicious)
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False) as client:
        outcomes = [client.get(f"http://{host}:{port}/{i}").extensions[HEADER].outcome for i in range(len(answers))]
    assert outcomes == ["refused", "refused", "malformed", "malformed", "malformed"]
    assert clock.last == Timestamp(START_US, 2 * len(answers) - 1, node=5)


HOSTILE = {
    "empty": [b""],
    "garbage": [b"hello"],
    "upper case": [FAR.to_hex().upper().replace("0", "A").encode()],
    "too long": [b"0" * 33],
    "8 KiB": [b"a" * 8192],
    "not ASCII": [b"\xe9" * 32],
    "a tab inside": [b"0" * 15 + b"\t" + b"0" * 16],
    "twice": [b"0" * 32, b"0" * 32],
    "joined": [b"0" * 32 + b", " + b"0" * 32],
    "an hour ahead": [FAR.to_hex().encode()],
    "the end of time": [b"f" * 32],
    "the last epoch": [Timestamp(START_US, node=1, epoch=65_535).to_hex().encode()],
    "this very node": [Timestamp(START_US + 1, node=5).to_hex().encode()],
}


def send_raw(address: tuple[str, int], values: list[bytes]) -> bytes:
    """Send a request with exactly these header values. Returns the status line."""
    lines = [b"GET / HTTP/1.1", b"host: here", b"connection: close", *(HEADER.encode() + b": " + v for v in values)]
    with socket.create_connection(address, timeout=10) as connection:
        connection.sendall(b"\r\n".join([*lines, b"", b""]))
        with connection.makefile("rb") as answer:
            return answer.readline().rstrip()


@pytest.mark.parametrize("values", HOSTILE.values(), ids=HOSTILE)
def test_malicious_requests(serve: Serve, values: list[bytes]) -> None:
    """They are answered with 200 and do not move the server's clock."""
    clock = Clock(node=5, source=ManualSource(start_us=START_US))
    clock.now()
    assert send_raw(serve(echo_app(clock)), values).endswith(b"200 OK")
    assert clock.last == Timestamp(START_US, 3, node=5)  # the call above, the receipt, the handler, the response
    counted = counters(clock)
    assert counted["malformed"] + counted["refused"] == 1
    assert counted["adopted"] == 0


@pytest.mark.parametrize("value", [b"0" * 16 + b"\0" + b"0" * 15, b"0" * 16 + b"\r" + b"0" * 15])
def test_requests_that_the_server_rejects(serve: Serve, value: bytes) -> None:
    """They do not reach the clock."""
    clock = Clock(node=5, source=ManualSource(start_us=START_US))
    assert b" 400 " in send_raw(serve(echo_app(clock)), [value])
    assert clock.last is None


def test_a_websocket_handshake(serve: Serve) -> None:
    """Its request is merged, and its response has a timestamp."""
    websockets = pytest.importorskip("websockets.sync.client")
    clock, server_clock = skewed_pair(-0.4)

    async def echo(scope: Any, receive: Any, send: Any) -> None:
        assert (await receive())["type"] == "websocket.connect"
        await send({"type": "websocket.accept"})
        await send({"type": "websocket.send", "text": scope["flocktime"].timestamp.to_hex()})
        await send({"type": "websocket.close"})

    host, port = serve(FlocktimeMiddleware(echo, server_clock))
    sent = clock.now()
    headers = {HEADER: sent.to_hex()}
    with websockets.connect(f"ws://{host}:{port}/", additional_headers=headers, proxy=None) as connection:
        received = Timestamp.from_hex(connection.recv())
        accepted = Timestamp.from_hex(connection.response.headers[HEADER])
    assert sent < received < accepted
