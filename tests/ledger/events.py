"""Events with unique ids, and a query that lists the ids in its rows. This module also runs with the previous release."""

import json
from itertools import count
from typing import NamedTuple

import flocktime.stream as fs

COUNTED = "counted"
PARTITIONS = 3
MAX_DELAY_S = 1
LATENESS_S = 6
_DAY_MS = 86_400_000


class Event(NamedTuple):
    """``fate`` is ``COUNTED``, or the reason for which the right query rejects the event."""

    id: str
    fate: str
    arrival_ms: int
    partition: int
    text: bytes


class Events:
    """Creates events in the order of their arrival. The clocks of their producers are up to 600 ms apart."""

    def __init__(self, random, start_ms):
        self._random = random
        self._now_ms = start_ms
        self._numbers = count()
        self.all = []

    def take(self, size):
        """Return further events. Half of them are rejected, and some others correct a closed window."""
        kinds = ["punctual", "delayed", "late", "future", "renamed", "garbled"]
        return [self._create(kind) for kind in self._random.choices(kinds, [3, 1, 1, 1, 1, 1], k=size)]

    def closing(self):
        """Return an event for each partition that lets all earlier windows expire. It is rejected, so it opens no window."""
        self._now_ms += 100_000
        return [self._create("late", user) for user in range(PARTITIONS)]

    def usable(self):
        """Return an event for each partition that the right query counts."""
        return [self._create("punctual", user) for user in range(PARTITIONS)]

    def _create(self, kind, user=None):
        random = self._random
        self._now_ms += random.choice([0, 1, 200, 700])
        if user is None:
            user = random.randrange(2 * PARTITIONS)
        shift_ms = {"delayed": -4000, "late": -_DAY_MS, "future": _DAY_MS}.get(kind, 0) + random.choice([-300, 0, 300])
        record = {"id": f"e{next(self._numbers)}", "user": user, "at": self._now_ms + shift_ms}
        if kind != "renamed":
            record["cents"] = 1
        if random.random() < 0.5:
            record["tip"] = 1
        text = json.dumps(record).encode()
        if kind == "garbled":
            text = text[:-1] + b"\xff\0"
        fate = {"late": "late", "future": "future", "renamed": "bad", "garbled": "bad"}.get(kind, COUNTED)
        self.all.append(Event(record["id"], fate, self._now_ms, user % PARTITIONS, text))
        return self.all[-1]


def query(window, *, also_needs="id", has_filter=False, early=None):
    """Return the right query, or a wrong query that rejects the events without the field ``also_needs``."""

    def cents(record):
        return record["cents"] if record[also_needs] else 0

    stream = fs.Stream(time="at", unit="ms", max_delay=MAX_DELAY_S, max_lead=1)
    if (
        has_filter
    ):  # The filter keeps all events, but Kafka's commit guard follows other rules for a query with a filter.
        stream = stream.filter(lambda record: "heartbeat" not in record)
    windowed = stream.window(window, by="user", lateness=LATENESS_S, early=early)
    return windowed.agg(ids=fs.collect("id"), cents=fs.sum(cents))
