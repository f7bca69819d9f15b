"""A random history of five services with skewed clocks, whose feeds are merged in virtual time."""

import asyncio
import heapq
from itertools import count

from flocktime import Clock
from flocktime.order import Watermark, in_order_async
from flocktime.testing import ManualSource, SkewedSource
from tests.order.virtual_time import START_S, VirtualTime

SECONDS = 15
TIMEOUT_S = 3
STALL_S = 5
CATALOGUES = ("teas", "coffees")
CHECKOUTS = ("web", "app")
#: How wrong each service's clock is, in seconds.
SKEWS = {"teas": 0.2, "coffees": 0.1, "web": -0.2, "app": -0.1, "payments": 0}


class History:
    """The events of a shop. The feed of the service ``stalled`` delivers nothing for a while.

    ``cents`` rises with each new price, and an order's ``saw`` is the price that its service has read.
    """

    def __init__(self, rng, stalled=None):
        self.events = []
        self._rng = rng
        self._now = 0
        self._agenda = []
        self._numbers = count(1)
        self._feeds = {service: [] for service in SKEWS}
        self._last_arrival = dict.fromkeys(SKEWS, 0)
        true_time = ManualSource(START_S * 10**6)
        self._clocks = {service: Clock(source=SkewedSource(skew, source=true_time)) for service, skew in SKEWS.items()}
        self._plan_all(stalled)
        while self._agenda:
            self._now, _, action, arguments = heapq.heappop(self._agenda)
            true_time.set(START_S * 10**6 + round(self._now * 10**6))
            action(*arguments)

    def merged(self):
        """Return what ``in_order`` yields for the live feeds."""
        time = VirtualTime()
        found = []

        async def feed(entries):
            for arrival, item in entries:
                await asyncio.sleep(max(0, arrival - time.now()))
                yield item

        async def merge():
            feeds = [feed(entries) for entries in self._feeds.values()]
            found.extend([each async for each in in_order_async(*feeds, clock=time.clock())])

        time.run(merge())
        return found

    def _plan_all(self, stalled):
        for service in SKEWS:
            for beat in range(5 * SECONDS):
                self._plan(beat / 5, self._beat, service)
        for _ in range(100):
            self._plan(self._rng.uniform(0, SECONDS), self._change_price, self._rng.randrange(8))
            # Product 8 never gets a price.
            self._plan(self._rng.uniform(0, SECONDS), self._order, self._rng.randrange(9))
        if stalled:
            self._plan(SECONDS / 3, self._stall, stalled)

    def _plan(self, at, action, *arguments):
        heapq.heappush(self._agenda, (at, next(self._numbers), action, arguments))

    def _stall(self, service):
        self._last_arrival[service] = self._now + STALL_S

    def _beat(self, service):
        self._send(service, Watermark(self._clocks[service].now()))

    def _send(self, service, item):
        arrival = max(self._last_arrival[service], self._now + self._rng.uniform(0.002, 0.1))
        self._last_arrival[service] = arrival
        self._feeds[service].append((arrival, item))

    def _record(self, service, cause=None, **event):
        clock = self._clocks[service]
        stamp = clock.now() if cause is None else clock.update(cause)
        event["flocktime"] = str(stamp)
        self.events.append(event)
        self._send(service, (stamp, event))
        return stamp

    def _change_price(self, product):
        cents = next(self._numbers)
        changed = self._record(CATALOGUES[product % 2], kind="price", product=product, cents=cents)
        self._plan(self._now + self._rng.uniform(0.002, 0.03), self._order, product, changed, cents)

    def _order(self, product, cause=None, saw=0):
        service = self._rng.choice(CHECKOUTS)
        key = next(self._numbers)
        self._record(service, cause, kind="order", id=key, product=product, saw=saw)
        asked = self._record(service, kind="request", id=key)
        if self._rng.random() < 0.9:
            self._plan(self._now + self._rng.uniform(0, 1.5 * TIMEOUT_S), self._respond, key, asked)

    def _respond(self, key, asked):
        self._record("payments", asked, kind="response", id=key)
