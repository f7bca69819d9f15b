"""The gRPC interceptors, with real servers and channels: all four kinds of calls, with threads and with asyncio."""

# pytest: slow

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import grpc
import pytest
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

from flocktime import Clock, SourceError, Timestamp
from flocktime.integrations.grpc import (
    ClientInterceptor,
    ServerInterceptor,
    async_client_interceptors,
)
from flocktime.integrations.headers import HEADER, counters
from tests.instrument.clocks import failing
from tests.integrations.conformance import FAR, check_hostile_headers, check_order, clocks
from tests.integrations.grpc_service import KINDS, METHOD, async_served, request, served


@contextmanager
def channel_to(address: str, clock: Clock) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(address) as channel:
        yield grpc.intercept_channel(channel, ClientInterceptor(clock))


@pytest.mark.parametrize("kind", KINDS)
def test_the_conformance(kind: str) -> None:
    """Calls of each kind do what every integration must do."""
    clock, server_clock = clocks()
    with served(server_clock) as address, channel_to(address, clock) as channel:
        call = getattr(channel, kind)(METHOD + kind)

        def send() -> Timestamp:
            answer = call(request(kind, b"a", b"b"))
            return Timestamp.from_bytes(answer if isinstance(answer, bytes) else list(answer)[-1])

        check_order(clock, send)
    assert counters(clock) == counters(server_clock)


@pytest.mark.parametrize("kind", KINDS)
def test_the_conformance_with_asyncio(kind: str) -> None:
    """The same with asyncio."""
    clock, server_clock = clocks()
    with async_served(server_clock) as (runner, address):

        async def send() -> Timestamp:
            async with grpc.aio.insecure_channel(address, interceptors=async_client_interceptors(clock)) as channel:
                call = getattr(channel, kind)(METHOD + kind)(request(kind, b"a", b"b"))
                if kind.endswith("unary"):
                    return Timestamp.from_bytes(await call)
                return Timestamp.from_bytes([each async for each in call][-1])

        check_order(clock, lambda: runner.run(send()))
    assert counters(clock) == counters(server_clock)


def test_hostile_metadata(caplog: pytest.LogCaptureFixture) -> None:
    """The server does what every integration must do."""
    _, server_clock = clocks()
    with served(server_clock) as address, grpc.insecure_channel(address) as channel:
        call = channel.unary_unary(METHOD + "unary_unary")
        check_hostile_headers(server_clock, lambda metadata: call(b"", metadata=metadata), caplog)


def test_hostile_answers() -> None:
    """The client's clock does not follow them."""

    def answer(_: bytes, context: Any) -> bytes:
        context.set_trailing_metadata(((HEADER, FAR.to_hex()),))
        return b""

    clock = Clock()
    handler = grpc.method_handlers_generic_handler("stock.Stock", {"a": grpc.unary_unary_rpc_method_handler(answer)})
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads, [handler])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        with channel_to(f"127.0.0.1:{port}", clock) as channel:
            assert channel.unary_unary(METHOD + "a")(b"") == b""
        server.stop(None).wait()
    assert counters(clock)["refused"] == 1
    assert clock.ahead_by.total_seconds() < 0.1


def test_faults() -> None:
    """The status of a call that fails has a timestamp too, beside the metadata of caller and handler."""
    clock, server_clock = clocks()
    with served(server_clock) as address, channel_to(address, clock) as channel:
        for kind in KINDS:
            with pytest.raises(grpc.RpcError, match="a fault"):
                answer = getattr(channel, kind)(METHOD + kind)(request(kind, b"fault"), metadata=(("a-bin", b"\0"),))
                list(answer)
        with pytest.raises(grpc.RpcError, match="no such item") as refused:
            channel.unary_unary(METHOD + "refuse")(b"")
        assert [name for name, _ in refused.value.trailing_metadata()] == ["reason-bin", HEADER]
        with pytest.raises(grpc.RpcError, match="not found|UNIMPLEMENTED"):
            channel.unary_unary(METHOD + "missing")(b"")
    assert (counters(clock)["adopted"], counters(clock)["absent"]) == (5, 1)


def test_faults_with_asyncio() -> None:
    """They reach the caller, with a timestamp unless the handler is a plain function."""
    clock, server_clock = clocks()
    with async_served(server_clock) as (runner, address):

        async def call(method: str, message: bytes) -> None:
            async with grpc.aio.insecure_channel(address, interceptors=async_client_interceptors(clock)) as channel:
                await channel.unary_unary(METHOD + method)(message)

        with pytest.raises(grpc.RpcError, match="a fault"):
            runner.run(call("unary_unary", b"fault"))
        assert counters(clock)["adopted"] == 1
        with pytest.raises(grpc.RpcError, match="no such item") as refused:
            runner.run(call("refuse", b""))
        assert [name for name, _ in refused.value.trailing_metadata()] == ["reason-bin"]
        assert counters(clock)["absent"] == 1


class Iterating(grpc.UnaryStreamClientInterceptor):  # type: ignore[misc]
    def intercept_unary_stream(self, continuation: Any, details: Any, request: Any) -> Any:
        yield from continuation(details, request)


class Cached(grpc.aio.UnaryUnaryClientInterceptor):  # type: ignore[misc]
    async def intercept_unary_unary(self, continuation: Any, details: Any, request: Any) -> Any:
        return b"cached"


def test_other_interceptors() -> None:
    """Their answers reach the caller, also if they have no metadata."""
    clock, server_clock = clocks()
    with served(server_clock) as address, grpc.insecure_channel(address) as channel:
        both = grpc.intercept_channel(channel, ClientInterceptor(clock), Iterating())
        assert len(list(both.unary_stream(METHOD + "unary_stream")(b""))) == 2

    async def call() -> bytes:
        both = [*async_client_interceptors(clock), Cached()]
        async with grpc.aio.insecure_channel(address, interceptors=both) as channel:
            answer: bytes = await channel.unary_unary(METHOD + "unary_unary")(b"")
            return answer

    assert asyncio.run(call()) == b"cached"
    assert (counters(clock)["injected"], counters(server_clock)["adopted"]) == (2, 1)


def test_calls_that_have_not_ended() -> None:
    """Futures and streams keep their methods, and the answer is merged before the end is visible."""
    clock, server_clock = clocks()
    with served(server_clock) as address, channel_to(address, clock) as channel:
        for _ in range(50):
            handled = Timestamp.from_bytes(channel.unary_unary(METHOD + "unary_unary").future(b"").result())
            assert handled < clock.now()
            stream = channel.unary_stream(METHOD + "unary_stream")(b"")
            assert next(stream) == b"first"
            handled = Timestamp.from_bytes(next(stream))
            assert next(stream, None) is None
            assert handled < clock.now()
            assert stream.code() is grpc.StatusCode.OK
        requests = threading.Event()
        stream = channel.stream_stream(METHOD + "stream_stream")(iter(requests.wait, True))  # the handler waits for one
        assert next(stream) == b"first"
        assert stream.cancel()
        with pytest.raises(grpc.RpcError, match="CANCELLED"):
            next(stream)
        requests.set()


def test_dropped_streams() -> None:
    """A stream ends if the client drops it without reading it to its end, so that no thread of the server waits forever."""
    ended = threading.Event()

    def endless(_: bytes, context: Any) -> Iterator[bytes]:
        assert context.add_callback(ended.set)
        yield b"first"
        ended.wait()

    clock = Clock()
    handler = grpc.method_handlers_generic_handler("stock.Stock", {"a": grpc.unary_stream_rpc_method_handler(endless)})
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads, [handler], [ServerInterceptor(clock)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        with channel_to(f"127.0.0.1:{port}", clock) as channel:
            assert next(channel.unary_stream(METHOD + "a")(b"")) == b"first"
            assert ended.wait(30)
        server.stop(None).wait()


def test_a_clock_that_fails() -> None:
    """The caller receives the error, also if the call has ended already, and later calls work."""
    _, server_clock = clocks()
    fails = False
    clock = Clock(source=lambda: None if fails else time.time_ns())  # type: ignore[arg-type,return-value]
    with served(server_clock) as address, channel_to(address, clock) as channel:
        stream = channel.unary_stream(METHOD + "unary_stream")(b"")
        fails = True
        with pytest.raises(SourceError):
            list(stream)
        with pytest.raises(SourceError):
            channel.unary_unary(METHOD + "unary_unary")(b"")
        fails = False
        assert channel.unary_unary(METHOD + "unary_unary")(b"", timeout=30)


@pytest.mark.parametrize("serve_calls", [served, async_served])
@pytest.mark.parametrize("kind", KINDS)
def test_a_server_without_timestamps_is_unavailable(kind, serve_calls, caplog, monkeypatch):
    """That holds for calls of all kinds, with threads and with asyncio. A client may repeat them."""
    monkeypatch.setattr("flocktime._process.log._reported_s", {})

    def call(address: str) -> None:
        with grpc.insecure_channel(address) as channel:
            list(getattr(channel, kind)(METHOD + kind)(request(kind, b"a")))

    with serve_calls(failing()) as server, pytest.raises(grpc.RpcError) as refused:
        if isinstance(server, str):
            call(server)
        else:
            server[0].run(asyncio.to_thread(call, server[1]))
    assert refused.value.code() == grpc.StatusCode.UNAVAILABLE
    assert "gRPC calls are answered with status UNAVAILABLE for now: LeaseExpired" in caplog.text


def test_health_watchers_hold_no_thread() -> None:
    """With more open watches than threads, the server still answers. A watch that the server ends has a timestamp."""
    clock, service = Clock(), health.HealthServicer()
    with ThreadPoolExecutor(2) as threads:
        server = grpc.server(threads, interceptors=[ServerInterceptor(clock)])
        health_pb2_grpc.add_HealthServicer_to_server(service, server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
                stub, question = health_pb2_grpc.HealthStub(channel), health_pb2.HealthCheckRequest()
                watches = [stub.Watch(question, timeout=60) for _ in range(4)]
                assert all(next(watch).status == health_pb2.HealthCheckResponse.SERVING for watch in watches)
                assert stub.Check(question, timeout=60).status == health_pb2.HealthCheckResponse.SERVING
                for end in list(service._send_response_callbacks[""]):
                    end(None)
                assert all(HEADER in dict(watch.trailing_metadata()) for watch in watches)
        finally:
            server.stop(None).wait()


def test_a_handler_runs_in_its_own_pool() -> None:
    """gRPC reads that pool from an attribute of the handler."""

    def name_of_thread(request: bytes, context: Any) -> bytes:
        return threading.current_thread().name.encode()

    with ThreadPoolExecutor(1) as threads, ThreadPoolExecutor(1, "own") as name_of_thread.experimental_thread_pool:
        methods = grpc.method_handlers_generic_handler("s", {"m": grpc.unary_unary_rpc_method_handler(name_of_thread)})
        server = grpc.server(threads, [methods], [ServerInterceptor(Clock())])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
                assert channel.unary_unary("/s/m")(b"", timeout=60).startswith(b"own")
        finally:
            server.stop(None).wait()
