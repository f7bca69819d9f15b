"""Virtual time for flocks in one process. Sockets and threads are real, but time passes only while the test waits.

A member whose thread has to wait for a core stops the time, so it never misses a round.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import Flock
from flocktime.testing import ManualSource, SkewedSource
from tests import waiting

if TYPE_CHECKING:
    from flocktime._backend import FlockMember

#: A member drops the requests that it has not sent when its round ends, so the time first stops at this share of the round.
_NEARLY = 0.999


class VirtualTime:
    """One ``ManualSource`` for all members, which advances only when each of them has caught up."""

    def __init__(self) -> None:
        self.source = ManualSource(time.time_ns() // 1000)
        #: Called whenever one member has caught up, and the others may not have yet.
        self.after_tick: Callable[[], object] = lambda: None
        #: The running members, each with the number of datagrams that it has sent.
        self._sent: dict[FlockMember, int] = {}
        self._lock = threading.Lock()

    def add(self, flock: Flock) -> None:
        """Let the time wait for this member too, until it stops."""
        with self._lock:
            self._sent[flock._member] = 0
            flock._member._tick_now()

    def sleep(self, seconds: float) -> None:
        """Let at least this much time pass, and continue until the round of a member ends."""
        with self._lock:
            end_ns = self.source.monotonic_ns() + seconds * 1e9
            left_us = self._catch_up()
            while self.source.monotonic_ns() < end_ns:
                if left_us is None:
                    self.source.advance(math.ceil(seconds * 1e6))
                    return
                first_us = int(left_us * _NEARLY)
                self.source.advance(first_us)
                self._catch_up()
                self.source.advance(max(left_us - first_us, 1))
                left_us = self._catch_up()

    def _catch_up(self) -> int | None:
        """Tick all members until none sends anything. Return the microseconds until the first round ends, if a member runs."""
        while True:
            before, left_us = dict(self._sent), []
            for member in before:
                if result := member._tick_now():
                    self._sent[member], left_ns = result
                    left_us.append(math.ceil(left_ns / 1000))
                    self.after_tick()
                else:
                    del self._sent[member]
            if self._sent == before:
                return min(left_us, default=None)


_current: VirtualTime | None = None


def skewed(offset_s: float = 0.0, ppm: float = 0.0) -> SkewedSource:
    """The OS clock of a host, which is wrong by so much. It runs in virtual time if the test does."""
    return SkewedSource(offset_s, ppm, source=_current.source if _current else None)


@pytest.fixture(name="virtual_time")
def virtual_time_fixture() -> Iterator[VirtualTime]:
    """Run each ``Flock`` that is created during the test in virtual time, even inside a command.

    ``until``, ``time.sleep`` and ``asyncio.sleep`` advance that time, and so do the waits of a ``Flock``. ``time.time`` and
    ``time.time_ns`` return it. Timeouts, and the threads that look up peers and log problems, stay in real time.
    """
    virtual = VirtualTime()
    start, real_async_sleep = Flock.__init__, asyncio.sleep

    def start_in_virtual_time(
        flock: Flock, *arguments: Any, source: SkewedSource | None = None, **options: Any
    ) -> None:
        source = source or skewed()
        assert source.monotonic_ns() == virtual.source.monotonic_ns(), "create the source with skewed()"
        start(flock, *arguments, source=source, **options)
        virtual.add(flock)

    async def async_sleep(seconds: float) -> None:
        virtual.sleep(seconds)
        await real_async_sleep(0)

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(globals(), "_current", virtual)
        patch.setattr(Flock, "__init__", start_in_virtual_time)
        patch.setattr(waiting, "pause", virtual.sleep)
        patch.setattr(asyncio, "sleep", async_sleep)
        patch.setattr(time, "sleep", virtual.sleep)
        patch.setattr(time, "time_ns", virtual.source)
        patch.setattr(time, "time", lambda: virtual.source() / 1e9)
        yield virtual
