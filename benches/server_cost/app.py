"""The applications of the benchmark. ``/cpu`` answers with the CPU time of the server so far, in nanoseconds."""

from __future__ import annotations

import time
from typing import Any

from fastapi import FastAPI, Response

from flocktime import Clock
from flocktime.integrations.asgi import FlocktimeMiddleware

__all__ = ["APPS", "served"]

#: The CPU time of the busy handler.
WORK_NS = 1_000_000


async def _raw(_scope: Any, _receive: Any, send: Any, body: bytes = b"ok") -> None:
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"%d" % len(body))]})
    await send({"type": "http.response.body", "body": body})


_api = FastAPI()


@_api.get("/fastapi/{variant}")
async def _empty() -> Response:
    return Response("ok")


@_api.get("/busy/{variant}")
async def _busy() -> Response:
    end_ns = time.thread_time_ns() + WORK_NS
    while time.thread_time_ns() < end_ns:
        pass
    return Response("ok")


#: The first part of a path, with its description and application. The second part is ``with`` or ``without`` the middleware.
APPS: dict[str, tuple[str, Any]] = {
    "raw": ("plain ASGI, empty endpoint", _raw),
    "fastapi": ("FastAPI, empty endpoint", _api),
    "busy": ("FastAPI, handler of 1 ms", _api),
}
_clock = Clock()
_routes = {f"/{name}/without": app for name, (_, app) in APPS.items()}
_routes |= {f"/{name}/with": FlocktimeMiddleware(app, _clock) for name, (_, app) in APPS.items()}


async def served(scope: Any, receive: Any, send: Any) -> None:
    """All variants in one process, so that they are compared under the same conditions."""
    if scope["path"] == "/cpu":
        await _raw(scope, receive, send, b"%d" % time.process_time_ns())
    else:
        await _routes[scope["path"]](scope, receive, send)
