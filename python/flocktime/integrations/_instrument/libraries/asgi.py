"""Starlette, FastAPI, and Django under ASGI. The application's ``__call__`` is outside all its middleware and error handlers."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.patching import Patch
from flocktime.integrations._shared import messages
from flocktime.integrations._shared.callers import forwarded_in_pairs
from flocktime.integrations.asgi import _STARTS, Message, Receive, Scope, Send


def starlette(module: ModuleType) -> list[Patch]:
    return _patches(module.Starlette)


def django(module: ModuleType) -> list[Patch]:
    return _patches(module.ASGIHandler)


def _patches(application: Any) -> list[Patch]:
    call = vars(application)["__call__"]

    async def serve(self: Any, scope: Scope, receive: Receive, send: Send) -> Any:
        if scope["type"] not in {"http", "websocket"} or messages.is_merged(scope.get("flocktime")):
            return await call(self, scope, receive, send)
        headers, client = scope.get("headers", ()), scope.get("client")
        if not isinstance(headers, list | tuple):  # ASGI allows an iterator, which the application still needs
            headers = scope["headers"] = list(headers)
        received = messages.accept(
            messages.values_in(headers), client[0] if client else None, forwarded_in_pairs(headers)
        )

        async def send_with_timestamp(message: Message) -> None:
            if message["type"] in _STARTS:
                message = {
                    **message,
                    "headers": messages.with_timestamp(message.get("headers") or (), str.encode, received),
                }
            await send(message)

        try:
            return await call(self, scope, receive, send if received is None else send_with_timestamp)
        finally:
            messages.finish()

    return [Patch(application, "__call__", serve)]
