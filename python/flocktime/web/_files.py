"""The files that browsers load, and the rules for every request and response of the live page."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from http import HTTPStatus
from ipaddress import ip_address
from pathlib import PurePath
from typing import Final

from flocktime._parsing.addresses import split_address

PLAIN: Final = "text/plain; charset=utf-8"
_TYPES: Final = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
}
#: Names of clocks and events come from the network. Under these rules, a browser runs and loads nothing but the files
#: beside this module, and ``innerHTML`` raises an error.
_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'self'; require-trusted-types-for 'script'; trusted-types 'none'"
)
_HEADERS: Final = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": _POLICY,
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


@dataclass(frozen=True, slots=True)
class Response:
    """A complete HTTP response. Its headers include those that protect a page."""

    status: HTTPStatus
    content_type: str
    body: bytes
    more_headers: tuple[tuple[str, str], ...] = ()

    @property
    def headers(self) -> dict[str, str]:
        """All headers by name."""
        size = str(len(self.body))
        return {"Content-Type": self.content_type, "Content-Length": size, **_HEADERS, **dict(self.more_headers)}


def static_file(path: str) -> Response | None:
    """The file at a path below the page, without the first slash; ``""`` is the page. ``None``: there is no such file."""
    return _files().get(path or "index.html")


@cache
def _files() -> dict[str, Response]:
    from importlib import resources  # slow to import, and not needed to check requests

    found = {}
    for file in resources.files("flocktime.web").iterdir():
        content_type = _TYPES.get(PurePath(file.name).suffix)
        if content_type is not None:
            found[file.name] = Response(HTTPStatus.OK, content_type, file.read_bytes())
    return found


def refusal(method: str, headers: Mapping[str, str], *, on_loopback: bool) -> Response | None:
    """The response to a request that must not be served; ``None``: serve it.

    Args:
        method: only ``GET`` is allowed, without a body.
        headers: by name in lower case.
        on_loopback: whether the server can be reached from this machine only. Then the request must name this machine
            in its ``Host`` header. Otherwise any site could read the page: its DNS name may point to 127.0.0.1.
    """
    if method != "GET":
        return refuse(HTTPStatus.METHOD_NOT_ALLOWED, "only GET is allowed", ("Allow", "GET"))
    if "transfer-encoding" in headers or headers.get("content-length", "0").strip() != "0":
        return refuse(HTTPStatus.BAD_REQUEST, "a GET request must have no body")
    host = headers.get("host")  # browsers always send it
    if on_loopback and host is not None and not is_loopback(split_address(host.strip())[0]):
        text = f"the Host header must be localhost or a loopback address, not {host[:80]!a}"
        return refuse(HTTPStatus.MISDIRECTED_REQUEST, text)
    return None


def refuse(status: HTTPStatus, text: str, *headers: tuple[str, str]) -> Response:
    """A response that says what is wrong with a request."""
    return Response(status, PLAIN, f"{text}\n".encode(), headers)


def is_loopback(host: str) -> bool:
    """Whether a host name or IP address, without brackets, is this machine. Names other than ``localhost`` are not."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"
