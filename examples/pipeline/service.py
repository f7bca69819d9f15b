"""A service with a wrong clock. It records events for each order, and passes the order to the next service."""

from __future__ import annotations

import random
from multiprocessing.queues import Queue

import redis

from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer
from flocktime.testing import SkewedSource

#: An order's number, and the caller's timestamp. Over HTTP, ``flocktime.instrument()`` passes that timestamp for you.
Request = tuple[int, Timestamp | None]


def serve(url: str, name: str, skew_s: float, requests: Queue[Request], next_service: Queue[Request]) -> None:
    clock = Clock(source=SkewedSource(skew_s))
    events = Writer(redis.Redis.from_url(url, socket_timeout=5), "events", clock=clock)
    while True:
        order, cause = requests.get()
        if cause is not None:
            clock.update(cause)
        timestamp = events.push({"order": order, "service": name, "ms": random.randint(5, 50)})
        events.push({"service": name, "cache": "hit"})  # The collector's filter omits events without an order.
        next_service.put((order, timestamp))
