"""A host page follows a lasting step of the OS clock, but no short mistake, and keeps the time of a flock whose member is away.

``rust/os/src/host_page/page_time/tests.rs`` tests the limits. Here a minute passes by moving a moment in the shared memory.
"""

from __future__ import annotations

import logging
import os
import struct
import time
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, Flock
from flocktime.cli.inspect.host_page import Moment, as_text, describe
from flocktime.testing import ManualSource, SkewedSource
from tests.children import forked
from tests.flock.flocks import flocks
from tests.waiting import until

STEP_SINCE_AT = 528
STEERING_AT, STEERING_SIZE = 264, 240
YEAR_S = 365 * 86_400


def _described(page: Path, os_ahead_s: float = 0) -> dict[str, Any]:
    """What ``flocktime inspect`` finds on a host whose OS clock is so far ahead."""
    now, content = Moment.now(), page.read_bytes()
    now = Moment(now.wall_us + round(os_ahead_s * 1e6), now.raw_ns, now.boot, now.uptime_us)
    found = describe(content, len(content), page.stat().st_ino, now, lambda path: Path(path).read_bytes())
    return {"page": str(page)} | found


def _overwrite(page: Path, at: int, content: bytes) -> None:
    with Path(_described(page)["memory"]["path"]).open("r+b") as memory:
        os.pwrite(memory.fileno(), content, at)


def _shows(clock: Clock, ahead_s: float) -> bool:
    """Whether the next timestamp is so far ahead of the real time."""
    before_s, shown_s, after_s = time.time(), clock.now().physical_us / 1e6, time.time()
    return before_s - 0.3 < shown_s - ahead_s < after_s + 0.3


def _discipline(clock: Clock) -> str:
    assert clock.page is not None
    return clock.page.discipline


def _wait_for_log(clock: Clock, caplog: pytest.LogCaptureFixture, words: str) -> None:
    """Issue timestamps until a warning contains the words. A clock notices a step within a millisecond."""
    until(lambda: clock.now() and words in caplog.text)
    assert (caplog.records[-1].name, caplog.records[-1].levelno) == ("flocktime", logging.WARNING)


@pytest.mark.parametrize("mistake_s", [2, 10, 1800, 25 * YEAR_S])
def test_a_short_mistake_binds_nobody(
    mistake_s: int, page: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Neither a running process nor one that starts meanwhile follows it. The log reports its beginning and its end once."""
    os_clock = SkewedSource()
    clock = Clock.open(page, source=os_clock)
    clock.now()
    os_clock.set_wall(mistake_s)
    _wait_for_log(clock, caplog, "the OS clock has jumped")
    assert (_shows(clock, 0), _discipline(clock)) == (True, "page")
    assert forked([lambda: _shows(Clock.open(page, source=SkewedSource(mistake_s)), 0)], tmp_path) == [True]
    inspected = _described(page, mistake_s)
    assert inspected["memory"]["flock"]["discipline"] == "page"
    assert "ahead of the page's own time" in as_text(inspected)
    os_clock.set_wall(-mistake_s)
    _wait_for_log(clock, caplog, "agrees with the host page again")
    assert (_shows(Clock.open(page), 0), _discipline(clock), len(caplog.records)) == (True, "none", 2)


@pytest.mark.parametrize("step_s", [2, 1800])
def test_a_step_that_lasts_is_followed(step_s: int, page: Path, caplog: pytest.LogCaptureFixture) -> None:
    """After a minute, timestamps follow it, and the log says so."""
    os_clock = SkewedSource()
    clock = Clock.open(page, source=os_clock)
    clock.now()
    os_clock.set_wall(step_s)
    _wait_for_log(clock, caplog, "until the step has lasted for 60 s")
    _overwrite(page, STEP_SINCE_AT, struct.pack("=Q", 1))
    _wait_for_log(clock, caplog, "now follows that step")
    assert (_shows(clock, step_s), _discipline(clock)) == (True, "none")
    assert _described(page, step_s)["memory"]["own_time"] is None


def test_a_clock_that_a_test_moves_is_followed_at_once(page: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Time passes in steps for a ``SkewedSource`` over a ``ManualSource``, and that is no mistake."""
    manual = ManualSource(start_us=1_800_000_000_000_000)
    clock = Clock.open(page, source=SkewedSource(source=manual))
    first = clock.now()
    manual.advance(600_000_000)
    until(lambda: clock.now().physical_us - first.physical_us >= 599_000_000)
    assert (_discipline(clock), caplog.text) == ("none", "")


@pytest.mark.parametrize("wrong_s", [2, -2, 600, -600, 25 * YEAR_S, -25 * YEAR_S])
def test_the_time_of_the_flock_outlasts_its_member(wrong_s: int, page: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The OS clock is wrong. Timestamps stay right after the member has left, after its line has ended, and with a successor
    that is not synchronised. They return to the OS clock when that is set right."""
    os_clock = SkewedSource(wrong_s)
    with flocks(3) as others:
        peers = [str(other.address) for other in others]
        with Flock("127.0.0.1:0", peers, page=page, source=os_clock, round=0.05, until_ready="raise") as member:
            member.ready(30)
    clock = Clock.open(page, source=os_clock)
    assert (_shows(clock, 0), _discipline(clock)) == (True, "detached")
    _overwrite(page, STEERING_AT, bytes(STEERING_SIZE))
    _wait_for_log(clock, caplog, "Timestamps continue the flock's time")
    assert (_shows(clock, 0), _discipline(clock)) == (True, "page")
    assert _described(page, wrong_s)["memory"]["own_time"]["reason"] == "flock"
    with Flock("127.0.0.1:0", page=page, source=os_clock) as successor:
        assert (_shows(successor.clock, 0), _shows(clock, 0), _discipline(clock)) == (True, True, "page")
    os_clock.set_wall(-wrong_s)
    _wait_for_log(clock, caplog, "agrees with the host page again")
    assert _discipline(clock) == "detached"
