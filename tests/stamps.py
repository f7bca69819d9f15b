"""Timestamps, their limits, and the visible state of a clock."""

from __future__ import annotations

import time

from flocktime import Clock, Interval, Timestamp

NOW_US = 1_767_225_600_000_000  # 2026-01-01T00:00:00Z, where ``manual_source`` starts
MAX_EPOCH, MAX_PHYSICAL = Timestamp.MAX.epoch, Timestamp.MAX.physical_us
MAX_LOGICAL, MAX_NODE = Timestamp.MAX.logical, Timestamp.MAX.node
HORIZON_US = MAX_PHYSICAL - 86_400_000_000
MAX_BATCH = 65_536


def interval_with_true_time(clock: Clock) -> Interval:
    """An interval of a clock. True time, which is that of the OS clock, must be inside at some moment during the call.

    On a busy machine, the caller may be interrupted after the clock was read. Then true time is past the interval when the
    call returns.
    """
    before_us = time.time_ns() // 1000
    interval = clock.interval()
    after_us = time.time_ns() // 1000 + 1
    assert interval.earliest is not None
    assert interval.latest is not None
    assert interval.earliest.physical_us <= after_us
    assert before_us <= interval.latest.physical_us
    return interval


def stamp(physical_us: int, logical: int = 0, node: int = 0, epoch: int = 0) -> Timestamp:
    """A timestamp without keyword arguments."""
    return Timestamp(physical_us, logical, node=node, epoch=epoch)


def snapshot(clock: Clock) -> tuple[object, ...]:
    """The visible state of a clock, without the counters that a refusal may change."""
    stats = clock.stats().as_dict().items()
    counters = {name: value for name, value in stats if not name.startswith(("refused_", "suspect"))}
    last = clock.last
    return (None if last is None else last.to_bytes(), clock.node, clock.epoch, clock.name, counters)
