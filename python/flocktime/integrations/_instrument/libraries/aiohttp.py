"""aiohttp's client and server. Middleware would miss the sessions and applications that exist already."""

from __future__ import annotations

from contextvars import ContextVar
from types import ModuleType
from typing import Any, Final

from flocktime._process.callers import forwarded_in_pairs
from flocktime.integrations._instrument.wrappers import Function, Patch, require
from flocktime.integrations._shared import messages, own_hosts
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.own_hosts import is_own_server
from flocktime.integrations.headers import Received

#: aiohttp runs the handler and prepares its response in one task.
_accepted: Final[ContextVar[Received | None]] = ContextVar("flocktime.accepted", default=None)


def client(module: ModuleType) -> list[Patch]:
    require(module.ClientResponse, "headers", "url")
    return [Patch(module.ClientRequest, "send", _sending), Patch(module.ClientResponse, "start", _merging)]


def server(module: ModuleType) -> list[Patch]:
    require(module.Request, "headers", "raw_headers", "remote")
    # A running server has bound its application's handler already, but still looks up the router for each request.
    return [Patch(module.UrlDispatcher, "resolve", _accepting), Patch(module.Request, "_prepare_hook", _answering)]


def _sending(send: Function) -> Function:
    async def send_with_timestamp(self: Any, *args: Any, **kwargs: Any) -> Any:
        if self.method == "CONNECT":
            return await send(self, *args, **kwargs)
        if is_own_server(self.url.host):
            _add_timestamp(self.headers, None)
        elif not getattr(self, "proxy", None):
            own_hosts.check_skipped(self.url.host, lambda: args[0].transport.get_extra_info("peername"))
        return await send(self, *args, **kwargs)

    return send_with_timestamp


def _merging(start: Function) -> Function:
    async def start_and_merge(self: Any, *args: Any, **kwargs: Any) -> Any:
        result = await start(self, *args, **kwargs)
        if self.method != "CONNECT" and is_own_server(self.url.host):
            messages.merge_response(self.headers.getall(HEADER, ()), self.url.host)
        return result

    return start_and_merge


def _accepting(resolve: Function) -> Function:
    async def merge_and_resolve(self: Any, request: Any) -> Any:
        _accepted.set(
            messages.accept(request.headers.getall(HEADER, ()), request.remote, forwarded_in_pairs(request.raw_headers))
        )
        return await resolve(self, request)

    return merge_and_resolve


def _answering(prepare: Function) -> Function:
    async def prepare_with_timestamp(self: Any, response: Any) -> None:
        await prepare(self, response)
        if (received := _accepted.get()) is not None:
            _add_timestamp(response.headers, received)
        messages.finish()

    return prepare_with_timestamp


def _add_timestamp(headers: Any, reply_to: Received | None) -> None:
    if value := messages.outgoing(headers.getall(HEADER, ()), reply_to):
        headers[HEADER] = value
