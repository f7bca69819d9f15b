"""``instrument`` with gRPC, against servers in another process."""

from __future__ import annotations

import asyncio
import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from itertools import product
from types import SimpleNamespace

import grpc
import pytest

from flocktime import Timestamp, instrument
from flocktime.integrations._instrument.libraries.grpc import _accept, _check_skipped, _request_metadata
from flocktime.integrations.grpc import ClientInterceptor, ServerInterceptor, async_client_interceptors
from tests.instrument.clocks import SKEW_US, START_US, counted, failing, standing
from tests.instrument.grpc_servers import KINDS, service, stream, unary
from tests.instrument.programs import wait_for_notices
from tests.interpreters import Python, run_python

TIMEOUT_S = 120
OPTIONS = [("grpc.enable_http_proxy", 0)]
CODES = {"return": "OK", "exception": "UNKNOWN", "abort": "ABORTED", "set_code": "NOT_FOUND"}
SERVERS = ["threads", "asyncio", "mixed"]


@pytest.fixture(scope="module")
def peer():
    with Python(
        "-P", "-m", "tests.instrument.grpc_servers", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:

        def reset(skew_us=0):
            print(START_US + skew_us, file=process.stdin, flush=True)
            return {name: value for name, value in json.loads(process.stdout.readline()).items() if value}

        try:
            yield SimpleNamespace(targets=json.loads(process.stdout.readline()), reset=reset)
        finally:
            process.kill()


@pytest.fixture
def serve():
    """A function that starts a threaded server in this process, and returns its target."""
    servers = []

    def start(many=stream, interceptors=()):
        server = grpc.server(ThreadPoolExecutor(), service(unary, many), interceptors)
        servers.append(server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        return f"ipv4:127.0.0.1:{port}"

    yield start
    for server in servers:
        server.stop(None)


def open_channel(api, target, secure, options=OPTIONS, **arguments):
    if secure:
        return api.secure_channel(target, grpc.local_channel_credentials(), options, **arguments)
    return api.insecure_channel(target, options, **arguments)


def request_of(kind):
    return b"paper" if kind.startswith("unary") else iter([b"paper"])


def blocking(target, kind="unary_unary", metadata=(), *, secure=False, explicit=None, future=False):
    """Make a call. Returns its status, its trailing metadata, and a timestamp from right after its end."""
    options = OPTIONS if future or explicit else [*OPTIONS, ("SingleThreadedUnaryStream", 1)]
    with open_channel(grpc, target, secure, options) as plain:
        channel = grpc.intercept_channel(plain, ClientInterceptor(explicit)) if explicit else plain
        method, arguments = getattr(channel, kind)(f"/stock/{kind}"), (request_of(kind), TIMEOUT_S, metadata)
        try:
            if kind.endswith("stream"):
                list(call := method(*arguments))
            elif future:
                (call := method.future(*arguments)).result()
            else:
                _, call = method.with_call(*arguments)
        except grpc.RpcError as error:
            call = error
        after = instrument().last
        assert explicit or type(call).__module__ == "grpc._channel"
        return call.code().name, dict(call.trailing_metadata()), after


def with_future(*arguments, **options):
    return blocking(*arguments, future=True, **options)


def with_asyncio(target, kind="unary_unary", metadata=(), *, secure=False, explicit=None):
    async def run():
        interceptors = async_client_interceptors(explicit) if explicit else None
        async with open_channel(grpc.aio, target, secure, interceptors=interceptors) as channel:
            call = getattr(channel, kind)(f"/stock/{kind}")(request_of(kind), timeout=TIMEOUT_S, metadata=metadata)
            assert explicit or type(call).__module__ == "grpc.aio._call"
            with suppress(grpc.aio.AioRpcError):
                if kind.endswith("stream"):
                    async for _ in call:
                        pass
                else:
                    await call
            after = instrument().last
            return (await call.code()).name, dict(tuple(await call.trailing_metadata())), after

    return asyncio.run(run())


CLIENTS = [blocking, with_future, with_asyncio]


@pytest.mark.parametrize("server", [*SERVERS, "secure threads", "secure asyncio"])
@pytest.mark.parametrize("call", CLIENTS)
def test_order(peer, call, server):
    """The server's log lines are between the start and the end of each call, which keeps its type, status and metadata."""
    for case in product(KINDS, CODES, [-SKEW_US, SKEW_US]):
        kind, ending, skew_us = case
        peer.reset(skew_us)
        clock = instrument(standing())
        before = clock.now()
        code, trailing, after = call(peer.targets[server], kind, [("ending", ending)], secure="secure" in server)
        report = peer.reset()
        assert (code, trailing["own-bin"]) == (CODES[ending], b"\xff"), case
        assert before < Timestamp.from_hex(report.pop("logged")) < after, case
        assert report == counted(clock) == {"injected": 1, "adopted": 1}, case


@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize("call", CLIENTS)
def test_explicit_interceptors(peer, call, server):
    """Beside them, both sides count each message once."""
    for case in product(KINDS, CODES, ["all", "private"]):
        kind, ending, explicit = case
        peer.reset()
        clock = instrument(standing())
        call(peer.targets[server], kind, [("ending", ending), ("explicit", explicit)], explicit=clock)
        report = peer.reset()
        del report["logged"]
        assert report == counted(clock) == {"injected": 1, "adopted": 1}, case


@pytest.mark.parametrize("skew_us", [-SKEW_US, SKEW_US])
@pytest.mark.parametrize("call", CLIENTS)
def test_an_interceptor_with_another_clock(peer, call, skew_us):
    """Both clocks keep their order."""
    peer.reset()
    clock, own = instrument(standing()), standing(skew_us)
    before = max(clock.now(), own.now())
    call(peer.targets["threads"], explicit=own)
    assert before < Timestamp.from_hex(peer.reset()["logged"]) < min(clock.now(), own.now())


@pytest.mark.parametrize("explicit", ["", "private"])
@pytest.mark.parametrize("server", SERVERS)
def test_untrusted_requests(peer, server, explicit):
    """A public caller neither moves the clock nor learns its time, and no caller changes the epoch."""
    peer.reset()
    before = instrument(standing(SKEW_US)).now()
    code, trailing, _ = blocking(
        peer.targets[server], metadata=[("explicit", explicit), ("x-forwarded-for", "8.8.8.8")]
    )
    assert (code, list(trailing)) == ("OK", ["own-bin"])
    assert Timestamp.from_hex(peer.reset()["logged"]) < before
    instrument(standing(epoch=1))
    blocking(peer.targets[server], metadata=[("explicit", explicit)])
    report = peer.reset()
    assert (Timestamp.from_hex(report["logged"]).epoch, report["refused"]) == (0, 1)


def test_the_forms_of_addresses():
    """Only own servers and private callers count, in each of gRPC's notations. Nothing is sent here."""
    metadata = [("flocktime", instrument(standing()).now().to_hex())]
    own = "stock stock:1 [::1]:1 ::1 dns:stock dns:///a.svc:1 dns://8.8.8.8/stock unix:a.sock unix:///run/a.sock xds:///stock"
    for target in [
        *own.split(),
        "unix-abstract:a.b",
        "vsock:3:1",
        "ipv4:10.0.0.1:1,10.0.0.2",
        "ipv6:[::1]:1,[fd00::1]:1",
    ]:
        assert _request_metadata(target.encode(), None), target
    others = "example.org:1 dns:example.org dns://10.0.0.1/example.org dns:///example%2Eorg xds:example.org [2600::1]:1 2600::1"
    for target in [
        *others.split(),
        "ipv4:10.0.0.1:1,8.8.8.8:1",
        "google-c2p:///example.org",
        "https://example.org",
        "",
    ]:
        assert _request_metadata(target.encode(), None) is None, target
    for caller in ["ipv4:10.0.0.1:1", "ipv6:%5B::1%5D:1", "unix:"]:
        assert copy_context().run(_accept, metadata, caller), caller
    for caller in ["ipv4:8.8.8.8:1", "ipv6:%5B2600::1%5D:1", "ipv6:[2600::1]:1"]:
        assert copy_context().run(_accept, metadata, caller) is None, caller


@pytest.mark.parametrize("call", CLIENTS)
def test_a_failing_clock(serve, call):
    """Calls succeed without timestamps. Only an explicit interceptor refuses them."""
    clock = instrument(failing())
    plain, explicit = serve(), serve(interceptors=[ServerInterceptor(clock, private_only=True)])
    for kind in KINDS:
        assert call(plain, kind, [("flocktime", standing().now().to_hex())])[0] == "OK"
    for kind in KINDS[:2]:
        assert call(explicit, kind)[0] == "UNAVAILABLE"


def test_a_dropped_stream_is_cancelled(serve):
    """No patch keeps the call alive."""
    instrument(standing())
    ended = threading.Event()

    def endless(_, context):
        context.add_callback(ended.set)
        yield b"first"
        ended.wait(TIMEOUT_S)

    target = serve(endless)
    with grpc.insecure_channel(target, OPTIONS) as channel:
        next(channel.unary_stream("/stock/unary_stream")(b""))
        assert ended.wait(TIMEOUT_S)


def test_cancellation_with_asyncio():
    """It reaches both the handler and the caller."""
    instrument(standing())
    started, cancelled = asyncio.Event(), asyncio.Event()

    async def endless(*_):
        started.set()
        try:
            await asyncio.Future()
        finally:
            cancelled.set()

    async def run():
        server = grpc.aio.server(None, service(endless, endless))
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        async with asyncio.timeout(TIMEOUT_S), grpc.aio.insecure_channel(f"ipv4:127.0.0.1:{port}", OPTIONS) as channel:
            call = channel.unary_unary("/stock/unary_unary")(b"")
            await started.wait()
            assert call.cancel()
            await cancelled.wait()
            with pytest.raises(asyncio.CancelledError):
                await call
        await server.stop(None)

    asyncio.run(run())


@pytest.mark.parametrize("first", ["pass", "instrument()", "instrument(); import flocktime.integrations.grpc"])
def test_the_order_of_imports(peer, first):
    """It does not matter, and a stub from before the call is connected too."""
    peer.reset()
    program = f"""
from flocktime import instrument, instrumented
{first}
from grpc import insecure_channel
stub = insecure_channel({peer.targets["threads"]!r}, {OPTIONS}).unary_unary("/stock/unary_unary")
instrument()
assert "flocktime" in dict(stub.with_call(b"")[1].trailing_metadata())
assert not instrumented()["failed"]
"""
    run_python("-P", "-c", program)


def test_a_skipped_name_with_a_private_address(monkeypatch, capsys):
    """The name is resolved once, and causes one warning. No call is made here, and no resolver is asked."""
    monkeypatch.setattr("socket.getaddrinfo", lambda *_: [(0, 0, 0, "", ("10.0.0.7", 0))])
    instrument(standing())
    for _ in range(2):
        assert _request_metadata(b"stock.default:50051", None) is None
        _check_skipped(b"stock.default:50051")
    wait_for_notices()
    assert capsys.readouterr().err.count("instrument(hosts=['stock.default'])") == 1
