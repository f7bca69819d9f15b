"""Timed loops for buffers and queues that consist of two other loops. Each returns its time in nanoseconds."""

from __future__ import annotations

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from tests.campaigns.common.timing import Loop

__all__ = ["in_two_threads", "refilled"]

ONCE = range(1)


def refilled(steps: Iterable[object], fill: Loop, take: Loop, count: int) -> int:
    """Time ``take``. Before each step, ``fill`` adds ``count`` events, which is not timed."""
    spent = 0
    for _ in steps:
        fill(range(count))
        spent += take(ONCE)
    return spent


def in_two_threads(steps: Iterable[object], ask: Loop, answer: Loop) -> int:
    """Run two loops that wait for each other, and add the times of both threads. Starting the thread is not timed."""
    turns = list(steps)
    with ThreadPoolExecutor(1) as pool:
        answered = pool.submit(answer, turns)
        return ask(turns) + answered.result()
