"""What browsers and ``flocktime.js`` do with a feed, for tests."""

from __future__ import annotations

import asyncio
import json
import re
from typing import Any, NamedTuple

from flocktime import Timestamp
from flocktime.web import EventFeed
from tests.stamps import NOW_US, stamp

MESSAGE = re.compile(r"id: ([0-9a-f]{32})\nevent: (\w+)\ndata: (.*)\n\n")


class Entry(NamedTuple):
    """One message: its id, which is a timestamp, its kind and its content."""

    id: str
    kind: str
    data: Any


def parsed(text: str) -> list[Entry]:
    """The messages of a text. Nothing else may be in it."""
    assert MESSAGE.sub("", text) == ""
    return [Entry(id, kind, json.loads(data)) for id, kind, data in MESSAGE.findall(text)]


def read(feed: EventFeed, after: str = "") -> list[Entry]:
    """Everything that a reader gets before the next watermark."""

    async def collect() -> str:
        found, position = "", after.encode()
        while "event: watermark" not in found:
            messages, position = await feed._next(position)
            found += messages.decode()
        return found

    return parsed(asyncio.run(collect()))[:-1]


def numbered(count: int, first: int = 0) -> list[tuple[Timestamp, Any]]:
    """Events a millisecond apart."""
    return [(stamp(NOW_US + 1000 * number, node=7), number) for number in range(first, first + count)]


def values(entries: list[Entry]) -> list[Any]:
    return [entry.data if entry.kind == "event" else entry.kind for entry in entries]
