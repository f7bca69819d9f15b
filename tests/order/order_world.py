"""A simulated world for ``in_order``: services that answer each other, and a connection to each that may be slow or break.

Everything follows from a seed, and time is virtual. The rules of ``in_order`` themselves run, without threads.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from datetime import timedelta
from math import ceil
from random import Random
from typing import Literal

from flocktime import Clock, Timestamp
from flocktime.order.merge import QUIET, Fields, Merge, Ordered
from flocktime.testing import ManualSource

__all__ = ["Event", "Outcome", "World", "harmed"]

First = Literal["normal", "ahead", "unread"]

UNREAD_AND_AHEAD: tuple[First, First] = ("unread", "ahead")
START_US = 1_767_225_600_000_000
HOUR_S = 3600.0
MAX_WAIT_S = 1.0
SERVICES = 5
#: The time after the last event in which connections recover.
SETTLE_S = 5.0


@dataclass(eq=False, slots=True)
class Event:
    """An event with its true history.

    Attributes:
        service: where it happened.
        number: its number there, from 1.
        before: how many events of each service happened before it or are it.
        timestamp: what the service's clock issued.
    """

    service: int
    number: int
    before: tuple[int, ...]
    timestamp: Timestamp


@dataclass(eq=False, slots=True)
class Service:
    """A service, its clock, and the connection over which its events travel."""

    clock: Clock
    source: ManualSource
    known: list[int]
    #: Events on the way, with the time at which they can be read. ``None`` is a watermark.
    wire: deque[tuple[float, Timestamp, Event | None]] = field(default_factory=deque)
    #: The connection is down until then.
    down_until: float = 0.0


@dataclass(slots=True)
class Outcome:
    """What came out of a run.

    Attributes:
        happened: all events.
        released: what ``in_order`` returned, with the time.
        arrived: when each event was read first, by the clock of ``in_order``, in seconds after its timestamp.
    """

    happened: list[Event] = field(default_factory=list)
    released: list[tuple[float, Ordered]] = field(default_factory=list)
    arrived: dict[Event, float] = field(default_factory=dict)

    @property
    def lost(self) -> int:
        """Events that never came out."""
        return len(set(self.happened) - {each.event for _, each in self.released})

    @property
    def contradictions(self) -> int:
        """Events that came after one of their effects, although neither has a flag."""
        found = 0
        own, others = (
            [0] * SERVICES,
            [0] * SERVICES,
        )  # the latest event of each service that came out, or whose effect did
        for _, each in self.released:
            event = each.event
            if each.late or each.ahead is not None or each.missing:
                continue
            found += own[event.service] > event.number or others[event.service] >= event.number
            own[event.service] = max(own[event.service], event.number)
            known = (*event.before[: event.service], 0, *event.before[event.service + 1 :])
            others = [max(pair) for pair in zip(others, known, strict=True)]
        return found

    @property
    def wrongly_late(self) -> int:
        """Events that are called late although they arrived in time. A repeated event counts the first time only."""
        found, seen = 0, set[Event]()
        for _, each in self.released:
            found += each.late and each.event not in seen and self.arrived[each.event] <= MAX_WAIT_S
            seen.add(each.event)
        return found

    def fates(self) -> dict[tuple[int, int], tuple[float, bool]]:
        """When each event came out first, and whether it was late."""
        found: dict[tuple[int, int], tuple[float, bool]] = {}
        for at, each in self.released:
            found.setdefault((each.event.service, each.event.number), (at, each.late))
        return found


def harmed(seed: int, seconds: float) -> int:
    """Events that are late or released later because one more service is read, whose clock is an hour ahead."""
    without, beside = (World(seed, first=first).run(seconds).fates() for first in UNREAD_AND_AHEAD)
    return sum(beside[event] > fate for event, fate in without.items())


class World:
    """One run.

    Args:
        seed: everything follows from it.
        faults: connections are silent, slow, and repeat events after they broke.
        first: service 0 is like the others; or its clock is an hour ahead, and no other service merges its timestamps; or
            the same, and ``in_order`` does not read it.
        max_items: as for ``in_order``.
        busy_s: how long the consumer is busy after each batch, at most.
    """

    def __init__(
        self, seed: int, *, faults: bool = True, first: First = "normal", max_items: int = 10_000, busy_s: float = 0.0
    ) -> None:
        self.rng = Random(seed)
        self.faults, self.busy_s, self.first = faults, busy_s, first
        self.now = 0.0
        self.source = ManualSource(start_us=START_US)
        self.clock = Clock(node=99, source=self.source)
        share = max_items // SERVICES
        self.merge = Merge(
            SERVICES, self.clock, max_wait=MAX_WAIT_S, max_lead=timedelta(seconds=0.5), share=share, now=0.0
        )
        self.services = [self._service(index) for index in range(SERVICES)]
        self.outcome = Outcome()

    def _service(self, index: int) -> Service:
        lead_s = HOUR_S if index == 0 and self.first != "normal" else 0.0
        source = ManualSource(start_us=START_US + round(1e6 * (lead_s + self.rng.uniform(-0.02, 0.02))))
        return Service(Clock(node=index + 1, source=source), source, [0] * SERVICES)

    def run(self, seconds: float, rate: float = 40.0) -> Outcome:
        """Let services work for some time, and read until everything has arrived."""
        looks_at, happens_at = 0.0, 0.01  # each feed begins with a watermark
        while self.now < seconds + SETTLE_S or any(service.wire for service in self.services):
            self._advance(min(looks_at, happens_at) if self.now < seconds else looks_at)
            if happens_at <= self.now < seconds:
                self._happen()
                happens_at = self.now + self.rng.expovariate(rate)
            if looks_at <= self.now:
                looks_at = self.now + self._look()
        for index in range(SERVICES):
            self.merge.end(index)
        while self._release():
            pass
        return self.outcome

    def _advance(self, until: float) -> None:
        passed_us = max(1, ceil(1e6 * (until - self.now)))
        for source in (self.source, *(service.source for service in self.services)):
            source.advance(passed_us)
        self.now += passed_us / 1e6

    def _happen(self) -> None:
        """An event happens at a service, mostly because of the latest event of another one."""
        index = self.rng.randrange(SERVICES)
        service, timestamp = self.services[index], None
        cause = self.outcome.happened[-1] if self.outcome.happened and self.rng.random() < 0.7 else None
        if cause is not None and (cause.service != 0 or self.first == "normal"):
            timestamp = service.clock.update(cause.timestamp)
            service.known = [max(pair) for pair in zip(service.known, cause.before, strict=True)]
        service.known[index] += 1
        event = Event(index, service.known[index], tuple(service.known), timestamp or service.clock.now())
        self.outcome.happened.append(event)
        self._send(service, event)

    def _send(self, service: Service, event: Event) -> None:
        """Put an event on the wire. Sometimes the connection breaks, is slow, or repeats what it has sent."""
        rng = self.rng
        if self.faults and service.down_until <= self.now and rng.random() < 0.02:
            service.down_until = self.now + rng.choice([0.3, 0.9, 1.5, 4.0])
            repeated = [each for each in self.outcome.happened[-50:] if each.service == event.service][-5:-1]
            at = service.down_until
            service.wire.extend((at, each.timestamp, each) for each in repeated if rng.random() < 0.5)
        delay = rng.uniform(0.001, 0.05) + (rng.choice([0.2, 0.7]) if self.faults and rng.random() < 0.02 else 0.0)
        at = max(self.now + delay, service.down_until, service.wire[-1][0] if service.wire else 0.0)
        service.wire.append((at, event.timestamp, event))

    def _look(self) -> float:
        """Read what has arrived, and release. Returns the seconds until the next look."""
        for index, service in enumerate(self.services):
            if index == 0 and self.first == "unread":
                service.wire.clear()
                self.merge.end(0)
                continue
            inbox: list[Fields] = []
            while service.wire and service.wire[0][0] <= self.now and len(inbox) < self.merge.room(index):
                _, timestamp, event = service.wire.popleft()
                inbox.append((timestamp, event, index, False, None, ()))
                if event is not None:
                    self.outcome.arrived.setdefault(event, -self.clock.offset_of(timestamp).total_seconds())
            if not inbox and not service.wire and service.down_until <= self.now:
                inbox.append((service.clock.now(), QUIET, index, False, None, ()))
            self.merge.take(index, inbox, self.now)
        return self.rng.uniform(0, self.busy_s) if self._release() and self.busy_s else 0.01

    def _release(self) -> bool:
        released = self.merge.release(self.now)
        self.outcome.released += [(self.now, event) for event in self.merge.ready]
        return released
