"""``FlocktimeMiddleware``, called with ASGI messages."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from typing import Any

import pytest

from flocktime import Clock, Timestamp
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.integrations.headers import HEADER, Received, counters
from flocktime.testing import ManualSource
from tests.integrations.web_calls import run

START_US = 1_800_000_000_000_000
REMOTE = Timestamp(START_US + 400_000, 7, node=1)
NAME = HEADER.encode()


def make_clock() -> Clock:
    return Clock(node=5, source=ManualSource(start_us=START_US))


class Recorder:
    """An application that sends the given messages and keeps its scope."""

    def __init__(self, *messages: dict[str, Any]) -> None:
        self.messages = messages
        self.scope: Any = None

    async def __call__(self, scope: Any, _receive: Any, send: Any) -> None:
        self.scope = scope
        for message in self.messages:
            await send(message)


def timestamps(message: dict[str, Any]) -> list[Timestamp]:
    return [Timestamp.from_hex(value.decode()) for name, value in message["headers"] if name == NAME]


@pytest.mark.parametrize(
    ("scope_type", "start"),
    [
        ("http", "http.response.start"),
        ("websocket", "websocket.accept"),
        ("websocket", "websocket.http.response.start"),
    ],
)
@pytest.mark.parametrize("headers", [None, [], [(b"a", b"b")], ((b"a", b"b"),), iter([[b"a", b"b"]])])
def test_requests_and_responses(scope_type: str, start: str, headers: Any) -> None:
    """The timestamps of request, receipt and response ascend, for every kind of response and type of headers."""
    clock = make_clock()
    answer = {"type": start} if headers is None else {"type": start, "headers": headers}
    app = Recorder(answer, {"type": "something.else", "headers": []})
    scope = {"type": scope_type, "headers": [(NAME, REMOTE.to_hex().encode())]}
    first, second = run(FlocktimeMiddleware(app, clock), scope)
    received = app.scope["flocktime"]
    assert isinstance(received, Received)
    assert (received.remote, received.outcome) == (REMOTE, "adopted")
    (answered,) = timestamps(first)
    assert REMOTE < received.timestamp < answered == clock.last
    assert second == {"type": "something.else", "headers": []}


def test_swapped_arguments() -> None:
    """The middleware refuses them when it is created, not when the first request arrives."""
    with pytest.raises(TypeError, match="clock must be a Clock or a Flock, not function"):
        FlocktimeMiddleware(Clock(), lambda *_: None)  # type: ignore[arg-type]


def test_the_flock_of_the_lifespan() -> None:
    """Without a clock, the middleware uses what the lifespan yields, and says so if that is nothing."""
    clock = make_clock()
    app = FlocktimeMiddleware(Recorder({"type": "http.response.start"}))
    (sent,) = run(app, {"type": "http", "headers": [], "state": {"flock": clock}})
    assert timestamps(sent) == [clock.last]
    for scope in {"type": "http", "headers": []}, {"type": "http", "headers": [], "state": {}}:
        with pytest.raises(TypeError, match="let the lifespan yield {'flock': flock}"):
            run(app, scope)


def test_arguments_are_not_changed() -> None:
    """Neither the server's scope nor the application's message is modified."""
    message: dict[str, Any] = {"type": "http.response.start", "status": 200, "headers": [(b"a", b"b")]}
    scope: dict[str, Any] = {"type": "http", "headers": [], "extensions": {}}
    sent = run(FlocktimeMiddleware(Recorder(message), make_clock()), scope)
    assert scope == {"type": "http", "headers": [], "extensions": {}}
    assert message == {"type": "http.response.start", "status": 200, "headers": [(b"a", b"b")]}
    assert sent[0]["status"] == 200
    assert sent[0]["headers"][0] == (b"a", b"b")


def test_copied_headers_are_replaced() -> None:
    """A response that is forwarded from another service has only the timestamp of this clock."""
    clock = make_clock()
    copied = [(b"Flocktime", REMOTE.to_hex().encode()), (NAME, b"x"), (b"a", b"b")]
    (sent,) = run(
        FlocktimeMiddleware(Recorder({"type": "http.response.start", "headers": copied}), clock),
        {"type": "http", "headers": []},
    )
    assert [name.lower() for name, _ in sent["headers"]] == [b"a", NAME]
    assert timestamps(sent) == [clock.last]


def test_other_scopes_pass_through() -> None:
    """Messages about the start and stop of the server do not advance the clock."""
    clock = make_clock()
    app = Recorder({"type": "lifespan.startup.complete"})
    scope = {"type": "lifespan"}
    assert run(FlocktimeMiddleware(app, clock), scope) == [{"type": "lifespan.startup.complete"}]
    assert app.scope is scope
    assert clock.last is None


def test_on_receive() -> None:
    """It is called before the application, with the same ``Received``."""
    calls: list[Any] = []
    app = Recorder()

    def callback(received: Received, scope: Any) -> None:
        calls.append((received, scope, app.scope))

    middleware = FlocktimeMiddleware(app, make_clock(), callback)
    run(middleware, {"type": "http", "headers": [], "path": "/here"})
    ((received, scope, application_scope),) = calls
    assert received is app.scope["flocktime"]
    assert (scope["path"], application_scope) == ("/here", None)


def test_exceptions_of_the_application() -> None:
    """They reach the server unchanged."""

    async def app(scope: Any, receive: Any, send: Any) -> None:
        raise LookupError("a fault")

    clock = make_clock()
    with pytest.raises(LookupError, match="a fault"):
        run(FlocktimeMiddleware(app, clock), {"type": "http", "headers": []})
    assert counters(clock)["absent"] == 1


@pytest.mark.parametrize("value", [b"", b"x", b"\r\nx: y", b"\0" * 32, b"\xff" * 32, b"f" * 32, b"0" * 70_000])
def test_malformed_headers(value: bytes) -> None:
    """The request is handled and the clock is not moved, also for bytes that no HTTP parser would accept."""
    clock, twin = make_clock(), make_clock()
    app = Recorder({"type": "http.response.start", "status": 200, "headers": []})
    run(FlocktimeMiddleware(app, clock), {"type": "http", "headers": [(NAME, value)]})
    assert app.scope["flocktime"].outcome in ("malformed", "refused")
    twin.now_many(2)  # the receipt and the response
    assert clock.last == twin.last


@pytest.mark.parametrize("fails", [False, True])
def test_outer_middleware_sees_what_the_router_has_written(fails: bool) -> None:
    """It reads the route when the response starts, and the other changes when the application has returned or failed."""
    scope: dict[str, Any] = {"type": "http", "headers": [], "root_path": ""}
    at_the_start = []

    async def app(inner: Any, receive: Any, send: Any) -> None:
        inner["route"] = "/orders/{number}"
        await send({"type": "http.response.start", "status": 200})
        inner["root_path"] = "/shop"
        if fails:
            raise LookupError

    async def send(message: Any) -> None:
        at_the_start.append(scope.get("route"))

    with pytest.raises(LookupError) if fails else nullcontext():
        asyncio.run(FlocktimeMiddleware(app, make_clock())(scope, None, send))
    assert at_the_start == ["/orders/{number}"]
    assert scope == {"type": "http", "headers": [], "root_path": "/shop", "route": "/orders/{number}"}


@pytest.mark.parametrize("private_only", [False, True])
@pytest.mark.parametrize(("outer", "inner"), [(iter, tuple), (iter, iter), (list, iter)])
def test_iterators_in_the_scope(outer, inner, private_only) -> None:
    """The timestamp is merged, and the application can still read all headers and the caller's address."""
    headers, client = [(b"host", b"stock"), (NAME, REMOTE.to_hex().encode())], ("10.0.0.7", 4711)
    app = Recorder({"type": "http.response.start", "status": 200, "headers": iter([(b"age", b"1")])})
    scope = {"type": "http", "headers": outer(map(inner, headers)), "client": iter(client)}
    (start,) = run(FlocktimeMiddleware(app, make_clock(), private_only=private_only), scope)
    assert timestamps(start)[0] > REMOTE and (b"age", b"1") in start["headers"]
    assert (list(app.scope["headers"]), tuple(app.scope["client"])) == (headers, client)
