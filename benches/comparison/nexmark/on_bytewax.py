"""The queries on Bytewax, each as one hand-written fold in an unordered ``fold_window``."""

from __future__ import annotations

import operator
import sys
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import bytewax.operators as op
from benches.comparison.nexmark.workload import (
    AUCTION_GAP_S,
    DAY_MS,
    HIGH,
    LOW,
    MAX_DELAY_S,
    campaign,
    hottest,
    is_auction_or_bid,
    is_person_or_auction,
    is_view,
    mean_by_category,
    minute,
    winner,
)
from bytewax.dataflow import Dataflow
from bytewax.operators.windowing import EventClock, SessionWindower, SlidingWindower, TumblingWindower, fold_window
from bytewax.testing import TestingSink, TestingSource, run_main

if TYPE_CHECKING:
    from collections.abc import Callable

    from benches.comparison.nexmark.workload import Record, Row

#: How many records Bytewax reads at once.
BATCH = 1000
ZERO = datetime.fromtimestamp(0, UTC)
TEN_SECONDS = TumblingWindower(timedelta(seconds=10), ZERO)
DAY = TumblingWindower(timedelta(days=1), ZERO)


def _fold(
    records: list[Record],
    windower: Any,
    *,
    by: Callable[[Record], str] = lambda _: "None",
    create: Callable[[], Any] = int,
    add: Callable[[Any, Record], Any] = lambda count, _: count + 1,
    merge: Callable[[Any, Any], Any] = operator.add,
    only: Callable[[Record], bool] | None = None,
) -> list[tuple[str, tuple[int, Any]]]:
    """Return ``(key, (number of the window, state))`` for each window. By default, the state is a count."""
    flow = Dataflow("nexmark")
    events = op.input("input", flow, TestingSource(records, batch_size=BATCH))
    if only is not None:
        events = op.filter("filter", events, only)
    # The system time stands still, as in a replay. Otherwise a busy machine would make records late.
    clock = EventClock(_moment, timedelta(seconds=MAX_DELAY_S), now_getter=lambda: ZERO, to_system_utc=lambda _: None)
    windows = fold_window("fold", op.key_on("key", events, by), clock, windower, create, add, merge, ordered=False)
    found: list[tuple[str, tuple[int, Any]]] = []
    op.output("output", windows.down, TestingSink(found))
    run_main(flow, epoch_interval=timedelta(days=1))  # Bytewax takes a snapshot per epoch, and flocktime takes none.
    return found


def _moment(event: Record) -> datetime:
    return datetime.fromtimestamp(int(event["at"]) / 1000, UTC)


def _auction(bid: Record) -> str:
    return str(bid["auction"])


def _bidder(bid: Record) -> str:
    return str(bid["bidder"])


def _person(event: Record) -> str:
    return str(event["person"])


class Visitors:
    """The state of q15 and q16. Each list has an item for low, middle and high prices."""

    def __init__(self) -> None:
        self.minute = ""
        self.bids = [0, 0, 0]
        self.bidders: list[set[int]] = [set(), set(), set()]
        self.auctions: list[set[int]] = [set(), set(), set()]

    def add(self, bid: Record) -> Visitors:
        price = bid["price"]
        rank = 0 if price < LOW else 1 if price < HIGH else 2
        self.bids[rank] += 1
        self.bidders[rank].add(bid["bidder"])
        self.auctions[rank].add(bid["auction"])
        return self

    def add_with_minute(self, bid: Record) -> Visitors:
        self.minute = max(self.minute, minute(bid))
        return self.add(bid)

    def result(self) -> tuple[int, ...]:
        bidders = len(set().union(*self.bidders))
        auctions = len(set().union(*self.auctions))
        return sum(self.bids), *self.bids, bidders, *map(len, self.bidders), auctions, *map(len, self.auctions)


class Prices:
    """The state of q17."""

    def __init__(self) -> None:
        self.bids = [0, 0, 0]
        self.min = sys.maxsize
        self.max = 0
        self.sum = 0

    def add(self, bid: Record) -> Prices:
        price = bid["price"]
        rank = 0 if price < LOW else 1 if price < HIGH else 2
        self.bids[rank] += 1
        self.min = min(self.min, price)
        self.max = max(self.max, price)
        self.sum += price
        return self

    def result(self) -> tuple[float, ...]:
        count = sum(self.bids)
        return count, *self.bids, self.min, self.max, self.sum / count, self.sum


def q4(events: list[Record]) -> list[Row]:
    return mean_by_category(q9(events))


def q5(bids: list[Record]) -> list[Row]:
    windows = _fold(bids, SlidingWindower(timedelta(seconds=10), timedelta(seconds=2), ZERO), by=_auction)
    return hottest([(key, number * 2_000, count) for key, (number, count) in windows])


def q7(bids: list[Record]) -> list[Row]:
    def add(top: tuple[int, ...], bid: Record) -> tuple[int, ...]:
        return max(top, (bid["price"], bid["auction"], bid["bidder"]))

    return [(key, number * 10_000, top) for key, (number, top) in _fold(bids, TEN_SECONDS, create=tuple, add=add)]


def q8(events: list[Record]) -> list[Row]:
    def add(kinds: set[str], event: Record) -> set[str]:
        kinds.add(event["kind"])
        return kinds

    windows = _fold(events, TEN_SECONDS, by=_person, create=set, add=add, only=is_person_or_auction)
    return [(key, number * 10_000) for key, (number, kinds) in windows if len(kinds) == 2]


def q9(events: list[Record]) -> list[Row]:
    def add(session: list[Record], event: Record) -> list[Record]:
        session.append(event)
        return session

    windower = SessionWindower(timedelta(seconds=AUCTION_GAP_S))
    windows = _fold(events, windower, by=_auction, create=list, add=add, only=is_auction_or_bid)
    winners = [winner(session) for _, (_, session) in windows]
    return [row for row in winners if row is not None]


def q11(bids: list[Record]) -> list[Row]:
    windows = _fold(
        bids,
        SessionWindower(timedelta(milliseconds=9_999)),  # Bytewax's gap is inclusive.
        by=_bidder,
        create=lambda: (sys.maxsize, 0),
        add=lambda session, bid: (min(session[0], bid["at"]), session[1] + 1),
        merge=lambda one, two: (min(one[0], two[0]), one[1] + two[1]),
    )
    return [(key, start, count) for key, (_, (start, count)) in windows]


def q12(bids: list[Record]) -> list[Row]:
    return [(key, number * 10_000, count) for key, (number, count) in _fold(bids, TEN_SECONDS, by=_bidder)]


def q15(bids: list[Record]) -> list[Row]:
    windows = _fold(bids, DAY, create=Visitors, add=Visitors.add)
    return [(key, number * DAY_MS, *state.result()) for key, (number, state) in windows]


def q16(bids: list[Record]) -> list[Row]:
    windows = _fold(bids, DAY, by=operator.itemgetter("channel"), create=Visitors, add=Visitors.add_with_minute)
    return [(key, number * DAY_MS, state.minute, *state.result()) for key, (number, state) in windows]


def q17(bids: list[Record]) -> list[Row]:
    windows = _fold(bids, DAY, by=_auction, create=Prices, add=Prices.add)
    return [(key, number * DAY_MS, *state.result()) for key, (number, state) in windows]


def yahoo(events: list[Record]) -> list[Row]:
    windows = _fold(events, TEN_SECONDS, by=campaign, only=is_view)
    return [(key, number * 10_000, count) for key, (number, count) in windows]


QUERIES = {query.__name__: query for query in (q4, q5, q7, q8, q9, q11, q12, q15, q16, q17, yahoo)}


def run(query: str, records: list[Record]) -> list[Row]:
    """Return the result of a query."""
    return QUERIES[query](records)
