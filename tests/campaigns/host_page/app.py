"""A WSGI and ASGI service that answers with a timestamp of the host page, which is opened on import."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from flocktime import Clock, Timestamp

__all__ = ["PAGE", "application", "asgi", "clock", "service"]

#: The environment variable with the path of the page.
PAGE = "HOST_PAGE"
clock = Clock.open(os.environ[PAGE])


def service(worker: Callable[[], str]) -> tuple[Callable[..., Iterable[bytes]], Callable[..., Awaitable[None]]]:
    """A WSGI and an ASGI application, which are functions, because uvicorn does not recognise a method as ASGI 3.

    ``worker`` describes the answering process, without spaces.
    """

    def answer(sent: str | None) -> bytes:
        """A timestamp above the received one, and the description of the worker."""
        stamp = clock.now() if not sent else clock.update(Timestamp.from_hex(sent))
        return f"{stamp.to_hex()} {worker()}".encode()

    def application(environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        body = answer(environ.get("HTTP_FLOCKTIME"))
        start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
        return [body]

    async def asgi(
        scope: dict[str, Any], receive: Callable[[], Awaitable[Any]], send: Callable[[Any], Awaitable[None]]
    ) -> None:
        assert receive  # the body of the request is ignored
        if scope["type"] != "http":
            raise RuntimeError(f"unsupported ASGI scope {scope['type']!r}: the service answers only http")
        sent = next((value.decode() for name, value in scope["headers"] if name == b"flocktime"), None)
        body = answer(sent)
        headers = [(b"content-type", b"text/plain"), (b"content-length", str(len(body)).encode())]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    return application, asgi


application, asgi = service(lambda: str(os.getpid()))
