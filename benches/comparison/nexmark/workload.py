"""The input of the queries, and the parts of the queries that are the same Python code on both engines."""

from __future__ import annotations

import time
from random import Random
from typing import Any

Record = dict[str, Any]
#: A row of a result. Most are the key of a window, its start in milliseconds, and its aggregates.
Row = tuple[Any, ...]

#: The log has one event per millisecond from this time on, a tenth of Nexmark's rate, so that windows close in a short run.
START_MS = 1_700_000_010_000
DAY_MS = 86_400_000
MAX_DELAY_S = 4
LONGEST_AUCTION_MS = 3_333
#: This gap exceeds the longest auction, so one session contains an auction and all its valid bids.
AUCTION_GAP_S = 4
#: These queries also read people and auctions.
JOINS = {"q4", "q8", "q9"}
#: The prices that separate low, middle and high bids.
LOW = 10_000
HIGH = 1_000_000
#: The Yahoo benchmark has 100 campaigns with 10 ads each.
CAMPAIGNS = {f"ad-{ad}": f"campaign-{ad // 10}" for ad in range(1000)}


def make_records(query: str, events: int, seed: int) -> list[Record]:
    """Return the records that a query reads from a log of so many events."""
    random = Random(seed)
    if query == "yahoo":
        return _ad_events(events, random)
    if query in JOINS:
        return [_any_event(event, random) for event in range(events)]
    return [_bid(event, random) for event in range(events) if event % 50 >= 4]


def _any_event(event: int, random: Random) -> Record:
    """Of 50 events, one is a new person, three are new auctions and 46 are bids."""
    if event % 50 == 0:
        return {"kind": "person", "person": 1000 + event // 50, "at": START_MS + event}
    if event % 50 < 4:
        return {"kind": "auction", **_auction(event, random)}
    return {"kind": "bid", **_bid(event, random)}


def _auction(event: int, random: Random) -> Record:
    """Three quarters of the auctions are from one hot seller."""
    latest_person, place = divmod(event, 50)
    hot_seller = latest_person // 100 * 100
    any_seller = random.randint(max(latest_person - 999, 0), latest_person + 10)
    return {
        "auction": 1000 + latest_person * 3 + place - 1,
        "person": 1000 + (hot_seller if random.random() < 0.75 else any_seller),
        "category": random.randrange(10, 15),
        "at": START_MS + event,
        "expires": START_MS + event + random.randint(1, LONGEST_AUCTION_MS),
    }


def _bid(event: int, random: Random) -> Record:
    """Half of the bids are for one hot auction, three quarters are from one hot bidder, and half use four hot channels."""
    latest_person = event // 50
    latest_auction = latest_person * 3 + 2
    hot_auction = latest_auction // 100 * 100
    any_auction = random.randint(max(latest_auction - 100, 0), latest_auction + 10)
    hot_bidder = latest_person // 100 * 100 + 1
    any_bidder = random.randint(max(latest_person - 999, 0), latest_person + 10)
    return {
        "auction": 1000 + (hot_auction if random.random() < 0.5 else any_auction),
        "bidder": 1000 + (hot_bidder if random.random() < 0.75 else any_bidder),
        "channel": f"hot-{random.randrange(4)}" if random.random() < 0.5 else f"web-{random.randrange(10_000)}",
        "price": round(100 * 10 ** random.uniform(0, 6)),
        "at": START_MS + event,
    }


def _ad_events(events: int, random: Random) -> list[Record]:
    """A third of the events are views. Their times are strings of digits."""
    ads = list(CAMPAIGNS)
    kinds = ["view", "click", "purchase"]
    return [{"ad": random.choice(ads), "kind": random.choice(kinds), "at": str(START_MS + n)} for n in range(events)]


def is_view(event: Record) -> bool:
    return event["kind"] == "view"


def is_auction_or_bid(event: Record) -> bool:
    return event["kind"] != "person"


def is_person_or_auction(event: Record) -> bool:
    return event["kind"] != "bid"


def campaign(event: Record) -> str:
    return CAMPAIGNS[event["ad"]]


def minute(bid: Record) -> str:
    """The time of a bid as text, such as ``"22:13"``."""
    return time.strftime("%H:%M", time.gmtime(bid["at"] // 1000))


def hottest(rows: list[Row]) -> list[Row]:
    """The second step of q5: keep the rows ``(auction, start, bids)`` with the most bids in their window."""
    most: dict[int, int] = {}
    for _, start, bids in rows:
        most[start] = max(most.get(start, 0), bids)
    return [(auction, start, bids) for auction, start, bids in rows if bids == most[start]]


def winner(session: list[Record]) -> Row | None:
    """The row of q9: the auction, its category, and the price and time of its earliest highest bid, if it has a valid bid."""
    auction = next((event for event in session if event["kind"] == "auction"), None)
    if auction is None:
        return None
    bids = [event for event in session if event["kind"] == "bid" and auction["at"] <= event["at"] <= auction["expires"]]
    if not bids:
        return None
    best = max(bids, key=lambda bid: (bid["price"], -bid["at"]))
    return auction["auction"], auction["category"], best["price"], best["at"]


def mean_by_category(winners: list[Row]) -> list[Row]:
    """The second step of q4: average the winning prices of q9."""
    prices: dict[int, list[int]] = {}
    for _, category, price, _ in winners:
        prices.setdefault(category, []).append(price)
    return [(category, sum(each) / len(each)) for category, each in prices.items()]


def comparable(rows: list[Row]) -> list[Row]:
    """Sort the rows of any engine, and convert their keys to strings, because Bytewax accepts no other keys."""
    return sorted((str(key), *rest) for key, *rest in rows)
