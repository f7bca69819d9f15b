"""Time that a test has frozen: every wait with a timeout ends nevertheless."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterator
from queue import Empty, SimpleQueue
from typing import Any

import freezegun
import pytest
import time_machine

from flocktime import Clock, EventBuffer, NotReady, WaitTimeout
from flocktime._process.deadline import Deadline
from flocktime.cli.node.deadlines import DeadlineReader
from flocktime.events import BufferEmpty, BufferFull
from flocktime.events._waiting import take
from flocktime.flock import Flock
from flocktime.order import NotApplied, Progress, VersionVector
from flocktime.testing import ManualSource
from tests.buffers import Running
from tests.flock.flocks import flocks, together
from tests.stamps import NOW_US, stamp

SHORT_S = 0.01
FREEZERS: dict[str, Callable[[], Any]] = {
    # Without ``real_asyncio`` freezegun stops the timers of asyncio itself. pytest measures durations with the real time.
    "freezegun": lambda: freezegun.freeze_time("2030-01-01", real_asyncio=True, ignore=["_pytest.timing"]),
    "time-machine": lambda: time_machine.travel("2030-01-01", tick=False),
}


@pytest.fixture(params=FREEZERS)
def _frozen(request: pytest.FixtureRequest) -> Iterator[None]:
    with FREEZERS[request.param]():
        yield


def _full() -> EventBuffer:
    buffer = EventBuffer(1, overflow="block")
    buffer.push("first")
    return buffer


def _bounded() -> Clock:
    source = ManualSource(start_us=NOW_US)
    source.set_error_bound(0.001)
    return Clock(source=source)


def _ready() -> None:
    with Flock("127.0.0.1:0") as flock:
        flock.ready(SHORT_S)


async def _wait_ready() -> None:
    async with Flock("127.0.0.1:0") as flock:
        await flock.wait_ready(SHORT_S)


def _read() -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        DeadlineReader(ours, Deadline(SHORT_S)).readinto(bytearray(1))


LATER = stamp(NOW_US + 60_000_000)
WAITS: dict[str, tuple[Callable[[], object], type[Exception]]] = {
    "pop": (lambda: EventBuffer(1).pop(SHORT_S), BufferEmpty),
    "push": (lambda: _full().push("second", timeout=SHORT_S), BufferFull),
    "push_many": (lambda: _full().push_many("ab", timeout=SHORT_S), BufferFull),
    "pop_async": (lambda: asyncio.run(EventBuffer(1).pop_async(SHORT_S)), BufferEmpty),
    "push_async": (lambda: asyncio.run(_full().push_async("second", timeout=SHORT_S)), BufferFull),
    "applied": (lambda: Progress().wait_until(VersionVector({"a": 1}), SHORT_S), NotApplied),
    "applied_async": (lambda: asyncio.run(Progress().wait_until_async(VersionVector({"a": 1}), SHORT_S)), NotApplied),
    "wait_until": (lambda: _bounded().wait_until(LATER, SHORT_S), WaitTimeout),
    "wait_until_async": (lambda: asyncio.run(_bounded().wait_until_async(LATER, SHORT_S)), WaitTimeout),
    "ready": (_ready, NotReady),
    "wait_ready": (lambda: asyncio.run(_wait_ready()), NotReady),
    "reading a status": (_read, TimeoutError),
}


@pytest.mark.usefixtures("_frozen")
@pytest.mark.parametrize(("wait", "error"), WAITS.values(), ids=WAITS)
def test_waits_end(wait: Callable[[], object], error: type[Exception]) -> None:
    """The wait gives up after its timeout, although ``time.monotonic`` may stand still."""
    with pytest.raises(error):
        Running(wait).result()


@pytest.mark.usefixtures("_frozen")
def test_flocks_synchronise() -> None:
    """The thread of a flock goes on, so that its members get ready."""
    with flocks(3) as members:
        together(members)


def test_the_shortest_waits_end() -> None:
    """A timeout that is over before the thread sleeps ends the wait."""

    def waits() -> None:
        for _ in range(1000):
            with pytest.raises(Empty):
                take(SimpleQueue(), 1e-7)

    Running(waits).result()
