"""Collectors that read feeds to their end in virtual time."""

from collections import Counter
from typing import NamedTuple

import flocktime.stream as fs
from flocktime.order import in_order_async
from tests.order.virtual_time import START_S


class Counts(NamedTuple):
    """The result of a query over merged feeds."""

    #: The number of rejected events, by producer and reason.
    rejected: Counter
    counted: int
    #: The longest time from the end of a window to its pane, in seconds.
    delay: float


async def chained(*feeds):
    for feed in feeds:
        async for item in feed:
            yield item


async def merged_events(feeds, clock):
    return [each async for each in in_order_async(*feeds, clock=clock)]


async def count_events(time, feeds, clock):
    """Count the merged events in windows of 5 s."""
    query = fs.Stream(unit="s").window(fs.Tumbling(5)).agg(n=fs.count())
    asides = []
    counted = 0
    delay = 0
    async for pane in query.run_async(in_order_async(*feeds, clock=clock), aside=asides.append):
        counted += pane.value["n"]
        delay = max(delay, START_S + time.now() - pane.end)
    return Counts(Counter((aside.record["from"], aside.reason) for aside in asides), counted, delay)
