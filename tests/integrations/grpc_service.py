"""A gRPC service with each kind of call."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import grpc

from flocktime import Clock
from flocktime.integrations.grpc import (
    AsyncServerInterceptor,
    ServerInterceptor,
)

KINDS = ("unary_unary", "unary_stream", "stream_unary", "stream_stream")
METHOD = "/stock.Stock/"


def handlers(clock: Clock, *, asynchronous: bool) -> Any:
    """Each method answers with a timestamp of the handler, and fails if the request is ``b"fault"``."""

    def answer(request: bytes) -> bytes:
        if request == b"fault":
            raise LookupError("a fault")
        return clock.now().to_bytes()

    def unary(request: Any, context: Any) -> bytes:
        return answer(request if isinstance(request, bytes) else list(request)[-1])

    def stream(request: Any, context: Any) -> Iterator[bytes]:
        yield b"first"
        yield unary(request, context)

    async def async_unary(request: Any, context: Any) -> bytes:
        return answer(request if isinstance(request, bytes) else [each async for each in request][-1])

    async def async_stream(request: Any, context: Any) -> Any:
        yield b"first"
        yield await async_unary(request, context)

    def refuse(request: bytes, context: Any) -> None:
        context.set_trailing_metadata((("reason-bin", b"\0"),))
        context.abort(grpc.StatusCode.NOT_FOUND, "no such item")

    unary_or_stream = (async_unary, async_stream) if asynchronous else (unary, stream)
    methods = {
        kind: getattr(grpc, f"{kind}_rpc_method_handler")(unary_or_stream[kind.endswith("stream")]) for kind in KINDS
    }
    methods["refuse"] = grpc.unary_unary_rpc_method_handler(refuse)
    return [grpc.method_handlers_generic_handler("stock.Stock", methods)]


@contextmanager
def served(clock: Clock) -> Iterator[str]:
    """The address of a server with threads."""
    with ThreadPoolExecutor(4) as threads:
        server = grpc.server(threads, handlers(clock, asynchronous=False), [ServerInterceptor(clock)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            yield f"127.0.0.1:{port}"
        finally:
            server.stop(None).wait()


@contextmanager
def async_served(clock: Clock) -> Iterator[tuple[asyncio.Runner, str]]:
    """A server for asyncio, in an event loop in which a client can run too."""

    async def start() -> tuple[Any, int]:
        server = grpc.aio.server(
            ThreadPoolExecutor(1), handlers(clock, asynchronous=True), [AsyncServerInterceptor(clock)]
        )
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        return server, port

    with asyncio.Runner() as runner:
        server, port = runner.run(start())
        try:
            yield runner, f"127.0.0.1:{port}"
        finally:
            runner.run(server.stop(None))


def request(kind: str, *messages: bytes) -> Any:
    return iter(messages) if kind.startswith("stream") else messages[-1]
