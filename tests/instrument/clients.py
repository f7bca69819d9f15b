"""A request with each HTTP client, and the checks that every pair of client and server must pass."""

from __future__ import annotations

import asyncio
import json
import socket
import urllib.error
import urllib.request
from contextlib import closing
from urllib.parse import urlsplit

import aiohttp
import httpx
import requests
import urllib3

from flocktime import Clock, Timestamp, instrument
from flocktime.integrations.aiohttp import client_middleware
from flocktime.integrations.httpx import event_hooks
from flocktime.integrations.requests import mount
from flocktime.testing import ManualSource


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


def exchange(url, timestamp, *lines):
    """Send a timestamp to any application, unseen by ``instrument``. Returns the response's timestamp, or ``None``."""
    request = ["GET / HTTP/1.0", "host: shop", f"flocktime: {timestamp.to_hex()}", *lines, "", ""]
    with socket.create_connection(("127.0.0.1", urlsplit(url).port), 60) as connection:
        connection.sendall("\r\n".join(request).encode())
        response = connection.makefile().read()
    for line in response.splitlines():
        if line.startswith("flocktime:"):
            return Timestamp.from_hex(line.split()[1])
    return None


def clock_beside(url, offset_s, **options):
    return Clock(source=ManualSource(start_us=bare(url)["now"].physical_us + int(offset_s * 1e6)), **options)


def latest_line(url, text):
    return Timestamp.from_hex([timestamp for line, timestamp in bare(url)["lines"] if text in line][-1])


def check_order(web_server, framework, client, set_up):
    url = web_server(framework, set_up)
    for offset_s in (0.4, -0.4):
        for action, status in (("ok", 200), ("fail", 500)):
            clock = instrument(clock_beside(url, offset_s))
            before = clock.now()
            assert client(f"{url}/{action}") == status
            after = clock.now()
            assert before < latest_line(url, "handled") < latest_line(url, f"GET /{action}") < after, (offset_s, action)


def check_strangers(web_server, framework, set_up):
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


def with_tornado(url):
    from tornado.httpclient import HTTPClient  # The quick tests run without this package.

    with closing(HTTPClient()) as client:
        return client.fetch(url, raise_error=False, request_timeout=60).code
