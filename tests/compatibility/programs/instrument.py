"""``instrument()``: its clock, log lines, clients and servers. It patches libraries, so it runs in a process of its own."""

from __future__ import annotations

import http.client
import io
import logging
import socket

import flocktime
from tests.compatibility.programs import Results, at, attempt, in_new_process, later_clock, manual_clock


def in_one_process() -> Results:
    yield from in_new_process(_calls, _logs, _clients, _servers)


def _calls() -> Results:
    before = flocktime.instrumented()
    yield "before the call", [before[key] for key in ("clock", "connected", "failed", "skipped_hosts")]
    yield "not a clock", attempt(flocktime.instrument, "orders")
    yield "hosts as a string", attempt(flocktime.instrument, hosts="*.example.org")
    yield "a URL among the hosts", attempt(flocktime.instrument, hosts=["https://example.org"])
    first = flocktime.instrument()
    yield "without variables", [type(first).__name__, first.page, flocktime.instrument() is first]
    own = manual_clock()
    yield "an own clock replaces it", [flocktime.instrument(own) is own, flocktime.instrument() is own]
    after = flocktime.instrumented()
    yield "connected", [name in after["connected"] for name in ("logging", "http.client", "flask.app")]
    yield "failed", after["failed"]


def _logged(layout: str, **options: bool) -> str:
    flocktime.instrument(manual_clock(), **options)
    handler = logging.StreamHandler(io.StringIO())
    handler.setFormatter(logging.Formatter(layout))
    logger = logging.Logger("orders")
    logger.addHandler(handler)
    logger.warning("low on paper")
    return handler.stream.getvalue()


def _logs() -> Results:
    yield "a line without the prefix", _logged("%(message)s")
    yield "a line with the attribute", _logged("%(message)s at %(flocktime)s")
    yield "a line with the prefix", _logged("%(message)s", prefix=True)
    yield "the prefix stays on", _logged("%(message)s")


def _request(host: str) -> list[object]:
    """The header of a request, and whether the response was merged. A socket pair stands in for the host."""
    clock = flocktime.instrument(manual_clock())
    connection = http.client.HTTPConnection(host)
    connection.auto_open = False
    connection.sock, server = socket.socketpair()
    with connection.sock, server, server.makefile("rb") as request:
        connection.request("GET", "/")
        request.readline()
        header = http.client.parse_headers(request)["flocktime"]
        server.sendall(f"HTTP/1.1 204 No Content\r\nflocktime: {at(0.25).to_hex()}\r\n\r\n".encode())
        connection.getresponse().close()
    return [header, clock.now() > at(0.25)]


def _clients() -> Results:
    for host in ("127.0.0.1", "10.0.0.7", "stock", "stock.internal", "stock.shop.svc", "api.example.org"):
        yield f"request to {host}", _request(host)
    yield "skipped hosts", flocktime.instrumented()["skipped_hosts"]
    flocktime.instrument(hosts=["*.example.org"])
    yield "request to a listed host", _request("api.example.org")


def _servers() -> Results:
    import flask  # A library is also connected if it is imported after the call.

    app = flask.Flask("stock")
    app.add_url_rule("/", "index", lambda: "in stock")
    header = {"flocktime": later_clock().now().to_hex()}
    requests = {  # The test client opens no socket, so the addresses are only text.
        "a private caller": ("/", header, "10.0.0.7"),
        "an error": ("/absent", header, "10.0.0.7"),
        "no header": ("/", {}, "10.0.0.7"),
        "a public caller": ("/", header, "100.128.0.1"),
        "a public caller behind a proxy": ("/", {**header, "X-Forwarded-For": "100.128.0.1"}, "10.0.0.7"),
    }
    for label, (path, headers, caller) in requests.items():
        clock = flocktime.instrument(manual_clock())
        response = app.test_client().get(path, headers=headers, environ_base={"REMOTE_ADDR": caller})
        answer = response.headers.get("flocktime")
        is_later = answer and answer > header["flocktime"]
        yield f"response to {label}", [response.status_code, is_later, clock.now() > at(0.25)]
