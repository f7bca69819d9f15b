"""The messages of a feed. During a rolling upgrade, a browser takes their ids to a server of another version."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import flocktime.stream as fs
from flocktime.web import EventFeed
from tests.compatibility.formats.common import Results, at

Message = dict[str, str]


def _feed(second_event_s: float = 2) -> EventFeed:
    """A feed with two events, a late event, a pane and a watermark. Another time makes it the log of another process."""
    feed = EventFeed()
    feed.publish([(at(1), {"order": 2**60, "note": "größer"}), (at(second_event_s), "paid")])
    feed.publish([(at(1.5), "late")])
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), by="pump").agg(n=fs.count())
    feed.publish(query.run([{"pump": "a", "at": 10}]))
    feed.publish([], watermark=at(3))
    return feed


async def _receive(feed: EventFeed, query: dict[str, str], headers: dict[str, str], until: str) -> list[Message]:
    """The messages up to the first message that contains the text ``until``, without comments."""
    messages = []
    async with asyncio.timeout(30):
        async for chunk in feed.stream(query, headers):
            for text in chunk.decode().split("\n\n"):
                if text.startswith("id: "):
                    messages.append(dict(line.split(": ", 1) for line in text.splitlines()))
                if until in text:
                    return messages
    raise AssertionError(f"the response has ended without {until}")


def _resumed(feed: EventFeed, query: dict[str, str], headers: dict[str, str]) -> list[tuple[str, str]]:
    feed.publish([(at(4), "the end")])
    messages = asyncio.run(_receive(feed, query, headers, until="the end"))
    return [(message["event"], message["data"] if message["event"] == "gap" else message["id"]) for message in messages]


def write(folder: Path) -> None:
    messages = asyncio.run(_receive(_feed(), {}, {}, until="event: watermark"))
    (folder / "messages.json").write_text(json.dumps(messages, indent=1) + "\n")


def read(folder: Path) -> Results:
    messages = json.loads((folder / "messages.json").read_text())
    yield "raw", messages
    for kind, position in (("an event", messages[1]["id"]), ("a watermark", messages[-1]["id"])):
        requests = {
            "after": ({"after": position}, {}),
            "resume": ({"after": position, "resume": "1"}, {}),
            "Last-Event-ID": ({}, {"Last-Event-ID": position}),
        }
        for label, request in requests.items():
            yield f"{label} with {kind}, in the same log", _resumed(_feed(), *request)
            yield f"{label} with {kind}, in another log", _resumed(_feed(second_event_s=2.5), *request)
