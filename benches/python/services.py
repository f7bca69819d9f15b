"""Services that answer each other, in virtual time.

Each order is a chain of messages between random services. Each service writes its messages to its own log and reads all logs.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import TYPE_CHECKING, NamedTuple

from flocktime.order import CausalBuffer, VersionVector

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

__all__ = ["SERVICES", "SLOW_S", "Message", "handled", "messages", "share_that_waits"]

SERVICES, ORDERS_A_SECOND, STEPS = 20, 20, 10
START_S, SLOW_S, END_S = 5.0, 10.0, 20.0
#: The network between two services unless it is measured, and a usual handler.
LEAST_DELAY_S, MOST_DELAY_S, HANDLER_S = 0.005, 0.15, 0.001


class Message(NamedTuple):
    """A message, which depends on all earlier ones of its order.

    Attributes:
        sent_s: when it was sent.
        arrives_s: when it arrives at each service.
        log: its log, or its lane.
        position: its position in the log.
        causes: the indices of the messages that it depends on.
        after: their positions.
    """

    sent_s: float
    arrives_s: Sequence[float]
    log: str
    position: int
    causes: tuple[int, ...]
    after: VersionVector


def messages(rng: Random, delay_s: Callable[[int, int], float], *, lanes: bool = True) -> list[Message]:
    """All messages, as they are sent. A service answers as soon as it has all earlier messages of the order.

    Args:
        rng: draws the orders.
        delay_s: draws how long a message takes from one service to another.
        lanes: whether each order has a lane of its own.
    """
    sent: list[Message] = []
    latest = [[0.0] * SERVICES for _ in range(SERVICES)]  # each log arrives in its order
    positions = [0] * SERVICES
    due = list[tuple[float, int, int, tuple[int, ...]]]()  # time, order, service, and what is answered
    for order in range(int(END_S * ORDERS_A_SECOND)):
        heappush(due, (rng.uniform(0, END_S), order, rng.randrange(SERVICES), ()))
    while due:
        sent_s, order, service, causes = heappop(due)
        latest[service] = [max(last, sent_s + delay_s(service, to)) for to, last in enumerate(latest[service])]
        positions[service] += 1
        log = f"service/{service}#{order}" if lanes else f"service/{service}"
        after = VersionVector({sent[cause].log: sent[cause].position for cause in causes})
        known = (*causes, len(sent))
        sent.append(Message(sent_s, latest[service], log, positions[service], causes, after))
        if len(known) < STEPS:
            to = rng.randrange(SERVICES)
            heappush(due, (max(sent[number].arrives_s[to] for number in known), order, to, known))
    return sent


def handled(sent: Sequence[Message], reader: int, slow: int | None = None) -> dict[int, float]:
    """When a service begins to handle each message, in this order. It reads through a ``CausalBuffer``.

    It handles messages in parallel. The handler of the message ``slow`` takes ten seconds.
    """
    arrivals = sorted((each.arrives_s[reader], number) for number, each in enumerate(sent))
    buffer, begun, finished = CausalBuffer(max_wait=30), dict[int, float](), list[tuple[float, int]]()
    deliveries = {}
    arrived = 0
    while arrived < len(arrivals) or finished:
        if arrived < len(arrivals) and (not finished or arrivals[arrived] <= finished[0]):
            now, number = arrivals[arrived]
            buffer.push(number, sent[number].log, sent[number].position, after=sent[number].after, now=now)
            arrived += 1
        else:
            now, number = heappop(finished)
            buffer.done(deliveries.pop(number))
        while delivery := buffer.pop(now):
            begun[delivery.message] = now
            deliveries[delivery.message] = delivery
            heappush(finished, (now + (SLOW_S if delivery.message == slow else HANDLER_S), delivery.message))
    return begun


def share_that_waits(rng: Random, *, lanes: bool) -> float:
    """The share of the messages arriving during a slow handler that are handled later because of it."""
    sent = messages(rng, lambda _from, _to: rng.uniform(LEAST_DELAY_S, MOST_DELAY_S), lanes=lanes)
    arrives = {number: each.arrives_s[0] for number, each in enumerate(sent)}
    slow = min((number for number in arrives if arrives[number] >= START_S), key=arrives.__getitem__)
    usual, delayed = handled(sent, 0), handled(sent, 0, slow)
    meanwhile = [number for number in arrives if number != slow and START_S <= arrives[number] < START_S + SLOW_S]
    return sum(delayed[number] > usual[number] for number in meanwhile) / len(meanwhile)
