"""The job: three producers stamp events, and a collector merges them and calculates a count and a p95 per key and window."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import chain, cycle, islice
from random import Random
from typing import Any, NamedTuple

PRODUCERS, KEYS = 3, 20
#: The number of events in a full ``asyncio.Queue`` or event buffer.
CAPACITY = 4096
#: Windows are short, so that several close in each run.
WINDOW_US = 50_000
QUANTILE = 0.95

Event = dict[str, Any]
Events = Iterable[Event]


class Result(NamedTuple):
    """The aggregates of one key in one window."""

    key: str
    events: int
    p95: float


def sources(events: int, seed: int) -> list[Events]:
    """The events of each producer. They repeat, so that the input adds neither time nor memory to a measurement."""
    random = Random(seed)
    found: list[Events] = []
    for producer in range(PRODUCERS):
        pool = [{"key": f"key-{random.randrange(KEYS)}", "ms": random.expovariate(0.1)} for _ in range(1000)]
        found.append(islice(cycle(pool), len(range(producer, events, PRODUCERS))))
    return found


def check_counts(results: list[Result], events: int, seed: int) -> None:
    """Compare the total of each key with the input. The windows of two runs differ, because each run reads the real clock."""
    missing = Counter(event["key"] for event in chain(*sources(events, seed)))
    for result in results:
        missing[result.key] -= result.events
    if any(missing.values()):
        raise ValueError(f"the counts differ from the input by {dict(missing)}")
