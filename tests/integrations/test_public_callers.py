"""What a request from a public address may do to the clock of each explicit middleware. No request uses a socket."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from datetime import timedelta
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request
from django.conf import UserSettingsHolder, global_settings, settings
from django.http import HttpResponse
from multidict import CIMultiDict

pytest.importorskip("grpc")

import grpc

from flocktime import BACKEND, Clock, DriftError, EpochError, Flock, Timestamp
from flocktime.flock import new_key
from flocktime.integrations import aiohttp, asgi, django, wsgi
from flocktime.integrations.grpc import AsyncServerInterceptor, ServerInterceptor
from flocktime.integrations.headers import FLOCK_HEADER, HEADER, counters, extract, inject
from flocktime.testing import ManualSource, SkewedSource

PUBLIC, PRIVATE = "11.22.33.44", "10.0.0.7"
NOON_US = 1_800_000_000_000_000


def environ_of(address, pairs):
    environ = {"REMOTE_ADDR": address}
    for name, value in pairs:
        variable = "HTTP_" + name.upper().replace("-", "_")
        environ[variable] = f"{environ[variable]},{value}" if variable in environ else value
    return environ


def by_wsgi(clock, address, pairs):
    environ = environ_of(address, pairs)
    wsgi.FlocktimeMiddleware(lambda *_: [], clock)(environ, Mock())
    return environ["flocktime.received"]


def by_django(clock, address, pairs):
    request, former = SimpleNamespace(META=environ_of(address, pairs)), settings._wrapped
    settings._wrapped = UserSettingsHolder(global_settings)
    try:
        settings.FLOCKTIME_CLOCK = clock
        django.FlocktimeMiddleware(lambda _: HttpResponse())(request)
    finally:
        settings._wrapped = former


def by_asgi(clock, address, pairs, kind="http"):
    headers = [(name.lower().encode(), value.encode()) for name, value in pairs]
    scope = {"type": kind, "client": (address, 40_000), "headers": headers}
    asyncio.run(asgi.FlocktimeMiddleware(AsyncMock(), clock)(scope, AsyncMock(), AsyncMock()))


def by_aiohttp(clock, address, pairs):
    app = web.Application()
    aiohttp.setup(app, clock)

    async def call():
        request = make_mocked_request("GET", "/", CIMultiDict(pairs)).clone(remote=address)
        await app.middlewares[0](request, AsyncMock())

    asyncio.run(call())


def grpc_call(address, pairs):
    """Return the details and the context of a call."""
    details = SimpleNamespace(method="/stock/get", invocation_metadata=[(name.lower(), value) for name, value in pairs])
    peer = f"ipv6:%5B{address}%5D:40000" if ":" in address else f"ipv4:{address}:40000"
    return details, Mock(peer=lambda: peer, trailing_metadata=tuple)


def by_grpc(clock, address, pairs):
    details, context = grpc_call(address, pairs)
    handler = grpc.unary_unary_rpc_method_handler(lambda *_: b"")
    ServerInterceptor(clock).intercept_service(lambda _: handler, details).unary_unary(b"", context)
    context.set_trailing_metadata.assert_called_once()


def by_async_grpc(clock, address, pairs):
    details, context = grpc_call(address, pairs)

    async def handle(*_):
        return b""

    async def call():
        continuation = AsyncMock(return_value=grpc.unary_unary_rpc_method_handler(handle))
        handler = await AsyncServerInterceptor(clock).intercept_service(continuation, details)
        await handler.unary_unary(b"", context)

    asyncio.run(call())
    context.set_trailing_metadata.assert_called_once()


SERVERS = {
    "WSGI": by_wsgi,
    "Django": by_django,
    "ASGI": by_asgi,
    "WebSocket": partial(by_asgi, kind="websocket"),
    "aiohttp": by_aiohttp,
    "gRPC": by_grpc,
    "gRPC with asyncio": by_async_grpc,
}


@pytest.fixture(params=SERVERS)
def send(request):
    """A function that passes a request from an address, with pairs of headers, through a server with this clock."""
    return SERVERS[request.param]


@pytest.fixture
def make_flock():
    """A function that creates a member without a socket, which ends with the test."""
    if BACKEND == "pure":
        pytest.skip("the pure-Python backend has no flocks")
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(Flock(**options))


def make_clock(**options):
    return Clock(source=ManualSource(NOON_US), **options)


def ahead(lead_us, epoch=0):
    """Return headers whose timestamp is this far ahead of ``make_clock``."""
    return [(HEADER, Timestamp(NOON_US + lead_us, node=7, epoch=epoch).to_hex())]


def headers_of(flock):
    headers = []
    inject(flock, headers, to="stock")
    return headers


def outcomes(clock):
    """Return the counters of incoming messages that are not zero."""
    return {name: count for name, count in counters(clock).items() if count and "injected" not in name}


@pytest.mark.parametrize(
    ("address", "forwarding"),
    [
        (PUBLIC, []),
        ("2600:9::2", []),
        (f"::ffff:{PUBLIC}", []),
        (PUBLIC, [("X-Forwarded-For", PRIVATE)]),
        (PRIVATE, [("X-Forwarded-For", f"10.0.0.8, {PUBLIC}")]),
        (PRIVATE, [("X-Forwarded-For", PUBLIC), ("X-Forwarded-For", "10.0.0.8")]),
        (PRIVATE, [("X-Real-IP", PUBLIC)]),
        (PRIVATE, [("Forwarded", 'proto=https;For="[2600:9::2]:443"')]),
    ],
)
def test_no_epoch_from_a_public_chain(send, address, forwarding):
    """Neither a new clock nor a running clock joins the epoch, or catches up with it."""
    clock = make_clock()
    for epoch in (100, 1):
        send(clock, address, ahead(0, epoch) + forwarding)
    clock.now()
    for epoch in (3, 1):
        send(clock, address, ahead(0, epoch) + forwarding)
    assert (clock.epoch, outcomes(clock)) == (0, {"refused": 4})


def test_a_private_caller_has_all_rights(send):
    """It brings an epoch, also to a new clock that has refused a public caller, and gets the whole drift limit."""
    clock = make_clock()
    send(clock, PUBLIC, ahead(0, epoch=9))
    send(clock, PRIVATE, [*ahead(500_000, epoch=3), ("X-Forwarded-For", "10.0.0.8")])
    assert (clock.epoch, clock.ahead_by) == (3, timedelta(seconds=0.5))
    assert outcomes(clock) == {"refused": 1, "adopted": 1}


@pytest.mark.parametrize("epoch", [0, 2])
@pytest.mark.parametrize("on_drift", ["reject", "adopt", "ignore", "clamp"])
def test_four_fifths_of_the_drift_limit(send, on_drift, epoch):
    """That limit is inclusive, holds under every drift policy, and does not grow with earlier requests."""
    clock = make_clock(on_drift=on_drift, epoch=epoch)
    for lead_us in (400_001, 3_600_000_000):
        send(clock, PUBLIC, ahead(lead_us, epoch))
    assert clock.ahead_by == timedelta()
    for lead_us in (400_000, 400_001):
        send(clock, PUBLIC, ahead(lead_us, epoch))
    assert clock.ahead_by == timedelta(seconds=0.4)
    assert outcomes(clock) == {"refused": 3, "adopted": 1}


def test_the_extreme_drift_limits(send):
    """Without a limit, only the epoch is protected. A limit of zero is a limit."""
    unlimited, strict = make_clock(max_drift=None), make_clock(max_drift=0, on_drift="adopt")
    for clock in (unlimited, strict):
        send(clock, PUBLIC, ahead(9_000_000, epoch=1))
        send(clock, PUBLIC, ahead(9_000_000))
    assert (unlimited.epoch, unlimited.ahead_by) == (0, timedelta(seconds=9))
    assert (strict.epoch, strict.ahead_by) == (0, timedelta())


def test_a_time_that_the_clock_has_reached(send):
    """A browser continues from the server's own timestamp, or still has a wrong time of an earlier epoch."""
    clock, browser = make_clock(epoch=1), make_clock()
    browser.update(clock.update(Timestamp(NOON_US + 490_000, epoch=1)))
    sent = browser.now()
    send(clock, PUBLIC, [(HEADER, sent.to_hex())])
    send(clock, PUBLIC, ahead(3_600_000_000, epoch=0))
    assert clock.now() > sent
    assert outcomes(clock) == {"adopted": 2}


def test_unusual_headers(send):
    """Another spelling, a second header or a flock's header that nobody verifies gains nothing."""
    clock = make_clock()
    ((_, value),) = ahead(490_000, epoch=1)
    send(clock, PUBLIC, [("FlockTime", value)])
    send(clock, PUBLIC, [(HEADER, value.upper())])
    send(clock, PUBLIC, [(HEADER, value), (HEADER, value)])
    send(clock, PUBLIC, [(HEADER, value), (FLOCK_HEADER, "Z" * 224)])
    assert (clock.epoch, clock.ahead_by) == (0, timedelta())
    assert sum(outcomes(clock).values()) == 4


def test_a_signed_header_is_exempt(send, make_flock):
    """A member with the key may have a public address."""
    key = new_key()
    stock, shop = make_flock(key=key), make_flock(key=key, epoch=1, source=SkewedSource(0.49))
    send(stock, PUBLIC, headers_of(shop))
    assert stock.clock.epoch == 1
    assert outcomes(stock) == {"adopted": 1, "flock_accepted": 1}


def test_a_forged_signature(send, make_flock):
    """The plain header then decides, within the limits of a public caller."""
    stock = make_flock(key=new_key(1))
    send(stock, PUBLIC, headers_of(make_flock(key=new_key(1), epoch=1)))
    send(stock, PUBLIC, headers_of(make_flock(key=new_key(1))))
    assert stock.clock.epoch == 0
    assert outcomes(stock) == {"refused": 1, "adopted": 1, "flock_refused": 2}
    assert stock.status().counters["forged"] == 2


def test_a_flock_without_a_key(send, make_flock, caplog):
    """It never sees the header of a public caller, who could otherwise vote. The plain header decides."""
    stock, shop = make_flock(), make_flock(epoch=1)
    send(stock, PUBLIC, headers_of(make_flock()))
    assert f"comes from the public address {PUBLIC}. Give all members a cluster key" in caplog.text
    send(stock, PUBLIC, headers_of(shop))
    send(stock, PUBLIC, headers_of(shop)[1:])
    assert (stock.clock.epoch, stock.status().counters["received"]) == (0, 0)
    assert outcomes(stock) == {"adopted": 1, "refused": 2, "flock_refused": 3}
    send(stock, PRIVATE, headers_of(shop))
    assert stock.clock.epoch == 1


def test_the_errors_and_the_warning(caplog):
    """They name the address, the limit and the remedy. A sender gets one warning a minute."""
    clock = make_clock()
    drift = by_wsgi(clock, PRIVATE, [*ahead(490_000), ("X-Real-IP", PUBLIC)])
    epoch = by_wsgi(clock, PUBLIC, ahead(0, epoch=4))
    assert (drift.outcome, drift.remote) == ("refused", Timestamp(NOON_US + 490_000, node=7))
    assert isinstance(drift.error, DriftError)
    assert (drift.error.offset, drift.error.limit) == (timedelta(seconds=0.49), timedelta(seconds=0.4))
    assert isinstance(epoch.error, EpochError)
    assert (epoch.error.epoch, epoch.error.proposed) == (0, 4)
    (warning,) = caplog.messages
    assert f"0.49 s ahead; the limit for a request from the public address {PUBLIC} is 0.4 s" in warning
    assert "instrument(hosts=[...])" in warning


def test_extract_has_no_such_limits():
    """Its ``sender`` is only a name for warnings."""
    assert extract(make_clock(), ahead(490_000, epoch=1), sender=PUBLIC).outcome == "adopted"


def test_grpc_merges_an_ordinary_call_before_other_interceptors():
    """Their log lines then sort after the caller's."""
    clock, leads = make_clock(), []
    details, _ = grpc_call(PUBLIC, ahead(400_000))
    ServerInterceptor(clock).intercept_service(lambda _: leads.append(clock.ahead_by), details)
    assert leads == [timedelta(seconds=0.4)]
