"""The shared memory of a host page, as the previous release writes and reads it.

The memory contains readings of this boot's clocks, so it cannot be stored. The positions come from
``docs/development/host-page-format.md``.
"""

from __future__ import annotations

import os
import struct
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from flocktime import Clock, Timestamp, TimestampRefused
from flocktime.testing import SkewedSource
from tests.campaigns.host_page import records

DAY_US = 86_400_000_000
#: A round is so long that the line cannot become stale on a busy machine.
ROUND_NS = 60_000_000_000
FOLLOW, LEFT = 1, 4
RAISES_LIMIT = 1 << 63


@contextmanager
def _page() -> Iterator[tuple[Clock, SkewedSource, Path]]:
    with TemporaryDirectory() as folder:
        path, source = Path(folder, "host.page"), SkewedSource(0)
        clock = Clock.open(path, source=source)
        memory = records.memory(path)
        try:
            yield clock, source, memory
        finally:
            memory.unlink()


def _publish(memory: Path, flags: int, limit: int) -> None:
    """Write the first steering record, with a line that follows the OS clock."""
    raw_ns = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
    words = [raw_ns, time.time_ns(), 0, 0, 0, 0, flags, limit, 2**64 - 1, ROUND_NS, raw_ns, raw_ns, os.getpid(), 7]
    checksum = int.from_bytes(b"flocktim")
    for word in words:
        checksum = ((checksum << 5 | checksum >> 59) ^ word) * 0x9E3779B97F4A7C15 % 2**64
    with memory.open("r+b") as file:
        os.pwrite(file.fileno(), struct.pack("=15Q", *words, checksum), 384)
        os.pwrite(file.fileno(), struct.pack("=Q", 1), 256)


def _watch(memory: Path) -> list[str]:
    """What each word in bytes 512 to 551 contains."""
    boot_us = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000
    lead_us = time.time_ns() // 1000 - boot_us
    meanings = {0: "none", boot_us: "now", lead_us: "lead", lead_us + DAY_US: "lead of the stepped clock"}
    words = struct.unpack_from("=5q", memory.read_bytes(), 512)
    return [meanings[min(meanings, key=lambda value: abs(value - word))] for word in words]


def read_steering(flags: int, limit: int) -> tuple[str, bool]:
    """The discipline of a page with this steering record, and whether its clock accepts a timestamp that is 10 minutes ahead."""
    with _page() as (clock, _, memory):
        _publish(memory, flags, limit)
        try:
            clock.update(Timestamp(clock.now().physical_us + 600_000_000, node=2))
        except TimestampRefused:
            return clock.page.discipline, False
        return clock.page.discipline, True


def watch_after_a_step() -> list[str]:
    """What a clock writes about the OS clock, after that clock has stepped by a day."""
    with _page() as (clock, source, memory):
        clock.now()
        source.set_wall(DAY_US / 1e6)
        time.sleep(0.15)  # A clock compares its readings at most every 100 ms.
        clock.now()
        return _watch(memory)


def watch_with_a_flock() -> list[str]:
    """What a clock writes about the OS clock, while a flock steers the page."""
    with _page() as (clock, _, memory):
        _publish(memory, FOLLOW, DAY_US)
        time.sleep(0.15)
        clock.now()
        return _watch(memory)
