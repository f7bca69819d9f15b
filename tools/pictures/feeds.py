"""How ``in_order`` merges two feeds, for the guide to causal order. The bottom row is the output of a real run."""

import asyncio
from collections.abc import AsyncIterator
from typing import NamedTuple

from tools.pictures import svg

from flocktime import Timestamp
from flocktime.order import Watermark, in_order_async


class Arrival(NamedTuple):
    feed: str
    time: int
    is_heartbeat: bool = False


Item = tuple[Timestamp, int] | Watermark

ARRIVALS = [
    Arrival("orders", 1),
    Arrival("orders", 4),
    Arrival("stock", 2),
    Arrival("stock", 6, is_heartbeat=True),
    Arrival("stock", 7),
    Arrival("orders", 9),
]
#: The top of each feed's row.
ROWS = {"orders": 36, "stock": 112}
COLOURS = {"orders": "blue", "stock": "amber"}
OUTPUT_ROW = 196
FIRST_COLUMN = 156
COLUMN_WIDTH = 98
#: The merge needs a few turns of the event loop to handle an item. Unlike a pause, turns do not depend on the machine's load.
TURNS = 100


async def read(queue: asyncio.Queue[Item]) -> AsyncIterator[Item]:
    while True:
        yield await queue.get()


async def released_after_each_arrival() -> list[list[Arrival]]:
    """Send the items one at a time, and return the events that each item releases."""
    queues: dict[str, asyncio.Queue[Item]] = {feed: asyncio.Queue() for feed in ROWS}
    merged = in_order_async(*map(read, queues.values()), max_wait=3600)
    released: list[list[Arrival]] = []

    async def consume() -> None:
        async for each in merged:
            released[-1].append(Arrival(list(ROWS)[each.feed], each.event))

    consumer = asyncio.create_task(consume())
    for feed, time, is_heartbeat in ARRIVALS:
        released.append([])
        timestamp = Timestamp(time)
        queues[feed].put_nowait(Watermark(timestamp) if is_heartbeat else (timestamp, time))
        for _ in range(TURNS):
            await asyncio.sleep(0)
    consumer.cancel()
    await merged.aclose()
    return released


def item(x: float, top: float, arrival: Arrival) -> list[str]:
    """An event as a shaded box, or a heartbeat as plain text."""
    colour = COLOURS[arrival.feed]
    if arrival.is_heartbeat:
        return [svg.text(x, top + 19, f"heartbeat {arrival.time}", f"{colour} middle bold")]
    return [
        svg.box(x - 40, top, 80, 27, colour, opacity=0.18),
        svg.text(x, top + 19, f"event {arrival.time}", f"{colour} middle bold"),
    ]


def draw() -> str:
    elements = [svg.text(116, 21, "order of arrival", "grey"), svg.arrow(232, 686, 16, "grey")]
    for feed, top in ROWS.items():
        elements += [
            svg.text(12, top + 19, feed, f"{COLOURS[feed]} bold"),
            svg.text(12, top + 50, "watermark", "grey"),
            svg.line([(12, top + 64), (688, top + 64)], "grey thin"),
        ]
    elements += [svg.text(12, OUTPUT_ROW + 12, "in_order", "bold"), svg.text(12, OUTPUT_ROW + 30, "releases")]

    watermarks = dict.fromkeys(ROWS, "none")
    outputs = asyncio.run(released_after_each_arrival())
    for column, (arrival, released) in enumerate(zip(ARRIVALS, outputs, strict=True)):
        x = FIRST_COLUMN + COLUMN_WIDTH * column
        watermarks[arrival.feed] = str(arrival.time)
        elements += item(x, ROWS[arrival.feed], arrival)
        for feed, top in ROWS.items():
            elements.append(svg.text(x, top + 50, watermarks[feed], "grey middle"))
        for index, event in enumerate(released):
            elements += item(x, OUTPUT_ROW - 6 + 31 * index, event)
        if not released:
            elements.append(svg.text(x, OUTPUT_ROW + 13, "nothing", "grey middle"))

    legend = "The numbers are timestamps. An event is released once both watermarks have reached it."
    elements.append(svg.text(12, OUTPUT_ROW + 80, legend))
    return svg.picture("in_order merges two feeds", OUTPUT_ROW + 92, elements)
