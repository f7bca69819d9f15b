"""httpx and httpx2. Their transports are below the hooks, and below the log line about the response.

The transport gets a copy of the request, because a redirect would copy the header to another server.
"""

from __future__ import annotations

from inspect import signature
from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.patching import Patch, require
from flocktime.integrations._shared import messages
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.own_hosts import is_own_server


def patches(module: ModuleType) -> list[Patch]:
    handle, handle_async = module.HTTPTransport.handle_request, module.AsyncHTTPTransport.handle_async_request
    require(module.URL, "host")
    require(module.Headers, "copy", "get_list")
    if "url" in signature(handle).parameters:
        raise TypeError("httpx 0.20 or newer is needed")

    def exchange(self: Any, request: Any) -> Any:
        host = request.url.host
        if not is_own_server(host):
            return handle(self, request)
        response = handle(self, _with_timestamp(request))
        messages.merge_response(response.headers.get_list(HEADER), host)
        return response

    async def exchange_async(self: Any, request: Any) -> Any:
        host = request.url.host
        if not is_own_server(host):
            return await handle_async(self, request)
        response = await handle_async(self, _with_timestamp(request))
        messages.merge_response(response.headers.get_list(HEADER), host)
        return response

    return [
        Patch(module.HTTPTransport, "handle_request", exchange),
        Patch(module.AsyncHTTPTransport, "handle_async_request", exchange_async),
    ]


def _with_timestamp(request: Any) -> Any:
    copy = object.__new__(type(request))  # copy.copy would detach the body
    vars(copy).update(vars(request), headers=request.headers.copy())
    if value := messages.outgoing(request.headers.get_list(HEADER)):
        copy.headers[HEADER] = value
    return copy
