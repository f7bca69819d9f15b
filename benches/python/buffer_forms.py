"""Timed loops for buffers and queues, with single events and with batches.

As in ``flocktime.cli.bench.timer``, functions are local names, and each loop returns its time in nanoseconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import repeat
from typing import Any

from tests.campaigns.common.timing import clock_ns

__all__ = ["batch", "consumed_batch", "consumed_singly", "given", "pairs", "singly", "timestamped_pairs"]

Call = Callable[..., Any]
Fill = Callable[[], object]


def given(steps: Iterable[object], push: Call, pop: Call, event: object, timestamp: object) -> int:
    """``push(event, timestamp); pop()``."""
    start = clock_ns()
    for _ in steps:
        push(event, timestamp)
        pop()
    return clock_ns() - start


def timestamped_pairs(steps: Iterable[object], put: Call, get: Call, event: object, clock: Call) -> int:
    """``put((clock(), event)); get()``."""
    start = clock_ns()
    for _ in steps:
        put((clock(), event))
        get()
    return clock_ns() - start


def pairs(steps: Iterable[object], put: Call, get: Call, event: object, timestamp: object) -> int:
    """``put((timestamp, event)); get()``."""
    start = clock_ns()
    for _ in steps:
        put((timestamp, event))
        get()
    return clock_ns() - start


def batch(steps: Iterable[object], fill: Fill, drain: Call, count: int) -> int:
    """``drain(count)``. Filling the buffer and freeing the events is not timed."""
    spent = 0
    for _ in steps:
        fill()
        start = clock_ns()
        taken = drain(count)
        spent += clock_ns() - start
        del taken
    return spent


def singly(steps: Iterable[object], fill: Fill, get: Call, count: int) -> int:
    """The same list from ``count`` calls of ``get()``."""
    spent = 0
    for _ in steps:
        fill()
        start = clock_ns()
        taken = [get() for _ in repeat(None, count)]
        spent += clock_ns() - start
        del taken
    return spent


def consumed_batch(steps: Iterable[object], fill: Fill, drain: Call, count: int) -> int:
    """``for timestamp, event in drain(count)``, freeing included."""
    spent = 0
    for _ in steps:
        fill()
        start = clock_ns()
        for _timestamp, _event in drain(count):
            pass
        spent += clock_ns() - start
    return spent


def consumed_singly(steps: Iterable[object], fill: Fill, get: Call, count: int) -> int:
    """``timestamp, event = get()``, freeing included."""
    spent = 0
    for _ in steps:
        fill()
        start = clock_ns()
        for _ in repeat(None, count):
            _timestamp, _event = get()
        spent += clock_ns() - start
    return spent


def filling(put: Call, items: Sequence[object]) -> Fill:
    """Return a function that puts these items one by one."""

    def fill() -> None:
        for item in items:
            put(item)

    return fill
