"""The peak memory of the two in-process recipes. Their events are generated on demand, and their results are dropped."""

from __future__ import annotations

import gc
import tracemalloc
from collections import deque
from typing import TYPE_CHECKING

from benches.comparison.shop import recipes

from flocktime import Timestamp
from flocktime.order import in_order

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from benches.comparison.shop.workload import Event

#: Both states must be full well before the input ends, because `in_order` then holds no events that it has read ahead.
EVENTS = 40_000
PRODUCTS = 100
CALLS_PER_SECOND = 10
START_S = 1_700_000_000


def look_up(events: int) -> None:
    """Join prices and orders, which alternate."""

    def feed(kind: str, first: int) -> Iterator[tuple[Timestamp, Event]]:
        for number in range(first, events, 2):
            event = {"kind": kind, "product": number // 2 % PRODUCTS, "cents": number}
            yield Timestamp(START_S * 1_000_000 + number), event

    merged = in_order(feed("price", 0), feed("order", 1), max_wait=60)
    deque(recipes.with_prices(merged, {}), maxlen=0)


def match(events: int) -> None:
    """Match requests with responses. Each request has a new id, as the guide demands."""

    def feed() -> Iterator[Event]:
        for number in range(events // 2):
            at = START_S + number / CALLS_PER_SECOND
            for kind in ("request", "response"):
                yield {"id": number, "kind": kind, "at": at, "received": at}

    deque(recipes.calls.start().panes(feed()), maxlen=0)


def peak_bytes(recipe: Callable[[int], None], events: int) -> int:
    """Return the peak of Python's allocations. Unlike the resident size, it excludes the interpreter and its modules."""
    gc.collect()
    tracemalloc.start()
    try:
        recipe(events)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
