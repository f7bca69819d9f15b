"""Callbacks of ``Flock.on_state``: each gets the current state and all later changes, from a thread of its own."""

from __future__ import annotations

import threading
import time
from typing import Any

import pytest

from flocktime.flock import Flock, StateChange
from tests.flock.flocks import TIMEOUT_S, Changes, flocks, let_close_wait, together
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")

HERE = "127.0.0.1:0"


def is_synchronised(change: StateChange) -> bool:
    return change.state == "synchronised"


def test_the_first_call_has_the_current_state() -> None:
    """A callback is not called for earlier changes, whenever it is added."""
    with flocks(4) as members:
        together(members)
        for changes in (Changes(members[0]), Changes(members[0])):
            changes.wait(lambda change: True)
            assert changes.seen[0].state == "synchronised"
            assert changes.seen[0].serial > 1


def test_changes_arrive_in_order() -> None:
    """Each callback gets every change once, up to the end, with rising serial numbers."""
    with flocks(4) as members:
        heard: list[StateChange] = []
        changes = Changes(members[0])

        @members[0].on_state
        def later(change: StateChange) -> None:
            heard.append(change)

        changes.wait(is_synchronised)
        members[0].close()
        until(lambda: heard and heard[-1].state == "stopped")
        changes.wait(lambda change: change.state == "stopped")
        assert heard == changes.seen[-len(heard) :]
        serials = [change.serial for change in changes.seen]
        assert serials == sorted(set(serials))
        with pytest.raises(TypeError, match="callable"):
            members[0].on_state(7)  # type: ignore[type-var]


def test_a_callback_after_close() -> None:
    """It is called once, with the same last change that earlier callbacks got."""
    flock = Flock(HERE)
    before = Changes(flock)
    flock.close()
    end = before.wait(lambda change: change.state == "stopped")
    after = Changes(flock)
    assert after.wait(lambda change: True) == end
    until(lambda: not threads_of_callbacks())
    assert after.seen == [end]
    assert before.seen[-1] == end


def test_a_callback_that_raises(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its exceptions go to ``threading.excepthook``; it and the others are called for later changes all the same."""
    raised: list[Any] = []
    monkeypatch.setattr(threading, "excepthook", raised.append)
    let_close_wait(monkeypatch)
    with flocks(4) as members:

        @members[0].on_state
        def broken(change: StateChange) -> None:
            raise LookupError(change.state)

        changes = Changes(members[0])
        changes.wait(is_synchronised)
    assert len(raised) > 1
    assert {hook.exc_type for hook in raised} == {LookupError}


@pytest.mark.slow
def test_a_callback_that_hangs() -> None:
    """It delays neither other callbacks nor ``close``."""
    called, release = threading.Event(), threading.Event()

    def hangs(_: StateChange) -> None:
        called.set()
        release.wait(TIMEOUT_S)

    try:
        with flocks(4) as members:
            members[0].on_state(hangs)
            assert called.wait(TIMEOUT_S)
            Changes(members[0]).wait(is_synchronised)
            began_s = time.monotonic()
            members[0].close()
            assert time.monotonic() - began_s < TIMEOUT_S / 3
            assert members[0].state == "stopped"
            assert threads_of_callbacks()
    finally:
        release.set()
    until(lambda: not threads_of_callbacks())


def threads_of_callbacks() -> list[str]:
    return [each.name for each in threading.enumerate() if each.name == "flocktime-on-state"]
