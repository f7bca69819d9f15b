"""A simulated shop, in which the clock of the order service is behind the clock of the catalogue."""

from __future__ import annotations

import heapq
from dataclasses import dataclass, field
from operator import itemgetter
from random import Random
from typing import Any

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource, SkewedSource

Event = dict[str, Any]
#: The price that a join has found, by the id of the order.
Prices = dict[int, int | None]

PRODUCTS = 1000
CHANGES_PER_SECOND = 100
READS_PER_SECOND = 900
#: The share of price changes to which a customer reacts at once.
REACTIONS = 0.1
SECOND_US = 1_000_000
#: The error of each service's clock, by the kind of its events.
SKEW_US = {"price": 0, "order": -400_000}


@dataclass(order=True)
class Step:
    """A price change, a read of a price, or an order. An order has the timestamp and the price of its read."""

    at_us: int
    kind: str
    product: int
    cause: Timestamp | None = field(default=None, compare=False)
    saw: int = 0


class Shop:
    """The two services. Each price is higher than all earlier prices, so an outdated price is a lower price."""

    def __init__(self, start_us: int, seed: int) -> None:
        self._start_us = start_us
        self._random = Random(seed)
        self._time = ManualSource(start_us)
        self._clocks = {
            kind: Clock(source=SkewedSource(skew_us / SECOND_US, source=self._time))
            for kind, skew_us in SKEW_US.items()
        }
        self._agenda: list[Step] = []
        self._cents: dict[int, int] = {}
        self._last_arrival_us = dict.fromkeys(SKEW_US, 0)
        self._events: list[Event] = []

    def run(self, seconds: int) -> list[Event]:
        """Publish all prices, open for so many seconds, and return the events in the order of their arrival."""
        for product in range(PRODUCTS):
            self._plan(Step(self._start_us + product * 100, "price", product))
        opening_us = self._start_us + SECOND_US
        for kind, rate in (("price", CHANGES_PER_SECOND), ("read", READS_PER_SECOND)):
            for _ in range(rate * seconds):
                at_us = opening_us + self._random.randrange(seconds * SECOND_US)
                self._plan(Step(at_us, kind, self._random.randrange(PRODUCTS)))
        while self._agenda:
            self._take(heapq.heappop(self._agenda))
        return sorted(self._events, key=itemgetter("arrival_ms"))

    def _plan(self, step: Step) -> None:
        heapq.heappush(self._agenda, step)

    def _take(self, step: Step) -> None:
        self._time.set(step.at_us)
        if step.cause is not None:
            self._send(step, self._clocks["order"].update(step.cause), id=len(self._events), saw=step.saw)
            return
        timestamp = self._clocks["price"].now()
        if step.kind == "read":
            self._plan_order(step, timestamp)
            return
        is_change = step.product in self._cents
        self._cents[step.product] = len(self._events) + 1
        self._send(step, timestamp, cents=self._cents[step.product])
        if is_change and self._random.random() < REACTIONS:
            self._plan_order(step, timestamp)

    def _plan_order(self, step: Step, cause: Timestamp) -> None:
        at_us = step.at_us + self._random.randrange(2000, 20_000)
        self._plan(Step(at_us, "order", step.product, cause, self._cents[step.product]))

    def _send(self, step: Step, timestamp: Timestamp, **fields: int) -> None:
        """Record an event. It never overtakes an earlier event of its service."""
        arrival_us = max(self._last_arrival_us[step.kind], step.at_us + self._random.randrange(1000, 50_000))
        self._last_arrival_us[step.kind] = arrival_us
        event = {
            "kind": step.kind,
            "product": f"p{step.product}",
            "flocktime": str(timestamp),
            "flocktime_ms": timestamp.physical_us // 1000,
            "wall_ms": (step.at_us + SKEW_US[step.kind]) // 1000,
            "arrival_ms": arrival_us // 1000,
        }
        self._events.append(event | fields)


def of_kind(events: list[Event], kind: str) -> list[Event]:
    """Return the prices or the orders."""
    return [event for event in events if event["kind"] == kind]


def count_outdated(events: list[Event], found: Prices) -> int:
    """Count the orders that got no price, or an older price than their service had read."""
    return sum((found[order["id"]] or 0) < order["saw"] for order in of_kind(events, "order"))
