"""The queries and logs for tests that interrupt a run."""

from __future__ import annotations

import sys
from random import Random
from typing import Any

import flocktime.stream as fs

STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=2, max_lead=9)
WINDOWS = {
    "tumbling": STREAM.window(fs.Tumbling(5), by="key"),
    "corrected": STREAM.window(fs.Tumbling(5), by="key", lateness=6, early=fs.Every(3)),
    "sliding": STREAM.window(fs.Sliding(8, every=2), by="key"),
    "sliding, corrected": STREAM.window(fs.Sliding(8, every=2), by="key", lateness=6, late=fs.Count(2)),
    "days": STREAM.window(fs.Tumbling("day", zone="Asia/Tokyo"), by="key", early=fs.Count(2)),
    "sessions": STREAM.window(fs.Session(3), by="key", lateness=6),
}


class TimeLimit(Exception):
    """As a job queue raises it in a signal handler."""


def log(random: Random) -> list[dict[str, Any]]:
    records, clock = [], 100
    for number in range(60):
        clock += random.choice([0, 0, 1, 1, 2, 9, -1])
        at = clock - random.randrange(-11, 15)
        records.append({"at": at, "received": clock, "key": random.choice("abc"), "value": number})
    return records


def interrupt() -> None:
    raise TimeLimit


def time_limit(_signal=None, _frame=None):
    raise TimeLimit


def interrupt_like_a_handler():
    """``raise_interrupt`` recognises a handler by its argument, the frame that calls it."""
    time_limit(0, sys._getframe())
