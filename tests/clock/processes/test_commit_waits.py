"""Commit waits in the presence of signals and other threads."""

from __future__ import annotations

import os
import signal
import threading
from pathlib import Path
from types import FrameType

import pytest

from flocktime import Clock, WaitTimeout
from flocktime.testing import SkewedSource
from tests.children import forked
from tests.stamps import stamp

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]


def _clock() -> Clock:
    source = SkewedSource()
    source.set_error_bound(0.0)
    return Clock(source=source)


def test_an_exception_of_a_signal_handler_ends_the_wait(tmp_path: Path) -> None:
    """Signals are handled during a wait. If the handler raises, the wait ends at once with that exception."""

    def interrupt(_: int, frame: FrameType | None) -> None:
        # If the process is paused, signals also arrive before the wait and after it.
        if frame is not None and frame.f_code.co_name == "wait_until":
            raise KeyboardInterrupt

    def child() -> str:
        clock = _clock()
        ts = stamp(clock.now().physical_us + 3_600_000_000)
        signal.signal(signal.SIGALRM, interrupt)
        signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
        try:
            clock.wait_until(ts)
        except KeyboardInterrupt:
            return "interrupted"
        return "passed"

    assert forked([child], tmp_path) == ["interrupted"]


def test_other_signals_do_not_end_the_wait(tmp_path: Path) -> None:
    """If the handler returns, the wait continues, and does not end early."""

    def child() -> tuple[int, bool]:
        clock, handled = _clock(), []
        signal.signal(signal.SIGALRM, lambda *_: handled.append(1))
        signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
        ts = stamp(clock.now().physical_us + 100_000)
        earliest = clock.wait_until(ts).earliest
        signal.setitimer(signal.ITIMER_REAL, 0)
        assert earliest is not None
        return len(handled), earliest > ts

    ((handled, passed),) = forked([child], tmp_path)
    assert passed
    assert handled >= 1


def test_threads_wait_side_by_side(tmp_path: Path) -> None:
    """Several threads wait at the same time. No wait ends early."""

    def child() -> list[bool]:
        clock, passed = _clock(), list[bool]()

        def wait(ahead_us: int) -> None:
            ts = stamp(clock.now().physical_us + ahead_us)
            earliest = clock.wait_until(ts, 60).earliest
            passed.append(earliest is not None and earliest > ts)

        threads = [threading.Thread(target=wait, args=(ahead_us,)) for ahead_us in range(0, 40_000, 2_500)]
        for thread in threads:
            thread.start()
        with pytest.raises(WaitTimeout):
            clock.wait_until(stamp(clock.now().physical_us + 10**9), 0.02)
        for thread in threads:
            thread.join()
        return passed

    assert forked([child], tmp_path) == [[True] * 16]
