"""HTTP servers whose clock can issue no timestamps for a while, because its disk or its flock does not answer."""

# pytest: slow

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import aiohttp.web
import fastapi
import flask
import httpx
import pytest

from flocktime import Clock, LeaseExpired, NotReady
from flocktime.integrations import asgi, wsgi
from flocktime.integrations.headers import HEADER
from flocktime.integrations.httpx import event_hooks
from tests.integrations.web_calls import get, run, served

Serve = Callable[[Any], tuple[str, int]]


class Outage:
    """A source that raises an error while there is one."""

    error: Exception | None = None

    def __call__(self) -> int:
        if self.error is not None:
            raise self.error
        return time.time_ns()


@contextmanager
def client(address: tuple[str, int]) -> Iterator[httpx.Client]:
    """A client with a clock."""
    hooks, (host, port) = event_hooks(Clock()), address
    with httpx.Client(event_hooks=hooks, trust_env=False, base_url=f"http://{host}:{port}") as made:
        yield made


@pytest.fixture(autouse=True)
def _no_earlier_reports(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("flocktime._process.log._reported_s", {})


@pytest.mark.parametrize("error", [LeaseExpired("its renewal is late"), NotReady("not synchronised")])
@pytest.mark.parametrize("framework", ["FastAPI", "Flask"])
def test_requests_are_answered_with_status_503(
    framework: str, error: Exception, serve: Serve, serve_wsgi: Serve, caplog: pytest.LogCaptureFixture
) -> None:
    """They do not reach the application, and may be repeated. The log says why, once."""
    outage, handled = Outage(), []
    clock = Clock(source=outage)
    if framework == "FastAPI":
        api = fastapi.FastAPI()
        api.add_middleware(asgi.FlocktimeMiddleware, clock=clock)
        api.get("/")(lambda: handled.append(1))
        address = serve(api)
    else:
        app = flask.Flask(__name__)
        app.add_url_rule("/", "home", lambda: handled.append(1) or "")
        address = serve_wsgi(wsgi.FlocktimeMiddleware(app.wsgi_app, clock))
    with client(address) as made:
        outage.error = error
        for response in made.get("/"), made.get("/"):
            assert (response.status_code, response.headers["retry-after"], response.content) == (503, "1", b"")
        assert not handled
        outage.error = None
        assert made.get("/").status_code == 200
    (report,) = [record for record in caplog.records if record.name == "flocktime"]
    assert report.levelno == logging.ERROR
    assert report.getMessage().endswith(f"with status 503 for now: {type(error).__name__}: {error}")


def test_aiohttp_answers_with_status_503() -> None:
    """The same with aiohttp, whose handler does not run either."""

    async def handle(_: aiohttp.web.Request) -> aiohttp.web.Response:
        raise AssertionError("the clock has failed")

    outage = Outage()
    outage.error = LeaseExpired("its renewal is late")
    with served(Clock(source=outage), home=handle) as (runner, url):
        response = runner.run(get(Clock(), f"{url}home"))
    assert (response.status, response.headers["retry-after"]) == (503, "1")


def test_websockets_are_refused() -> None:
    """The handshake has the same answer. A server that cannot send it gets a ``websocket.close``, as ASGI allows always."""
    outage = Outage()
    outage.error = LeaseExpired("its renewal is late")
    app = asgi.FlocktimeMiddleware(fastapi.FastAPI(), Clock(source=outage))
    assert run(app, {"type": "websocket", "headers": []}) == [{"type": "websocket.close"}]
    start, body = run(app, {"type": "websocket", "headers": [], "extensions": {"websocket.http.response": {}}})
    assert (start["type"], start["status"]) == ("websocket.http.response.start", 503)
    assert body == {"type": "websocket.http.response.body", "body": b""}


def test_a_lease_that_expires_while_a_request_is_handled(serve: Serve) -> None:
    """The answer goes out with the latest timestamp. An exception handler of the application can answer ``LeaseExpired``."""
    outage = Outage()
    clock = Clock(source=outage)
    app = fastapi.FastAPI()
    app.add_middleware(asgi.FlocktimeMiddleware, clock=clock)

    @app.exception_handler(LeaseExpired)
    async def answer(_request: Any, error: Exception) -> fastapi.Response:
        return fastapi.Response(str(error), 503)

    @app.get("/{events}")
    async def handle(events: int) -> str:
        made = [str(clock.now())]
        outage.error = LeaseExpired("its renewal is late")
        made += [str(clock.now()) for _ in range(events)]
        return made[-1]

    with client(serve(app)) as made:
        response = made.get("/0")
        assert (response.status_code, response.json()) == (200, str(clock.last))
        assert response.extensions[HEADER].remote == clock.last
        outage.error = None
        response = made.get("/1")
        assert (response.status_code, response.text) == (503, "its renewal is late")
        assert response.extensions[HEADER].remote == clock.last
