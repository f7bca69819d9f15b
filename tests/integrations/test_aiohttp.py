"""The aiohttp integration, with a real server and client."""

from __future__ import annotations

import time
from collections.abc import Awaitable
from typing import Any

import pytest
from aiohttp import ClientSession, TCPConnector, web
from multidict import CIMultiDict

from flocktime import Clock, SourceError, Timestamp
from flocktime.flock import Flock, new_key
from flocktime.integrations.aiohttp import RECEIVED, client_middleware
from flocktime.integrations.headers import HEADER, counters
from tests.integrations.conformance import FAR, check_hostile_headers, check_order, clocks
from tests.integrations.web_calls import Handler, get, served


def handler_with(clock: Clock) -> Handler:
    async def handle(request: web.Request) -> web.Response:
        now = clock.now()
        assert request[RECEIVED].timestamp < now
        return web.Response(text=now.to_hex())

    return handle


def test_the_conformance(caplog: pytest.LogCaptureFixture) -> None:
    """Server and client do what every integration must do."""
    clock, server_clock = clocks()
    with served(server_clock, home=handler_with(server_clock)) as (runner, url):
        check_order(clock, lambda: Timestamp.from_hex(runner.run(_text(get(clock, f"{url}home")))))

        async def send(headers: list[tuple[str, str]]) -> None:
            async with ClientSession() as session, session.get(f"{url}home", headers=CIMultiDict(headers)) as response:
                response.raise_for_status()

        check_hostile_headers(server_clock, lambda headers: runner.run(send(headers)), caplog)


async def _text(response: Awaitable[Any]) -> str:
    text: str = await (await response).text()
    return text


def test_every_kind_of_response() -> None:
    """Faults, streams and redirects have timestamps, and a copied one is replaced."""

    async def fault(_: web.Request) -> web.Response:
        raise LookupError("a fault")

    async def stream(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse(headers=CIMultiDict([(HEADER, FAR.to_hex()), ("Flocktime", "x")]))
        await response.prepare(request)
        await response.write(b"written")
        return response

    async def moved(_: web.Request) -> web.Response:
        raise web.HTTPFound("/stream")

    clock, server_clock = clocks()
    with served(server_clock, fault=fault, stream=stream, moved=moved) as (runner, url):
        found = [runner.run(get(clock, url + path)) for path in ("missing", "fault", "stream", "moved")]
    assert [response.status for response in found] == [404, 500, 200, 200]
    (first,) = found[3].history
    received = [response.flocktime for response in (*found[:3], first, found[3])]
    assert [each.outcome for each in received] == ["adopted"] * 5
    times = [time for each in received for time in (each.remote, each.timestamp)]
    assert times == sorted(times)
    assert counters(server_clock)["adopted"] == 5


def test_a_clock_that_fails() -> None:
    """Requests are answered with status 500, and the handler does not run."""
    handled = []

    async def handle(request: web.Request) -> web.Response:
        handled.append(request)
        return web.Response()

    with served(Clock(source=lambda: None), home=handle) as (runner, url):  # type: ignore[arg-type,return-value]
        assert runner.run(get(Clock(), f"{url}home")).status == 500
    assert not handled


def test_a_client_whose_clock_fails() -> None:
    """The caller receives the error, and the connection does not count towards the limit of the session."""
    fails = False

    async def handle(request: web.Request) -> web.Response:
        nonlocal fails
        fails = request.path == "/fails"
        return web.Response(body=bytes(2_000_000))  # more than arrives with the headers

    async def requests(url: str) -> int:
        nonlocal fails
        clock = Clock(source=lambda: None if fails else time.time_ns())  # type: ignore[arg-type,return-value]
        async with ClientSession(connector=TCPConnector(limit=1), middlewares=[client_middleware(clock)]) as session:
            with pytest.raises(SourceError) as kept:  # its traceback keeps the response
                await session.get(f"{url}fails")
            fails = False
            async with session.get(f"{url}works") as response:
                assert kept
                return response.status

    with served(None, fails=handle, works=handle) as (runner, url):
        assert runner.run(requests(url)) == 200


def test_flocks() -> None:
    """Each request measures the offset between the flocks of client and server."""
    key = new_key()
    with Flock(name="client", key=key) as flock, Flock(name="server", key=key) as server:
        with served(server, home=handler_with(server.clock)) as (runner, url):
            for _ in range(3):
                runner.run(get(flock, f"{url}home"))
        assert flock.status().counters["samples"] == 3


def test_hostile_responses() -> None:
    """They reach the caller, and the clock does not follow them."""
    answers = {"text": ["x"], "far": [FAR.to_hex()], "twice": [Timestamp(5).to_hex()] * 2}

    async def answer(request: web.Request) -> web.Response:
        return web.Response(headers=CIMultiDict((HEADER, value) for value in answers[request.path[1:]]))

    clock = Clock()
    with served(None, **dict.fromkeys(answers, answer)) as (runner, url):
        outcomes = [runner.run(get(clock, url + path)).flocktime.outcome for path in answers]
    assert outcomes == ["malformed", "refused", "malformed"]
    assert clock.ahead_by.total_seconds() < 0.1
