"""``LivePage`` on a real server: resumption, readers that stop, and requests that are refused."""

from __future__ import annotations

import asyncio
import socket
import threading
from contextlib import ExitStack
from typing import Any
from unittest.mock import AsyncMock

import httpx
import pytest
from fastapi import FastAPI
from starlette.datastructures import MutableHeaders

from flocktime import Clock, EventBuffer, Flock
from flocktime.web import EventFeed, LivePage
from flocktime.web import _feed as module
from flocktime.web._files import static_file
from tests.servers import PATIENCE_S, Server, served
from tests.waiting import until
from tests.web.readers import Entry, parsed

pytestmark = pytest.mark.processes

#: Options of httpx, whose own timeout of five seconds is too short for a busy machine.
CLIENT: dict[str, Any] = {"trust_env": False, "timeout": PATIENCE_S}


@pytest.fixture(autouse=True)
def _short_silence(monkeypatch: pytest.MonkeyPatch) -> None:
    """The server notices sooner that a reader has gone. A response does not end because the machine is slow."""
    monkeypatch.setattr(module, "RESPONSE_S", 3600)
    monkeypatch.setattr(module, "SILENCE_S", 0.02)


def receive(server: Server, after: str, last: int) -> list[Entry]:
    """Read 50 messages, or until the last event, and cut the connection."""
    headers = {"Last-Event-ID": after} if after else {}
    with httpx.stream("GET", f"{server.url}/events", headers=headers, **CLIENT) as response:
        text = ""
        for part in response.iter_text():
            text += part
            found = parsed(text[: text.rfind("\n\n") + 2].removeprefix("retry: 1000\n\n"))[:50]
            if len(found) == 50 or any(entry.data == last for entry in found):
                return found
    raise AssertionError("the server has ended the response")


@pytest.mark.parametrize("replays", [True, False], ids=["log published again", "log lost"])
def test_cuts_and_restarts(replays: bool) -> None:
    """Of 1,000 events, with the connection cut every 50 and the server restarted, each arrives once or is in a gap."""
    buffer = EventBuffer(1000)
    buffer.push_many(range(1000))
    log, seen, published, restarts = buffer.drain(), list[Entry](), 0, 0
    while not seen or seen[-1].data != 999:
        feed = EventFeed()
        feed.publish(log[:published] if replays else [])
        with served(LivePage(feed=feed, private_only=True)) as server:
            for _ in range(5):
                feed.publish(log[published : published + 60])  # more than it reads, so that a restart may lose some
                published += 60
                if not seen or seen[-1].data != 999:
                    seen += receive(server, seen[-1].id if seen else "", last=999)
        restarts += 1
    events = [entry.data for entry in seen if entry.kind == "event"]
    gaps = [entry.data for entry in seen if entry.kind == "gap"]
    assert restarts == 4
    assert events == sorted(set(events))
    missing = {log[number][0].to_hex() for number in set(range(1000)) - set(events)}
    assert bool(missing) == bool(gaps) == (not replays)
    assert all(any(gap["after"] < id <= gap["until"] for gap in gaps) for id in missing)


class Endless(EventFeed):
    """A feed of the last 1,000 events, each of 1 kB, which always has more events for its reader.

    A thread that publishes at its own pace would overtake a slow server, which then sends only gaps and fills no socket.
    """

    def __init__(self) -> None:
        super().__init__(capacity=1000)
        self._buffer, self._adding = EventBuffer(1000), threading.Lock()

    def add(self, count: int) -> None:
        with self._adding:
            self._buffer.push_many(["x" * 1000] * count)
            self.publish(self._buffer.drain(), self._buffer.watermark)

    async def _next(self, after: bytes) -> tuple[bytes, bytes]:
        self.add(3)  # as many as fit into a chunk
        return await super()._next(after)


def request_events(server: Server, reader: socket.socket, receive_buffer: int | None = None) -> None:
    """Connect and ask for events, but read nothing."""
    if receive_buffer is not None:
        reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    reader.connect(server.listener.getsockname())
    reader.sendall(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")


def are_stopped(server: Server, readers: int) -> bool:
    """Whether the server has so many readers, and waits for each of them."""
    connections = [*server.server_state.connections]  # a copy, because the server's thread changes the set
    flows = [connection.flow for connection in connections]  # type: ignore[union-attr]
    return len(flows) == readers and all(flow is not None and flow.write_paused for flow in flows)


def test_a_reader_that_stops() -> None:
    """Of 50 MB, the server sends what fits into the sockets, at most 8 MB. When the reader goes on, it gets a gap."""
    feed, sent = Endless(), 0

    async def counted(scope: Any, receive: Any, send: Any) -> None:
        async def count(message: Any) -> None:
            nonlocal sent
            await send(message)
            sent += len(message.get("body", b""))

        await LivePage(feed=feed, private_only=True)(scope, receive, count)

    with served(counted) as server, socket.socket() as reader:
        request_events(server, reader)
        until(lambda: are_stopped(server, 1))
        for _ in range(50):
            feed.add(1000)
        until(lambda: are_stopped(server, 1))
        assert 100_000 < sent < 8_000_000
        text = b""
        while b"event: gap" not in text[-200_000:]:
            text += reader.recv(1 << 16)


def test_a_reader_that_leaves() -> None:
    """Its response ends, also behind middleware and while there are always more events."""
    app = FastAPI()

    @app.middleware("http")
    async def pass_on(request: Any, call_next: Any) -> Any:
        return await call_next(request)

    with served(app, send_buffer=4096) as server:
        app.mount("/", LivePage(feed=Endless(), private_only=True))
        with socket.socket() as reader:
            request_events(server, reader, receive_buffer=4096)
            until(lambda: are_stopped(server, 1))
        until(lambda: not server.server_state.tasks)


@pytest.mark.parametrize(
    ("path", "headers", "status", "text"),
    [
        ("/events", {"Host": "example.org"}, 421, "hosts=["),
        ("/status", {"Host": "example.org"}, 421, "example.org"),
        ("/events?after=yesterday", {}, 400, "must be 32 characters long, got 'yesterday'"),
        ("/events", {"Last-Event-ID": "0" * 31 + "G"}, 400, "hex"),
        ("/nothing", {}, 404, "not found"),
    ],
)
def test_refused_requests(path: str, headers: dict[str, str], status: int, text: str) -> None:
    """A foreign ``Host``, a malformed position and an unknown path are answered with the reason."""
    with (
        served(LivePage(feed=EventFeed(), private_only=True)) as server,
        httpx.Client(base_url=server.url, **CLIENT) as client,
    ):
        response = client.get(path, headers=headers)
        assert (response.status_code, text in response.text) == (status, True)
        assert client.post("/events").status_code == 405


def test_a_cookie_for_one_reader() -> None:
    """A header that middleware adds to one response is not in the next one."""
    page = LivePage(feed=EventFeed(), private_only=True)

    async def with_cookie(scope: Any, receive: Any, send: Any) -> None:
        async def add(message: Any) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).append("Set-Cookie", "session=1")
            await send(message)

        await page(scope, receive, add)

    with served(with_cookie) as server:
        for _ in range(2):
            with httpx.stream("GET", f"{server.url}/events", **CLIENT) as response:
                assert response.headers.get_list("Set-Cookie") == ["session=1"]


def test_nothing_compresses_the_events() -> None:
    """Middleware leaves a response with a content encoding alone, and proxies one with ``no-transform``."""
    feed = EventFeed()
    feed.publish([(Clock().now(), "first")])
    with (
        served(LivePage(feed=feed, private_only=True)) as server,
        httpx.stream("GET", f"{server.url}/events", **CLIENT) as response,
    ):
        assert response.headers["Content-Encoding"] == ""
        assert "no-transform" in response.headers["Cache-Control"]
        assert any("first" in text for text in response.iter_text())


def test_the_choice_about_public_callers() -> None:
    """``private_only`` is required, and must be a ``bool``."""
    with pytest.raises(TypeError, match="needs private_only, because public callers could read the page"):
        LivePage(feed=EventFeed())
    with pytest.raises(TypeError, match="private_only must be a bool, not NoneType"):
        LivePage(feed=EventFeed(), private_only=None)


def _status(page: LivePage, path: str, address: str | None, *forwarded: bytes) -> int:
    """Call the page without a socket. ASGI allows iterators in the scope."""
    headers = iter([(b"X-Forwarded-For", value) for value in forwarded])
    client = None if address is None else iter([address, 40_000])
    scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": headers, "client": client}
    send = AsyncMock()
    asyncio.run(page(scope, AsyncMock(return_value={"type": "http.disconnect"}), send))
    return send.call_args_list[0].args[0]["status"]


@pytest.mark.parametrize("path", ["/", "/status", "/events", "/flocktime.js"])
def test_public_callers_are_refused(
    path: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With ``private_only``, a public address anywhere in the chain gets status 403. One warning covers many requests."""
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    page = LivePage(feed=EventFeed(), private_only=True)
    assert _status(page, path, "11.22.33.44") == 403
    assert _status(page, path, "10.0.0.7", b"11.22.33.44", b"10.0.0.8") == 403
    (warning,) = caplog.messages
    assert "public address 11.22.33.44 with status 403" in warning


def test_callers_that_are_served() -> None:
    """Private callers and Unix sockets always are, and public callers are behind a login."""
    private, public = (LivePage(feed=EventFeed(), private_only=choice) for choice in (True, False))
    assert _status(private, "/status", "10.0.0.7", b"192.168.0.3") == 200
    assert _status(private, "/status", None) == 200
    assert _status(public, "/status", "10.0.0.7", b"11.22.33.44") == 200


def test_hosts_of_a_proxy() -> None:
    """The page serves requests for these names too. A single text instead of a list is an error, as is a page of nothing."""
    feed = EventFeed()
    with served(LivePage(feed=feed, hosts=["example.org"], private_only=True)) as server:
        response = httpx.get(f"{server.url}/status", headers={"Host": "example.org"}, **CLIENT)
        assert response.json() == {"feed": True}
    with pytest.raises(TypeError, match=r"write \['example.org'\]"):
        LivePage(feed=feed, hosts="example.org", private_only=True)
    with pytest.raises(TypeError, match="needs a Flock, an EventFeed or both"):
        LivePage()


def test_mounted_below_a_path() -> None:
    """A service mounts the page anywhere. It has the status of the flock, and says whether there are events."""
    with Flock(name="orders") as flock, ExitStack() as stack:
        app = FastAPI()
        app.mount("/admin/flocktime", LivePage(flock, EventFeed(), private_only=True))
        server = stack.enter_context(served(app))
        client = stack.enter_context(httpx.Client(base_url=server.url, follow_redirects=True, **CLIENT))
        assert client.get("/admin/flocktime").content == static_file("").body  # type: ignore[union-attr]
        status = client.get("/admin/flocktime/status").json()
        assert (status["name"], status["feed"]) == ("orders", True)


@pytest.mark.parametrize(
    ("url", "path", "status", "location"),
    [
        (b"/admin/live", "/", 307, b"live/"),
        (b"/admin/live/", "/", 200, None),
        (b"/admin/live/status", "/status/", 200, None),
    ],
)
def test_frameworks_that_change_slashes(url: bytes, path: str, status: int, location: bytes | None) -> None:
    """Litestar does not redirect to the address with a slash, which the page needs, and adds one to each path."""
    sent: list[Any] = []

    async def send(message: Any) -> None:
        sent.append(message)

    scope = {"type": "http", "method": "GET", "headers": [], "query_string": b"", "path": path, "raw_path": url}
    asyncio.run(LivePage(feed=EventFeed(), private_only=True)(scope, AsyncMock(), send))
    assert (sent[0]["status"], dict(sent[0]["headers"]).get(b"location")) == (status, location)


def test_header_names_in_any_case() -> None:
    """ASGI lets a server keep the case of header names."""
    for header, status in (((b"Host", b"example.org"), 421), ((b"Last-Event-ID", b"7"), 400)):
        request = {"method": "GET", "path": "/events", "query_string": b"", "headers": [header]}
        send = AsyncMock()
        asyncio.run(
            LivePage(feed=EventFeed(), private_only=True)(
                {"type": "http", "server": ("127.0.0.1", 80), **request}, AsyncMock(), send
            )
        )
        assert send.call_args_list[0].args[0]["status"] == status


def test_a_response_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker that waits for its responses can restart, although a reader that resumes never leaves."""
    monkeypatch.setattr(module, "RESPONSE_S", 0.05)
    with served(LivePage(feed=Endless(), private_only=True)) as server:
        assert httpx.get(f"{server.url}/events?resume=1", **CLIENT).text.endswith(": reconnect\n\n")
