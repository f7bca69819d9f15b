"""httpx, httpx2 and httpxyz. Their transports are below the hooks, and below the log line about the response.

The transport gets a copy of the request, because a redirect would copy the header to another server.
"""

from __future__ import annotations

from functools import partial
from inspect import signature
from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.wrappers import Function, Patch, require
from flocktime.integrations._shared import messages, own_hosts
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.own_hosts import is_own_server


def patches(module: ModuleType) -> list[Patch]:
    wrapped = [
        Patch(module.HTTPTransport, "handle_request", _exchanging),
        Patch(module.AsyncHTTPTransport, "handle_async_request", _exchanging_async),
    ]
    require(module.URL, "host")
    require(module.Headers, "copy", "get_list")
    if "url" in signature(module.HTTPTransport.handle_request).parameters:
        raise TypeError("httpx 0.20 or newer is needed")
    return wrapped


def _exchanging(handle: Function) -> Function:
    def exchange(self: Any, request: Any) -> Any:
        host = request.url.host
        if is_own_server(host):
            response = handle(self, _with_timestamp(request))
            messages.merge_response(response.headers.get_list(HEADER), host)
        else:
            response = handle(self, request)
            own_hosts.check_skipped(host, partial(_server_address, self, response))
        return response

    return exchange


def _exchanging_async(handle: Function) -> Function:
    async def exchange(self: Any, request: Any) -> Any:
        host = request.url.host
        if is_own_server(host):
            response = await handle(self, _with_timestamp(request))
            messages.merge_response(response.headers.get_list(HEADER), host)
        else:
            response = await handle(self, request)
            own_hosts.check_skipped(host, partial(_server_address, self, response))
        return response

    return exchange


def _server_address(transport: Any, response: Any) -> Any:
    if hasattr(transport._pool, "_proxy_url") or getattr(transport._pool, "_proxy", None):
        return None
    return response.extensions["network_stream"].get_extra_info("server_addr")


def _with_timestamp(request: Any) -> Any:
    copy = object.__new__(type(request))  # copy.copy would detach the body
    vars(copy).update(vars(request), headers=request.headers.copy())
    if value := messages.outgoing(request.headers.get_list(HEADER)):
        copy.headers[HEADER] = value
    return copy
