"""``LivePage``: an ASGI application that shows a flock's status and a service's events."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, MutableMapping
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import parse_qsl

from flocktime._common.arguments import checked_bool
from flocktime._common.errors import InvalidTimestamp, short_repr
from flocktime._common.quoting import printable
from flocktime._process.callers import forwarded_in_pairs, public_caller
from flocktime._process.log import is_due, logger
from flocktime.flock import Flock
from flocktime.web._feed import EventFeed
from flocktime.web._files import Response, is_loopback, refusal, refuse, static_file
from flocktime.web._history import History

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

#: Python's own error for a missing argument would not explain the choice.
_REQUIRED: Final[Any] = ...


class LivePage:
    """An ASGI application that serves the live page of ``flocktime node --status``, together with your service's events.

    The page has no authentication, and shows the names and addresses of all peers and every event of the feed. To serve events
    to your users, call ``EventFeed.stream`` in a route.

    Args:
        flock: This process's flock. If ``None``, the page shows only events.
        feed: The events to show. If ``None``, the page shows only the flock.
        private_only: Required. If ``True``, a request gets status 403 if it comes from a public address, or if a proxy has
            forwarded it for one. Pass ``False`` only if your middleware or proxy demands a login for the page. FastAPI's
            ``dependencies`` do not apply to mounts.
        hosts: Additional ``Host`` header values to accept when serving on a loopback address. You need this behind a local
            reverse proxy that forwards the header. ``localhost`` and loopback addresses are always accepted.

    Raises:
        TypeError: An argument has an invalid type, ``private_only`` is missing, or neither ``flock`` nor ``feed`` is given.

    >>> from flocktime.web import EventFeed
    >>> page = LivePage(feed=EventFeed(), private_only=True)       # with FastAPI: app.mount("/flocktime", page)
    """

    __module__ = "flocktime.web"

    def __init__(
        self,
        flock: Flock | None = None,
        feed: EventFeed | None = None,
        *,
        private_only: bool = _REQUIRED,
        hosts: Iterable[str] = (),
    ) -> None:
        if not (isinstance(flock, Flock | None) and isinstance(feed, EventFeed | None) and (flock or feed)):
            raise TypeError(
                f"LivePage needs a Flock, an EventFeed or both, got {short_repr(flock)} and {short_repr(feed)}"
            )
        if private_only is _REQUIRED:
            raise TypeError(
                "LivePage needs private_only, because public callers could read the page, with its events and addresses. "
                "Pass private_only=True to refuse them, or private_only=False if your middleware or proxy demands a login. "
                "FastAPI's dependencies do not protect a mounted page"
            )
        self._private_only = checked_bool("private_only", private_only)
        if isinstance(hosts, str):
            raise TypeError(f"hosts must be a list of names, not one text: write [{hosts!r}]")
        self._history = None if flock is None else History(flock)
        self._feed = feed
        self._hosts = frozenset(hosts)

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            raise ValueError(f"LivePage answers HTTP requests only, not {scope['type']}")
        answer: Response | AsyncIterator[bytes] | None = _refuse_public_caller(scope) if self._private_only else None
        if answer is None:
            answer = self._answer(scope)  # a function, so that its variables do not live as long as the stream
        if isinstance(answer, Response):
            await send(_start(answer))
            await send({"type": "http.response.body", "body": answer.body})
        else:
            await _stream(answer, receive, send)

    def _answer(self, scope: Message) -> Response | AsyncIterator[bytes]:
        """The response to a request, or the events to stream."""
        headers = {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}
        on_loopback = is_loopback((scope.get("server") or ("",))[0]) and headers.get("host") not in self._hosts
        if refused := refusal(scope["method"], headers, on_loopback=on_loopback):
            if refused.status is HTTPStatus.MISDIRECTED_REQUEST:
                remedy = "Behind a reverse proxy, allow that value with LivePage(..., hosts=[...])"
                return refuse(refused.status, f"{refused.body.decode().rstrip()}. {remedy}")
            return refused
        path = scope["path"].removeprefix(scope.get("root_path", "")).strip("/")  # Litestar adds a slash at the end
        url = scope.get("raw_path") or b"/"
        if not path and not url.endswith(b"/"):  # relative addresses in the page need the slash
            there = url.rpartition(b"/")[2].decode("latin-1") + "/"
            return refuse(HTTPStatus.TEMPORARY_REDIRECT, f"the page is at {there}", ("Location", there))
        query = scope["query_string"].decode("latin-1")
        if path != "events" or self._feed is None:
            return self._document(path, query)
        try:
            return self._feed._stream_to_any_reader(dict(parse_qsl(query)), headers)
        except InvalidTimestamp as error:
            return refuse(HTTPStatus.BAD_REQUEST, str(error))

    def _document(self, path: str, query: str) -> Response:
        if path != "status":
            return static_file(path) or refuse(HTTPStatus.NOT_FOUND, "not found")
        if self._history is None:
            return Response(HTTPStatus.OK, "application/json", b'{"feed": true}\n')
        return self._history.respond(query, feed=self._feed is not None)


def _refuse_public_caller(scope: Message) -> Response | None:
    """The response to a request that has come from or through a public address. ``None``: serve the request."""
    headers = scope["headers"] = list(scope["headers"])  # ASGI allows iterators, which can be read only once
    sender = next(iter(scope.get("client") or ()), None)
    address = public_caller(sender, forwarded_in_pairs(headers))
    if address is None:
        return None
    if is_due("public callers of LivePage", every_s=60):
        logger().warning(
            "LivePage answered a request from the public address %s with status 403. If your middleware or proxy demands a "
            "login for the page, pass private_only=False",
            printable(str(address)),
        )
    return refuse(HTTPStatus.FORBIDDEN, "this page is available only from private networks")


def _start(response: Response, *, has_length: bool = True) -> Message:
    headers = {name.lower().encode(): value.encode() for name, value in response.headers.items()}
    if not has_length:
        del headers[b"content-length"]
    return {"type": "http.response.start", "status": response.status.value, "headers": list(headers.items())}


_EVENTS: Final = Response(HTTPStatus.OK, "text/event-stream", b"", tuple(EventFeed.HEADERS.items()))


async def _stream(body: AsyncIterator[bytes], receive: Receive, send: Send) -> None:
    """Send events until the body ends or the reader disconnects."""
    import asyncio  # slow to import, and services that need no page import this module too

    received = asyncio.ensure_future(receive())
    try:
        await send(_start(_EVENTS, has_length=False))  # a new one each time, because middleware adds headers to it
        async for messages in body:
            await send({"type": "http.response.body", "body": messages, "more_body": True})
            del messages  # the next line waits while the reader is slow, and its events stay in the feed
            await send({"type": "http.response.body", "body": b"", "more_body": True})
            if received.done():
                if received.result()["type"] == "http.disconnect":
                    break
                received = asyncio.ensure_future(receive())  # the first message was the request
        await send({"type": "http.response.body", "body": b""})
    except OSError:  # a server may raise it after a disconnect
        return
    finally:
        received.cancel()
