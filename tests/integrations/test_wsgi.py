"""The WSGI middleware with Flask and Django on real sockets, and called directly."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from typing import Any
from wsgiref.util import setup_testing_defaults
from wsgiref.validate import validator

import django.http
import django.urls
import flask
import httpx
import pytest
from django.conf import UserSettingsHolder, global_settings, settings
from django.core.handlers.wsgi import WSGIHandler

from flocktime import Clock, Timestamp
from flocktime.integrations.headers import HEADER, Received, counters
from flocktime.integrations.httpx import event_hooks
from flocktime.integrations.wsgi import FlocktimeMiddleware
from flocktime.testing import ManualSource
from tests.integrations.conformance import check_hostile_headers, check_order, clocks

Serve = Callable[[Any], tuple[str, int]]
REMOTE = Timestamp(1_800_000_000_400_000, 7, node=1)
urlpatterns: list[Any] = []  # of Django


def flask_app(clock: Clock) -> Any:
    """``/`` returns a timestamp of the handler, ``/fault`` raises."""
    app = flask.Flask(__name__)
    app.add_url_rule("/", "home", lambda: clock.now().to_hex())
    app.add_url_rule("/fault", "fault", lambda: 1 // 0)
    return app.wsgi_app


def django_app(clock: Clock) -> Any:
    """The same with Django."""
    urlpatterns[:] = [
        django.urls.path("", lambda _: django.http.HttpResponse(clock.now().to_hex())),
        django.urls.path("fault", lambda _: 1 // 0),
    ]
    return WSGIHandler()


@pytest.fixture(params=[flask_app, django_app])
def framework(request: pytest.FixtureRequest) -> Iterator[Any]:
    """A function that makes an application of Flask or Django for a clock."""
    before = settings._wrapped
    settings._wrapped = UserSettingsHolder(global_settings)  # for this test; settings.configure() works only once
    settings.ROOT_URLCONF, settings.ALLOWED_HOSTS, settings.SECRET_KEY = __name__, ["*"], "test"
    yield request.param
    settings._wrapped = before
    django.urls.clear_url_caches()


def test_the_conformance(framework: Any, serve_wsgi: Serve, caplog: pytest.LogCaptureFixture) -> None:
    """The middleware does what every integration must do."""
    clock, server_clock = clocks()
    host, port = serve_wsgi(FlocktimeMiddleware(framework(server_clock), server_clock))
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False, base_url=f"http://{host}:{port}") as client:
        check_order(clock, lambda: Timestamp.from_hex(client.get("/").raise_for_status().text))
    with httpx.Client(trust_env=False, base_url=f"http://{host}:{port}") as client:
        check_hostile_headers(server_clock, lambda headers: client.get("/", headers=headers).raise_for_status(), caplog)


def test_responses_to_faults(framework: Any, serve_wsgi: Serve) -> None:
    """Responses with status 404 and 500 have a timestamp too."""
    clock, server_clock = clocks()
    host, port = serve_wsgi(FlocktimeMiddleware(framework(server_clock), server_clock))
    with httpx.Client(event_hooks=event_hooks(clock), trust_env=False, base_url=f"http://{host}:{port}") as client:
        for path, status in ("/missing", 404), ("/fault", 500):
            response = client.get(path)
            assert (response.status_code, response.extensions[HEADER].outcome) == (status, "adopted")


def test_the_whole_protocol() -> None:
    """``write()``, ``exc_info`` and the iterable pass through, and the headers of the application are not modified."""
    own = [("Flocktime", REMOTE.to_hex()), ("A", "b")]
    returned = [b"end"]
    found: list[Any] = []

    def app(environ: Any, start_response: Any) -> Any:
        found.append(environ["flocktime.received"])
        start_response("200 OK", own)
        try:
            raise LookupError("a fault")
        except LookupError:
            start_response("500 Internal Server Error", own, sys.exc_info())(b"written")
        return returned

    clock = Clock(source=ManualSource(start_us=1_800_000_000_000_000))
    calls: list[Any] = []

    def start_response(*arguments: Any) -> Callable[[bytes], object]:
        calls.append(arguments)
        return calls.append

    seen: list[Any] = []
    middleware = FlocktimeMiddleware(
        app, clock, lambda received, environ: seen.append((received, environ["PATH_INFO"]))
    )
    assert middleware({"HTTP_FLOCKTIME": REMOTE.to_hex(), "PATH_INFO": "/here"}, start_response) is returned
    first, second, written = calls
    assert (first[0], len(first), second[0], second[2][0], written) == (
        "200 OK", 2, "500 Internal Server Error", LookupError, b"written",
    )  # fmt: skip
    assert own == [("Flocktime", REMOTE.to_hex()), ("A", "b")]
    (received,) = found
    assert isinstance(received, Received)
    assert seen == [(received, "/here")]
    assert [name for name, _ in second[1]] == ["A", HEADER]
    assert REMOTE == received.remote < received.timestamp < Timestamp.from_hex(second[1][1][1]) == clock.last


def test_joined_duplicates() -> None:
    """Servers join a repeated header with a comma, and it then counts as malformed."""
    clock = Clock()
    app = FlocktimeMiddleware(lambda environ, start_response: [], clock)
    app({"HTTP_FLOCKTIME": f"{REMOTE.to_hex()},{REMOTE.to_hex()}"}, lambda *_: print)
    assert counters(clock)["malformed"] == 1


def test_swapped_arguments() -> None:
    """The middleware refuses them when it is created, not when the first request arrives."""
    with pytest.raises(TypeError, match="clock must be a Clock or a Flock, not function"):
        FlocktimeMiddleware(Clock(), lambda *_: [])  # type: ignore[arg-type]


def test_the_standard() -> None:
    """The validator of the standard library accepts the middleware as a server and as an application."""

    def app(environ: Any, start_response: Any) -> list[bytes]:
        start_response("200 OK", [("Content-Type", "text/plain")])
        return [b"done"]

    environ: dict[str, Any] = {"QUERY_STRING": ""}
    setup_testing_defaults(environ)
    answer = validator(FlocktimeMiddleware(validator(app), Clock()))(environ, lambda *_: print)
    assert list(answer) == [b"done"]
    answer.close()  # type: ignore[attr-defined]


def test_the_middleware_of_the_other_interface() -> None:
    """Both have the same name. Each refuses an application of the other one, names its module, and accepts all others."""
    from fastapi import FastAPI

    from flocktime.integrations import asgi

    with pytest.raises(TypeError, match="from flocktime.integrations.asgi"):
        FlocktimeMiddleware(FastAPI(), Clock())  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="from flocktime.integrations.wsgi"):
        asgi.FlocktimeMiddleware(flask.Flask("orders"), Clock())  # type: ignore[arg-type]
    for either in (lambda *_: [], max):  # the second one has no signature
        FlocktimeMiddleware(either, Clock())
        asgi.FlocktimeMiddleware(either, Clock())
