"""Sends the buffered events of each Redis ``Writer`` at the end of a lifespan, after which AWS Lambda can freeze the process."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from flocktime._process.shutdown import at_end

if TYPE_CHECKING:
    from flocktime.integrations.asgi import App, Message, Receive, Scope, Send

#: Django declines the lifespan protocol with a ``ValueError`` that contains this text.
_DJANGO_DECLINES: Final = "Django can only handle ASGI/HTTP connections"


async def serve_lifespan(app: App, scope: Scope, receive: Receive, send: Send) -> None:
    """Run the application's lifespan, and call the functions of ``at_end`` before the server learns that it has ended.

    A scope of another type is passed on unchanged.
    """
    if scope["type"] != "lifespan":
        await app(scope, receive, send)
        return
    is_stopping = False

    async def receive_and_note() -> Message:
        nonlocal is_stopping
        message = await receive()
        is_stopping = message["type"] == "lifespan.shutdown"
        return message

    async def finish_if_stopping() -> None:
        nonlocal is_stopping
        if is_stopping:
            is_stopping = False
            await _finish()

    async def finish_and_send(message: Message) -> None:
        await finish_if_stopping()
        await send(message)

    # An application can also end its shutdown without a reply, by raising or returning.
    try:
        await _run(app, scope, receive_and_note, finish_and_send)
    except Exception:
        await finish_if_stopping()
        raise
    await finish_if_stopping()


async def _run(app: App, scope: Scope, receive: Receive, send: Send) -> None:
    """Call the application. If it is Django, reply in its place, because the server would otherwise not announce the shutdown."""
    try:
        await app(scope, receive, send)
    except ValueError as error:
        if _DJANGO_DECLINES not in str(error):
            raise
    else:
        return
    for step in "startup", "shutdown":
        await receive()
        await send({"type": f"lifespan.{step}.complete"})


async def _finish() -> None:
    for function in at_end.copy():
        await _call_in_thread(function)


async def _call_in_thread(function: Callable[[], None]) -> None:
    """Call a blocking function while the event loop keeps running. Hypercorn and Starlette's test client also support Trio."""
    # These imports are slow, and a service without a ``Writer`` never needs them.
    import asyncio

    from flocktime.flock._threads import run_in_own_thread

    try:
        asyncio.get_running_loop()
    except RuntimeError:
        if "trio" not in sys.modules:
            raise
        await sys.modules["trio"].to_thread.run_sync(function)
    else:
        await run_in_own_thread(function)
