"""Order that the explicit integrations would lose is kept or reported."""

from __future__ import annotations

import asyncio

import httpx
import pytest
from fastapi import FastAPI, Response

from flocktime import Clock, EpochError, Timestamp
from flocktime.integrations._shared import standstill
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.integrations.headers import extract, inject
from flocktime.testing import ManualSource, SkewedSource


@pytest.mark.parametrize("kind", ["default", "debug", "handler", "async handler"])
def test_the_response_to_an_unhandled_exception(kind) -> None:
    """It has a timestamp from the first request on. Outer middleware still sees the exception, and a handler runs once."""
    clock, app, events = Clock(), FastAPI(debug=kind == "debug"), []
    app.get("/")(lambda: 1 // 0)
    app.add_middleware(FlocktimeMiddleware, clock=clock)

    @app.middleware("http")
    async def outer(request, call_next):
        try:
            return await call_next(request)
        except ZeroDivisionError:
            events.append(clock.now())
            raise

    def handler(request, error):
        events.append(clock.now())
        return Response("sorry", 500)

    async def async_handler(request, error):
        return handler(request, error)

    if "handler" in kind:
        app.add_exception_handler(Exception, handler if kind == "handler" else async_handler)
    client = httpx.AsyncClient(transport=httpx.ASGITransport(app, raise_app_exceptions=False))
    for _ in range(2):
        events.clear()
        response = asyncio.run(client.get("http://shop/"))
        assert response.status_code == 500 and len(events) == (2 if "handler" in kind else 1)
        assert Timestamp.from_hex(response.headers["flocktime"]) > events[-1]


@pytest.mark.parametrize(("epoch", "joined"), [(1, 1), (1_440, 1_440), (1_441, 0), (65_535, 0)])
def test_one_header_cannot_use_up_the_epochs(epoch, joined) -> None:
    """A new clock joins only an epoch that a running clock could catch up with."""
    received = extract(Clock(), {"flocktime": Clock(epoch=epoch).now().to_hex()})
    assert received.timestamp.epoch == joined
    assert isinstance(received.error, EpochError) == (joined == 0)


@pytest.mark.parametrize(("ahead_s", "warnings"), [(300, 1), (0.4, 0)])
def test_a_clock_that_stays_ahead_says_so(ahead_s, warnings, caplog, monkeypatch) -> None:
    """After its host was set back beyond the drift limit, it warns once, with the remaining time."""
    monkeypatch.setattr(standstill, "_next_check_ns", 0)
    source = SkewedSource(ahead_s, source=ManualSource(start_us=1_800_000_000_000_000))
    clock = Clock(source=source)
    inject(clock, {})
    source.set_wall(-ahead_s)
    for _ in range(50):
        inject(clock, {})
    assert len(caplog.records) == caplog.text.count("for another 299.5 s") == warnings
