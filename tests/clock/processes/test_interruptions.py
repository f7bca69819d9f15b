"""Finalisers and signal handlers may use a clock whose method they have interrupted in the same thread.

Each test runs in a child process, which ends itself if it hangs.
"""

from __future__ import annotations

import gc
import os
from pathlib import Path

import pytest

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource
from tests.children import forked, interrupt
from tests.stamps import NOW_US, stamp

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]

FAR = stamp(NOW_US + 10**12, node=2)


def _everything(clock: Clock, source: ManualSource) -> list[Timestamp]:
    """Call all methods of the clock. Return the issued timestamps."""
    source.advance(1)
    issued = [clock.now(), *clock.now_many(2), clock.update(stamp(source() // 1000, 3, node=2)), clock.update_many([])]
    with pytest.raises(ValueError, match="the drift limit is"):
        clock.update(FAR)
    clock.stats()
    return issued


def _check(outside: list[Timestamp], inside: list[Timestamp]) -> int:
    """Check that the timestamps are unique and rise. Return the number of those that interrupting code has issued."""
    assert outside == sorted(outside)
    together = outside + inside
    assert len(set(together)) == len(together)
    return len(inside)


def test_finalisers_may_use_a_clock(tmp_path: Path) -> None:
    """The garbage collector may run at any allocation. Finalisers can use the clock, and no timestamp repeats."""

    def child() -> int:
        source = ManualSource(start_us=NOW_US)
        clock = Clock(source=source)
        inside: list[Timestamp] = []

        class Dying:
            def __init__(self) -> None:
                self.itself = self

            def __del__(self) -> None:
                inside.extend(_everything(clock, source))

        outside: list[Timestamp] = []
        usual = gc.get_threshold()
        gc.set_threshold(3, 0)  # with a second number above 0, free-threaded Python collects more rarely
        try:
            for _ in range(3_000):
                Dying()
                outside += _everything(clock, source)
        finally:
            gc.set_threshold(*usual)
        return _check(outside, inside)

    (count,) = forked([child], tmp_path)
    assert count > 1_000


def test_signal_handlers_may_use_a_clock(tmp_path: Path) -> None:
    """A signal handler may run between any two instructions, and can use the clock that it has interrupted."""

    def child() -> int:
        source = ManualSource(start_us=NOW_US)
        clock = Clock(source=source)
        inside: list[Timestamp] = []
        outside: list[Timestamp] = []
        interrupt(
            lambda _: outside.extend([clock.now(), clock.update(stamp(NOW_US, 3, node=2))]),
            lambda _: inside.append(clock.now()),
            times=300,
        )
        return _check(outside, inside)

    (count,) = forked([child], tmp_path)
    assert count >= 300
