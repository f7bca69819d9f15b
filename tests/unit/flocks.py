"""Small flocks on the loopback device, with rounds short enough for tests."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from flocktime.flock import Flock, FlockStatus, StateChange

if TYPE_CHECKING:
    import pytest

T = TypeVar("T")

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


def until(condition: Callable[[], T | None]) -> T:
    """Wait until a function returns a true value, and return that; fails after a timeout."""
    pause, deadline_s = threading.Event(), time.monotonic() + TIMEOUT_S
    while not (found := condition()):
        assert time.monotonic() < deadline_s, "the condition was not fulfilled"
        pause.wait(ROUND_S / 5)
    return found


def status_with(member: Flock, condition: Callable[[FlockStatus], object]) -> FlockStatus:
    """Wait for a status that fulfils a condition. A later one may differ, because peers fall silent on a busy machine."""
    return until(lambda: status if condition(status := member.status()) else None)


def let_close_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make ``close`` wait for the threads of a flock for longer than half a second, which a busy machine may exceed."""
    for module in ("threads", "problems"):
        monkeypatch.setattr(f"flocktime.flock.{module}._CLOSE_TIMEOUT_S", TIMEOUT_S)


class Changes:
    """Collects the state changes of a flock."""

    def __init__(self, flock: Flock) -> None:
        self.seen: list[StateChange] = []
        self._arrived = threading.Condition()
        flock.on_state(self._add)

    def _add(self, change: StateChange) -> None:
        with self._arrived:
            self.seen.append(change)
            self._arrived.notify_all()

    def wait(self, condition: Callable[[StateChange], bool]) -> StateChange:
        """The first change that fulfils a condition; fails after a timeout."""
        with self._arrived:
            assert self._arrived.wait_for(lambda: any(map(condition, self.seen)), TIMEOUT_S), self.seen
            return next(filter(condition, self.seen))
