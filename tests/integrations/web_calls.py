"""Calls to applications of aiohttp and ASGI within the test's process."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any

from aiohttp import ClientSession, web

from flocktime import Clock
from flocktime.flock import Flock
from flocktime.integrations.aiohttp import client_middleware, setup

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@contextmanager
def served(clock: Clock | Flock | None, **handlers: Handler) -> Iterator[tuple[asyncio.Runner, str]]:
    """A server, its event loop, in which a client can run too, and its address."""
    app = web.Application()
    app.add_routes([web.get(f"/{name}", handler) for name, handler in handlers.items()])
    if clock is not None:
        setup(app, clock)
    web_runner = web.AppRunner(app, access_log=None)
    with asyncio.Runner() as runner:
        runner.run(web_runner.setup())
        try:
            runner.run(web.TCPSite(web_runner, "127.0.0.1", 0).start())
            host, port = web_runner.addresses[0][:2]
            yield runner, f"http://{host}:{port}/"
        finally:
            runner.run(web_runner.cleanup())


async def get(clock: Clock | Flock, url: str) -> Any:
    """The response to a request with a timestamp, after its text was read."""
    async with ClientSession(middlewares=[client_middleware(clock)]) as session, session.get(url) as response:
        await response.text()
        return response


def run(app: Any, scope: dict[str, Any]) -> list[dict[str, Any]]:
    """Call an application and return the messages that it sent."""
    sent: list[dict[str, Any]] = []

    async def send(message: dict[str, Any]) -> None:
        sent.append(message)

    async def receive() -> dict[str, Any]:
        raise AssertionError("the application must not receive anything")

    asyncio.run(app(scope, receive, send))
    return sent
