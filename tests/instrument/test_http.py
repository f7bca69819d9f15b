"""Every HTTP client against every framework, in two processes."""

from __future__ import annotations

import asyncio
import json
import socket
import urllib.error
import urllib.request
from urllib.parse import urlsplit

import aiohttp
import httpx
import pytest
import requests
import urllib3

from flocktime import Clock, Timestamp, instrument
from flocktime.integrations.aiohttp import client_middleware
from flocktime.integrations.headers import counters
from flocktime.integrations.httpx import event_hooks
from flocktime.integrations.requests import mount
from flocktime.testing import ManualSource
from tests.instrument.web_servers import FRAMEWORKS

each_framework = pytest.mark.parametrize("framework", FRAMEWORKS)


def with_urllib(url):
    try:
        with urllib.request.urlopen(url) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def with_requests(url, hooked=None):
    with requests.Session() as session:
        if hooked:
            mount(session, hooked)
        return session.get(url).status_code


def with_httpx(url, hooked=None):
    with httpx.Client(event_hooks=hooked and event_hooks(hooked), verify=False, timeout=60) as client:
        return client.get(url).status_code


def with_async_httpx(url, hooked=None):
    async def get():
        async with httpx.AsyncClient(event_hooks=hooked and event_hooks(hooked), verify=False, timeout=60) as client:
            return (await client.get(url)).status_code

    return asyncio.run(get())


def with_aiohttp(url, hooked=None):
    async def get():
        middlewares = [client_middleware(hooked)] if hooked else []
        async with aiohttp.ClientSession(middlewares=middlewares) as session, session.get(url) as response:
            return response.status

    return asyncio.run(get())


def with_urllib3(url):
    return urllib3.request("GET", url, headers={"connection": "close"}).status


WITH_HOOKS = [with_requests, with_httpx, with_async_httpx, with_aiohttp]
CLIENTS = [with_urllib, with_urllib3, *WITH_HOOKS]


def bare(url, action="next", *lines):
    """A request that ``instrument`` does not see. Returns the server's report, and whether the response has a timestamp."""
    with socket.create_connection(("127.0.0.1", urlsplit(url).port), 60) as connection:
        connection.sendall("\r\n".join([f"GET /{action} HTTP/1.0", "host: shop", *lines, "", ""]).encode())
        head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
    report = json.loads(body)
    return report | {"now": Timestamp.from_hex(report["now"]), "is_stamped": b"\nflocktime:" in head.lower()}


def clock_beside(url, offset_s, **options):
    return Clock(source=ManualSource(start_us=bare(url)["now"].physical_us + int(offset_s * 1e6)), **options)


def latest_line(url, text):
    return Timestamp.from_hex([timestamp for line, timestamp in bare(url)["lines"] if text in line][-1])


@each_framework
@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_order(web_server, framework, client, set_up) -> None:
    """The handler's line and the access line lie between the caller's events, whichever clock is ahead, also on errors."""
    url = web_server(framework, set_up)
    for offset_s in (0.4, -0.4):
        for action, status in (("ok", 200), ("fail", 500)):
            clock = instrument(clock_beside(url, offset_s))
            before = clock.now()
            assert client(f"{url}/{action}") == status
            after = clock.now()
            assert before < latest_line(url, "handled") < latest_line(url, f"GET /{action}") < after, (offset_s, action)


@each_framework
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_the_traceback_precedes_the_callers_error(web_server, framework, set_up) -> None:
    """Starlette sends status 500 first, and uvicorn logs the cause afterwards."""
    url = web_server(framework, set_up)
    clock = instrument(clock_beside(url, -0.4))
    assert with_urllib(f"{url}/fail") == 500
    assert latest_line(url, "handled") < latest_line(url, "traceback") < clock.now()


@pytest.mark.parametrize("client", [with_httpx, with_async_httpx])
def test_the_line_that_httpx_logs(web_server, client, caplog) -> None:
    """httpx's own line about a response sorts after the lines of a server whose clock is ahead."""
    url = web_server(next(iter(FRAMEWORKS)), "call")
    instrument(clock_beside(url, -0.4))
    with caplog.at_level("INFO", "httpx"):
        client(f"{url}/ok")
    (record,) = [record for record in caplog.records if record.name == "httpx"]
    assert latest_line(url, "handled") < record.flocktime


@each_framework
@pytest.mark.parametrize("client", WITH_HOOKS)
@pytest.mark.parametrize("action", ["ok", "fail"])
def test_explicit_layers_count_nothing_twice(web_server, framework, client, action) -> None:
    """Both sides have the call and an explicit integration. The server's report is itself a request without a header."""
    url = web_server(framework, "both")
    clock = instrument(clock_beside(url, 0))
    before = bare(url, "ok")["counters"]
    for _ in range(3):
        client(f"{url}/{action}", clock)
    after = bare(url, "ok")["counters"]
    assert [counters(clock)[name] for name in ("injected", "adopted", "absent")] == [3, 3, 0]
    assert [after[name] - before[name] for name in ("injected", "adopted", "absent")] == [4, 3, 1]


def test_a_mounted_application_counts_nothing_twice(web_server) -> None:
    """Its request passes two patched applications. The same header in a later request counts again."""
    url = web_server("fastapi", "call")
    header = f"flocktime: {clock_beside(url, 0).now().to_hex()}"
    before, after = (bare(url, "mounted/ok", header)["counters"] for _ in range(2))
    assert [after[name] - before[name] for name in ("injected", "adopted")] == [1, 1]


@pytest.mark.parametrize("client", WITH_HOOKS)
@pytest.mark.parametrize("offset_s", [0.2, -0.2])
def test_the_greater_timestamp_is_sent(web_server, client, offset_s) -> None:
    """A program with hooks for a clock of its own keeps the order of both clocks."""
    url = web_server("flask", "call")
    start_us = bare(url)["now"].physical_us + 250_000
    clock, own = (Clock(source=ManualSource(start_us=start_us + int(each * 1e6))) for each in (0, offset_s))
    before = max(instrument(clock).now(), own.now())
    client(f"{url}/ok", own)
    assert before < latest_line(url, "handled") < min(clock.now(), own.now())


@each_framework
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_strangers(web_server, framework, set_up) -> None:
    """A public caller neither moves the clock nor learns its time, and no request brings an epoch."""
    url = web_server(framework, set_up)
    ahead = clock_beside(url, 0.4).now()
    header = f"flocktime: {ahead.to_hex()}"
    for forwarded in (
        "x-forwarded-for: 10.0.0.1, 8.8.8.8",
        "X-Forwarded-For: 8.8.8.8:4711",
        "x-real-ip: ::ffff:8.8.8.8",
        'forwarded: proto=https;for="[2600::1]:4711"',
    ):
        report = bare(url, "ok", header, forwarded)
        assert report["now"] < ahead and not report["is_stamped"], forwarded
    assert not bare(url, "ok")["is_stamped"]
    assert bare(url, "ok", "flocktime: nonsense")["now"] < ahead

    report = bare(url, "ok", header, "x-forwarded-for: 10.0.0.1, unknown")
    assert report["now"] > ahead and report["is_stamped"]
    report = bare(url, "ok", f"flocktime: {clock_beside(url, 0, epoch=1).now().to_hex()}")
    assert report["now"].epoch == 0
    assert any("takes no epoch" in line for line, _ in report["lines"])
