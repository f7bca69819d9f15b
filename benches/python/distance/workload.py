"""The query and the events of the benchmarks ``distance`` and ``at_rest``. Each event becomes one row."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from itertools import count
from typing import TypedDict

import flocktime.stream as fs

WINDOW_S = 2
MAX_DELAY_S = 1
QUERY = fs.Stream(time="at", unit="ms", max_delay=MAX_DELAY_S).window(fs.Tumbling(WINDOW_S), by="key").agg(n=fs.count())
PARTITIONS = 12
LIVE_ROWS_PER_S = 250
LIVE_KEYS = LIVE_ROWS_PER_S * WINDOW_S
BACKLOG_KEYS = 3000


class Event(TypedDict):
    """``at`` is the Unix time in milliseconds."""

    key: int
    at: int


def backlog(rows: int, partitions: int = PARTITIONS) -> list[Event]:
    """Return ``rows`` events from an hour ago, followed by one event per partition that closes their windows."""
    first_s = window_start_s(time.time() - 3600)
    events = []
    for number in range(rows):
        window, key = divmod(number, BACKLOG_KEYS)
        events.append(Event(key=key, at=1000 * (first_s + window * WINDOW_S)))
    closing_ms = events[-1]["at"] + 60_000
    return events + [Event(key=key, at=closing_ms) for key in range(partitions)]


def send_live(send: Callable[[Event], object], stop: threading.Event) -> None:
    """Send evenly spaced events until ``stop`` is set. Each has its planned time, so each window contains each key once."""
    for number in count(int(time.time() * LIVE_ROWS_PER_S)):
        planned_ms = number * 1000 // LIVE_ROWS_PER_S
        if stop.wait(planned_ms / 1000 - time.time()):
            return
        send(Event(key=number % LIVE_KEYS, at=planned_ms))


def window_start_s(time_s: float) -> int:
    return int(time_s // WINDOW_S) * WINDOW_S
