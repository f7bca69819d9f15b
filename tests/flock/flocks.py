"""Small flocks on the loopback device, with rounds short enough for tests.

They run in virtual time if the test uses the fixture ``virtual_time``, and otherwise in real time.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import Clock
from flocktime.flock import Flock, FlockStatus, StateChange, new_key
from flocktime.testing import SkewedSource
from tests.buffers import Running
from tests.flock.virtual_time import skewed
from tests.waiting import until

if TYPE_CHECKING:
    import pytest


ROUND_S = 0.05
#: The timeout of waits, long enough for a busy machine.
TIMEOUT_S = 30.0


@contextmanager
def flocks(count: int, *, introduced: bool = True, **given: Any) -> Iterator[list[Flock]]:
    """Create members with the same arguments. If they are ``introduced``, they know each other."""
    with ExitStack() as stack:
        common = {"round": ROUND_S, "anchor": False, **given}
        members = [stack.enter_context(Flock("127.0.0.1:0", name=f"member-{i}", **common)) for i in range(count)]
        if introduced:
            introduce(members)
        yield members


def introduce(members: list[Flock]) -> None:
    """Make each member a peer of all others."""
    for member in members:
        member.set_peers([str(other.address) for other in members if other is not member])


def together(members: list[Flock]) -> None:
    """Wait until all of them are synchronised."""
    for member in members:
        member.ready(TIMEOUT_S)


def status_with(member: Flock, condition: Callable[[FlockStatus], object]) -> FlockStatus:
    """Wait for a status that fulfils a condition, and return that status."""
    return until(lambda: status if condition(status := member.status()) else None)


def let_close_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make ``close`` wait for the threads of a flock for longer than half a second, which a busy machine may exceed."""
    for module in ("_threads", "_problems"):
        monkeypatch.setattr(f"flocktime.flock.{module}._CLOSE_TIMEOUT_S", TIMEOUT_S)


@contextmanager
def publisher(page: Path) -> Iterator[Flock]:
    """A member that publishes on the page every few milliseconds, and keeps the page even if its thread is paused.

    A member that is silent for five rounds loses its page. So the rounds are long, and a thread ends each round early.
    """
    source, stopping = SkewedSource(), threading.Event()

    def end_rounds() -> None:
        while not stopping.wait(0.005):
            source.step(TIMEOUT_S)
            source.set_wall(-TIMEOUT_S)
            member.set_peers([])  # This call wakes the member's thread.

    with Flock("127.0.0.1:0", page=page, source=source, round=TIMEOUT_S) as member:
        thread = Running(end_rounds)
        try:
            yield member
        finally:
            stopping.set()
            thread.result()


class Changes:
    """Collects the state changes of a flock."""

    def __init__(self, flock: Flock) -> None:
        self.seen: list[StateChange] = []
        flock.on_state(self.seen.append)

    def wait(self, condition: Callable[[StateChange], bool]) -> StateChange:
        """The first change that fulfils a condition; fails after a timeout."""
        return until(lambda: next(filter(condition, self.seen), None), lambda: self.seen)


HOUR_S = 3600
KEY = new_key()


@contextmanager
def off_by(offset_s: float, count: int = 4, page: Path | None = None, **given: Any) -> Iterator[list[Flock]]:
    """A flock that is so far ahead of the right OS clocks of its hosts. The first member publishes on the page."""
    sources = [skewed(offset_s) for _ in range(count)]
    options = {"round": ROUND_S, "anchor": False, "auto_step": False, "key": KEY, **given}
    with ExitStack() as stack:
        members = [
            stack.enter_context(
                Flock("127.0.0.1:0", name=f"host-{at}", source=source, page=None if at else page, **options)
            )
            for at, source in enumerate(sources)
        ]
        introduce(members)
        together(members)
        for source in sources:
            source.set_wall(-offset_s)
        if not options["auto_step"]:
            for member in members:
                status_with(member, lambda status: abs((status.reference_us or 0) / 1e6 + offset_s) < 0.1)
        yield members


def is_right(clock: Clock) -> bool:
    """Whether the timestamps of a clock show true time."""
    before_us = time.time_ns() // 1000
    return before_us - 100_000 <= clock.now().physical_us <= time.time_ns() // 1000 + 100_000
