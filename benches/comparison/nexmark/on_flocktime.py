"""The queries on flocktime, with one built-in aggregate for each column of the result, except in the joins."""

from __future__ import annotations

from typing import TYPE_CHECKING

from benches.comparison.nexmark.workload import (
    AUCTION_GAP_S,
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

import flocktime.stream as fs

if TYPE_CHECKING:
    from benches.comparison.nexmark.workload import Record, Row

    from flocktime.stream.folds import ColumnFold


def _distinct_by_price(column: str) -> dict[str, ColumnFold]:
    return {
        f"{column}s": fs.distinct(column),
        f"low_{column}s": fs.distinct(lambda bid: bid[column] if bid["price"] < LOW else None),
        f"middle_{column}s": fs.distinct(lambda bid: bid[column] if LOW <= bid["price"] < HIGH else None),
        f"high_{column}s": fs.distinct(lambda bid: bid[column] if bid["price"] >= HIGH else None),
    }


STREAM = fs.Stream(time="at", arrival="at", unit="ms", max_delay=MAX_DELAY_S)
TEN_SECONDS = fs.Tumbling(10)
DAY = fs.Tumbling("day", zone="UTC")

BIDS = {
    "bids": fs.count(),
    "low_bids": fs.sum(lambda bid: bid["price"] < LOW),
    "middle_bids": fs.sum(lambda bid: LOW <= bid["price"] < HIGH),
    "high_bids": fs.sum(lambda bid: bid["price"] >= HIGH),
}
VISITORS = _distinct_by_price("bidder") | _distinct_by_price("auction")
PRICES = {"min": fs.min("price"), "max": fs.max("price"), "mean": fs.mean("price"), "sum": fs.sum("price")}
AUCTIONS = STREAM.filter(is_auction_or_bid).window(fs.Session(AUCTION_GAP_S), by="auction")
WINNERS = AUCTIONS.agg(winner=fs.apply(winner, lambda event: event))
PEOPLE = STREAM.filter(is_person_or_auction).window(TEN_SECONDS, by="person")

QUERIES = {
    "q4": WINNERS,
    "q5": STREAM.window(fs.Sliding(10, every=2), by="auction").agg(bids=fs.count()),
    "q7": STREAM.window(TEN_SECONDS).agg(top=fs.max(lambda bid: (bid["price"], bid["auction"], bid["bidder"]))),
    "q8": PEOPLE.agg(kinds=fs.distinct("kind", text=True)),
    "q9": WINNERS,
    "q11": STREAM.window(fs.Session(10), by="bidder").agg(bids=fs.count()),
    "q12": STREAM.window(TEN_SECONDS, by="bidder").agg(bids=fs.count()),
    "q15": STREAM.window(DAY).agg(**BIDS, **VISITORS),
    "q16": STREAM.window(DAY, by="channel").agg(minute=fs.max(minute), **BIDS, **VISITORS),
    "q17": STREAM.window(DAY, by="auction").agg(**BIDS, **PRICES),
    "yahoo": STREAM.filter(is_view).window(TEN_SECONDS, by=campaign).agg(views=fs.count()),
}


def run(query: str, records: list[Record]) -> list[Row]:
    """Return the result of a query."""
    rows = [(pane.key, pane.start, *pane.value.values()) for pane in QUERIES[query].run(records)]
    if query == "q5":
        return hottest(rows)
    if query == "q8":
        return [(person, start) for person, start, kinds in rows if kinds == 2]
    if query == "q9":
        return _winners(rows)
    if query == "q4":
        return mean_by_category(_winners(rows))
    return rows


def _winners(sessions: list[Row]) -> list[Row]:
    return [row for _, _, row in sessions if row is not None]
