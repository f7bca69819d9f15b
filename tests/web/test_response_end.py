"""When the response of a feed ends, and for which readers it does not."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import AsyncIterator
from itertools import count
from typing import Any

import pytest
import uvicorn

from flocktime import Clock, Timestamp
from flocktime.web import EventFeed, LivePage
from flocktime.web import _feed as module
from flocktime.web._positions import START, watermark_id

PAST = Timestamp(1_000_000).to_hex()
WATERMARK = watermark_id(PAST.encode(), START).decode()
#: A response with this many chunks has lasted for ten minutes.
CHUNKS = 100


@pytest.fixture(autouse=True)
def _fast_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Six seconds pass whenever the feed looks at the time."""
    monkeypatch.setattr(module, "monotonic", count(step=6).__next__)
    monkeypatch.setattr(module, "SILENCE_S", 0)


def response(feed: EventFeed, query: str = "", **headers: str) -> AsyncIterator[bytes]:
    """The body with which a ``LivePage`` answers."""
    pairs = [(name.replace("_", "-").encode(), value.encode()) for name, value in headers.items()]
    scope = {"method": "GET", "path": "/events", "query_string": query.encode(), "headers": pairs}
    body = LivePage(feed=feed, private_only=True)._answer(scope)
    assert isinstance(body, AsyncIterator)
    return body


async def read(body: AsyncIterator[bytes], feed: EventFeed | None = None) -> list[bytes]:
    """Read up to ``CHUNKS`` chunks. If a feed is given, publish an event after each chunk."""
    clock, chunks = Clock(), []
    async for chunk in body:
        chunks.append(chunk)
        if len(chunks) == CHUNKS:
            break
        if feed is not None:
            feed.publish([(clock.now(), len(chunks))])
    return chunks


@pytest.mark.parametrize(
    ("query", "headers"),
    [
        ("", {}),
        ("", {"accept": "text/event-stream"}),
        ("", {"last_event_id": ""}),
        (f"after={PAST}", {}),
        (f"after={WATERMARK}", {}),
    ],
)
def test_a_plain_reader_receives_every_event(query: str, headers: dict[str, str]) -> None:
    """The response does not end for a reader that may send only one request, wherever that reader starts."""
    feed = EventFeed()
    chunks = asyncio.run(read(response(feed, query, **headers), feed))
    assert b"".join(chunks).count(b"event: event") == CHUNKS - 1


@pytest.mark.parametrize(
    ("query", "headers"), [("resume=1", {}), (f"after={PAST}&resume=1", {}), ("", {"last_event_id": PAST})]
)
def test_a_reader_that_resumes_is_asked_to_reconnect(query: str, headers: dict[str, str]) -> None:
    """Its response ends, so that any server can restart the worker."""
    feed = EventFeed()
    assert asyncio.run(read(response(feed, query, **headers), feed))[-1].endswith(b": reconnect\n\n")


def test_the_response_of_a_route_always_ends() -> None:
    """The route authenticates every reader again, whatever the reader sends."""
    feed = EventFeed()
    assert asyncio.run(read(feed.stream({}, {}), feed))[-1].endswith(b": reconnect\n\n")


def test_an_endless_response_reports_another_log() -> None:
    """A reader whose position this log never reaches receives one gap, and stays connected."""
    chunks = asyncio.run(read(response(EventFeed(), f"after={WATERMARK}")))
    assert (len(chunks), b"".join(chunks).count(b"event: gap")) == (CHUNKS, 1)


@pytest.mark.parametrize("cause", ["signal", "limit of requests"])
def test_an_endless_response_ends_with_uvicorn(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A plain reader does not block the restart of a worker."""

    async def main() -> None:
        server: Any = uvicorn.Server(uvicorn.Config(LivePage(feed=EventFeed(), private_only=True), log_config=None))
        async with await asyncio.get_running_loop().create_server(asyncio.Protocol, "127.0.0.1", 0) as listener:
            server.servers = [listener]
            monkeypatch.setattr(signal, "getsignal", lambda _: server.handle_exit)
            body = response(EventFeed())
            assert len(await read(body)) == CHUNKS
            if cause == "signal":
                server.handle_exit(signal.SIGTERM, None)
            else:
                listener.close()
            assert len(await read(body)) == 1

    asyncio.run(main())
