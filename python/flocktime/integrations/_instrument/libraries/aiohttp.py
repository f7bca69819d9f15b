"""aiohttp's client and server. Middleware would miss the sessions and applications that exist already."""

from __future__ import annotations

from contextvars import ContextVar
from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.patching import Patch, require
from flocktime.integrations._shared import messages
from flocktime.integrations._shared.callers import forwarded_in_pairs
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.own_hosts import is_own_server
from flocktime.integrations.headers import Received


def client(module: ModuleType) -> list[Patch]:
    send, start = module.ClientRequest.send, module.ClientResponse.start
    require(module.ClientResponse, "headers", "url")

    async def send_with_timestamp(self: Any, *args: Any, **kwargs: Any) -> Any:
        if self.method != "CONNECT" and is_own_server(self.url.host):
            _add_timestamp(self.headers, None)
        return await send(self, *args, **kwargs)

    async def start_and_merge(self: Any, *args: Any, **kwargs: Any) -> Any:
        result = await start(self, *args, **kwargs)
        if self.method != "CONNECT" and is_own_server(self.url.host):
            messages.merge_response(self.headers.getall(HEADER, ()), self.url.host)
        return result

    return [
        Patch(module.ClientRequest, "send", send_with_timestamp),
        Patch(module.ClientResponse, "start", start_and_merge),
    ]


def server(module: ModuleType) -> list[Patch]:
    # A running server has bound its application's handler already, but still looks up the router for each request.
    resolve, prepare = module.UrlDispatcher.resolve, module.Request._prepare_hook
    require(module.Request, "headers", "raw_headers", "remote")
    # aiohttp runs the handler and prepares its response in one task.
    accepted: ContextVar[Received | None] = ContextVar("flocktime.accepted", default=None)

    async def merge_and_resolve(self: Any, request: Any) -> Any:
        accepted.set(
            messages.accept(request.headers.getall(HEADER, ()), request.remote, forwarded_in_pairs(request.raw_headers))
        )
        return await resolve(self, request)

    async def prepare_with_timestamp(self: Any, response: Any) -> None:
        await prepare(self, response)
        if (received := accepted.get()) is not None:
            _add_timestamp(response.headers, received)
        messages.finish()

    return [
        Patch(module.UrlDispatcher, "resolve", merge_and_resolve),
        Patch(module.Request, "_prepare_hook", prepare_with_timestamp),
    ]


def _add_timestamp(headers: Any, reply_to: Received | None) -> None:
    if value := messages.outgoing(headers.getall(HEADER, ()), reply_to):
        headers[HEADER] = value
