"""The cost of ``save()``, with one open window per key."""

from __future__ import annotations

import gc
from statistics import median
from time import process_time
from timeit import repeat

import flocktime.stream as fs
from flocktime import Timestamp

#: Each window contains one event per step.
STEPS = ("ordered", "paid", "shipped")
#: The start of a minute. Events are 1 us apart, so no window closes.
START_US = 1_800_000_000 * 10**6

MINUTES = fs.Stream().window(fs.Tumbling(60), by="order")
SESSIONS = fs.Stream().window(fs.Session(5), by="order", lateness=300)
QUERIES = {
    "count": MINUTES.agg(n=fs.count()),
    "count and p95": MINUTES.agg(n=fs.count(), p95=fs.quantile("ms", 0.95)),
    "sessions with collect": SESSIONS.agg(steps=fs.collect("step")),
}


def save_ms(query: str, windows: int, turns: int) -> float:
    """The median CPU milliseconds of ``save()``, with the garbage collector enabled."""
    events = ({"order": f"order-{key}", "step": step, "ms": key / 10} for key in range(windows) for step in STEPS)
    run = QUERIES[query].start(stamped=True)
    emitted = run.feed((Timestamp(START_US + index), event) for index, event in enumerate(events))
    if emitted:
        raise ValueError(f"all events must stay in open windows, but the query emitted {emitted[0]}")
    return median(repeat(run.save, setup=gc.enable, timer=process_time, repeat=turns, number=1)) * 1e3
