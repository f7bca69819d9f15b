"""The rules of ``in_order``, written down as slowly and as directly as possible."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from flocktime import Timestamp
from flocktime.order import Ordered

#: All times are multiples of this, so that sums of seconds are exact.
TICK_S = 1 / 64
TICK_US = 15_625


@dataclass(eq=False)
class Waiting:
    """An event that was read, and when it may leave without the silent feeds."""

    timestamp: Timestamp
    event: Any
    feed: int
    deadline: float


@dataclass
class Connection:
    """What the oracle knows of a feed."""

    room: int
    reached: Timestamp = Timestamp.MIN
    resumed: float = float("-inf")
    gained: float = float("-inf")
    is_near_overflow: bool = False
    lag: float | None = float("inf")


@dataclass
class Oracle:
    """It looks at all events for each decision."""

    feeds: int
    max_wait: float
    max_lead: timedelta
    share: int
    waiting: list[Waiting] = field(default_factory=list)
    at_once: list[Ordered] = field(default_factory=list)
    given: list[Ordered] = field(default_factory=list)
    released: Timestamp = Timestamp.MIN

    def __post_init__(self) -> None:
        self.connections = [Connection(self.share) for _ in range(self.feeds)]

    def take(self, feed: int, items: list[tuple[Timestamp, Any, timedelta]], now: float) -> None:
        """Read events; each comes with how far it is ahead of the clock. A watermark has the event ``None``."""
        connection = self.connections[feed]
        late, ahead = [], []
        for timestamp, event, lead in sorted(items, key=lambda item: item[0]):
            if event is None:
                continue
            if lead > self.max_lead:
                ahead.append(Ordered(timestamp, event, feed, ahead=lead))
            elif timestamp <= self.released:
                late.append(Ordered(timestamp, event, feed, late=timestamp < self.released))
            else:
                deadline = now + max(0.0, lead.total_seconds()) + self.max_wait
                self.waiting.append(Waiting(timestamp, event, feed, deadline))
        self.at_once += late + ahead
        if items:
            connection.reached = items[-1][0]
            connection.room -= len(items)
            lag = now - connection.reached.physical_us / 1e6
            if connection.lag is None or lag - connection.lag > self.max_wait:
                connection.lag = lag
            elif connection.lag - lag > self.max_wait / 4:  # it is catching up
                connection.lag, connection.gained = lag, now

    def inside(self, feed: int) -> int:
        """Events of a feed that use memory, after the caller has taken what was released before."""
        return sum(each.feed == feed for each in [*self.waiting, *self.at_once])

    def release(self, now: float, time: Timestamp) -> list[Ordered]:
        """All events that may leave. ``time`` is that of the clock."""
        for feed, connection in enumerate(self.connections):
            was_paused = connection.room <= 0
            connection.room = self.share - self.inside(feed)
            if was_paused and connection.room > 0:
                connection.resumed, connection.lag = now, None
        leaving = [each for each in self.waiting if self.is_complete(each) or self.is_overdue(each, now, time)]
        leaving.sort(key=lambda each: (each.timestamp, each.feed))
        self.waiting = [each for each in self.waiting if each not in leaving]
        self.given = self.at_once + [
            Ordered(each.timestamp, each.event, each.feed, missing=self.missing(each)) for each in leaving
        ]
        self.at_once = []
        self.released = max([self.released, *(each.timestamp for each in leaving)])
        return self.given

    def missing(self, event: Waiting) -> tuple[int, ...]:
        return tuple(feed for feed in range(self.feeds) if self.connections[feed].reached < event.timestamp)

    def is_complete(self, event: Waiting) -> bool:
        """All feeds have reached the event."""
        return not self.missing(event)

    def is_overdue(self, event: Waiting, now: float, time: Timestamp) -> bool:
        """This event or a greater one has waited long enough, and each feed with a backlog has got this far."""
        passed = any(each.deadline <= now and each.timestamp >= event.timestamp for each in self.waiting)
        return (passed or self.is_old(event, now, time)) and all(
            event.timestamp <= self.shown(feed)
            for feed, connection in enumerate(self.connections)
            if self.has_backlog(connection, now)
        )

    def has_backlog(self, connection: Connection, now: float) -> bool:
        """The feed was paused recently, or it is catching up and no paused feed is about to lose events."""
        if connection.room <= 0 or now < connection.resumed + self.max_wait:
            return True
        if any(each.is_near_overflow and each.room <= 0 for each in self.connections):
            return False
        return now < connection.gained + self.max_wait

    def is_old(self, event: Waiting, now: float, time: Timestamp) -> bool:
        """A share is full, the event is old, and all feeds that have not reached it were left behind before."""
        return (
            any(connection.room <= 0 for connection in self.connections)
            and event.timestamp <= time - timedelta(seconds=self.max_wait)
            and all(self.connections[feed].reached < self.released for feed in self.missing(event))
        )

    def shown(self, feed: int) -> Timestamp:
        """The greatest timestamp that is known of a feed."""
        own = [each.timestamp for each in self.waiting if each.feed == feed]
        return max([self.connections[feed].reached, *own])
