"""Tornado's server and its default client. Both use ``HTTP1Connection``, which is below handlers, redirects and WebSockets."""

from __future__ import annotations

from math import inf
from types import ModuleType
from typing import Any
from urllib.parse import urlsplit

from flocktime._process.callers import forwarded_in_pairs
from flocktime._process.log import is_due
from flocktime.integrations._instrument.wrappers import Function, Patch, require
from flocktime.integrations._shared import messages, notices, own_hosts
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.context import is_access_line


def connection(module: ModuleType) -> list[Patch]:
    require(module.httputil.HTTPHeaders, "get_all", "get_list")
    return [
        Patch(module.HTTP1Connection, "read_response", _reading),
        Patch(module.HTTP1Connection, "write_headers", _writing),
    ]


def client(module: ModuleType) -> list[Patch]:
    return [Patch(module._HTTPConnection, "_create_connection", _connecting)]


def handler(module: ModuleType) -> list[Patch]:
    return [Patch(module.RequestHandler, "_log", _logging)]


def curl_client(module: ModuleType) -> list[Patch]:
    """libcurl follows redirects with the same headers, so it would pass a timestamp on to third parties."""
    return [Patch(module.CurlAsyncHTTPClient, "fetch_impl", _warning)]


def _connecting(create: Function) -> Function:
    def create_for_host(self: Any, *args: Any, **kwargs: Any) -> Any:
        connection, host = create(self, *args, **kwargs), getattr(self, "parsed_hostname", "")
        if own_hosts.is_own_server(host):
            connection._flocktime_server = host
        else:
            own_hosts.check_skipped(host, lambda: connection.stream.socket.getpeername())  # noqa: PLW0108  # it may be None
        return connection

    return create_for_host


def _reading(read: Function) -> Function:
    def read_and_merge(self: Any, delegate: Any) -> Any:
        return read(self, _Merging(self, delegate))

    return read_and_merge


class _Merging:
    """Merges the timestamp of a request or response, and passes the message on. A connection object serves one request."""

    def __init__(self, connection: Any, delegate: Any) -> None:
        self._connection = connection
        self._delegate = delegate

    def __getattr__(self, name: str) -> Any:
        return getattr(self._delegate, name)

    def headers_received(self, start_line: Any, headers: Any) -> Any:
        connection, values = self._connection, headers.get_list(HEADER)
        if not connection.is_client:
            messages.finish()  # one task reads all requests of a socket
            caller = getattr(connection.context, "remote_ip", None)
            forwarded = forwarded_in_pairs(headers.get_all())
            connection._flocktime_received = messages.accept(values, caller, forwarded, announces=False)
        elif hasattr(connection, "_flocktime_server") and start_line.code != 100:
            messages.merge_response(values, connection._flocktime_server)
        return self._delegate.headers_received(start_line, headers)


def _writing(write: Function) -> Function:
    def write_with_timestamp(self: Any, start_line: Any, headers: Any, *args: Any, **kwargs: Any) -> Any:
        received = getattr(self, "_flocktime_received", None)
        has_own_peer = received is not None or hasattr(self, "_flocktime_server")
        if not has_own_peer or not (value := messages.outgoing(headers.get_list(HEADER), received)):
            return write(self, start_line, headers, *args, **kwargs)
        given = headers.get(HEADER)
        headers[HEADER] = value
        try:
            return write(self, start_line, headers, *args, **kwargs)
        finally:  # a redirect would copy the header to another server
            del headers[HEADER]
            if given is not None:
                headers[HEADER] = given

    return write_with_timestamp


def _logging(log: Function) -> Function:
    """Applications such as Jupyter write their access lines to a logger of their own."""

    def log_as_access_line(self: Any) -> Any:
        token = is_access_line.set(True)
        try:
            return log(self)
        finally:
            is_access_line.reset(token)

    return log_as_access_line


def _warning(fetch: Function) -> Function:
    def warn_and_fetch(self: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        if HEADER not in request.headers and own_hosts.is_own_server(_host(request.url)) and is_due("libcurl", inf):
            notices.report_from_client(
                "requests of Tornado's CurlAsyncHTTPClient carry no timestamps, so events may be out of order. Use "
                "SimpleAsyncHTTPClient for your own hosts, or call inject and extract from flocktime.integrations.headers"
            )
        return fetch(self, request, *args, **kwargs)

    return warn_and_fetch


def _host(url: object) -> str | None:
    try:
        return urlsplit(str(url)).hostname
    except ValueError:
        return None  # libcurl will say what is wrong with the URL
