"""The join on Bytewax, which has no as-of join. A hand-written step keeps the latest price of each product."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from operator import itemgetter
from typing import TYPE_CHECKING

import bytewax.operators as op
from bytewax.dataflow import Dataflow, Stream
from bytewax.operators.windowing import EventClock, TumblingWindower, collect_window
from bytewax.testing import TestingSink, TestingSource, run_main

if TYPE_CHECKING:
    from benches.comparison.shop.workload import Event, Prices

#: How many records Bytewax reads at once.
BATCH = 1000
ZERO = datetime.fromtimestamp(0, UTC)
#: Longer windows delay the results, but are cheaper.
WINDOW = TumblingWindower(timedelta(seconds=10), ZERO)
MAX_DELAY = timedelta(seconds=2)

#: The id and the price of each order.
Priced = list[tuple[int, int | None]]


def by_arrival(events: list[Event]) -> Prices:
    """Give each order the price that has arrived last."""
    flow = Dataflow("shop")
    return _run(flow, op.stateful_flat_map("price", _by_product(flow, events), _look_up))


def by_time(events: list[Event], milliseconds: str, order: str) -> Prices:
    """Collect windows by the field ``milliseconds``, and sort each window by the field ``order``."""

    def moment(event: Event) -> datetime:
        return datetime.fromtimestamp(event[milliseconds] / 1000, UTC)

    def look_up_all(cents: int | None, window: tuple[int, list[Event]]) -> tuple[int | None, Priced]:
        priced: Priced = []
        for event in sorted(window[1], key=itemgetter(order)):
            cents, found = _look_up(cents, event)
            priced += found
        return cents, priced

    flow = Dataflow("shop")
    # The system time stands still, as in a replay. Otherwise a busy machine would make records late.
    clock = EventClock(moment, MAX_DELAY, now_getter=lambda: ZERO, to_system_utc=lambda _: None)
    windows = collect_window("sort", _by_product(flow, events), clock, WINDOW, ordered=False)
    return _run(flow, op.stateful_flat_map("price", windows.down, look_up_all))


def _by_product(flow: Dataflow, events: list[Event]) -> Stream:
    return op.key_on("key", op.input("input", flow, TestingSource(events, batch_size=BATCH)), itemgetter("product"))


def _look_up(cents: int | None, event: Event) -> tuple[int | None, Priced]:
    if event["kind"] == "price":
        return event["cents"], []
    return cents, [(event["id"], cents)]


def _run(flow: Dataflow, priced: Stream) -> Prices:
    found: list[tuple[str, tuple[int, int | None]]] = []
    op.output("output", priced, TestingSink(found))
    run_main(flow, epoch_interval=timedelta(days=1))  # Bytewax takes a snapshot per epoch, and flocktime takes none.
    return dict(order for _, order in found)
