"""A forked worker that leaves the flock says so once, and does not fall back to a wrong OS clock."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from flocktime import Clock, EventBuffer, Flock
from flocktime.integrations.logging import EventBufferHandler, TimestampHandler, stamp_logs
from flocktime.testing import SkewedSource
from tests.children import forked
from tests.flock.flocks import HOUR_S, ROUND_S, TIMEOUT_S, flocks, is_right, together
from tests.interpreters import run_python
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]

REMEDY = "Flock(..., page=PATH)"


@pytest.mark.parametrize(
    "use",
    [Clock.now, lambda clock: clock.update(Clock().now()), lambda clock: EventBuffer(8, clock=clock).push("event")],
    ids=["now", "update", "push"],
)
def test_each_worker_warns_once(
    use: Callable[[Clock], object], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The warning comes with the first use of the clock, and never in the parent."""

    def work() -> list[int]:
        counts = []
        for _ in range(3):
            counts.append(caplog.text.count(REMEDY))
            use(flock.clock)
        return counts

    with Flock() as flock:
        assert forked([work, work], tmp_path) == [[0, 1, 1]] * 2
        assert work() == [0, 0, 0]


@pytest.mark.parametrize("way", ["stamp_logs", "handler", "buffer"])
def test_the_log_may_use_the_same_clock(way: str, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """If a log record is the first use, both that record and the warning are written."""

    def work() -> list[int]:
        handler: logging.Handler = caplog.handler
        if way == "stamp_logs":
            stamp_logs(flock)
        elif way == "handler":
            handler = TimestampHandler(flock, [handler])
        else:
            handler = EventBufferHandler(buffer, [handler])
        logging.root.handlers = [handler]
        logging.root.warning("first request")
        handler.flush()
        return [caplog.text.count(text) for text in (REMEDY, "first request")]

    # With this attribute, Python 3.13.4 and 3.13.5 drop a record that is logged while another record is handled.
    # Debian's build already contains the repair: https://github.com/python/cpython/pull/135858
    drops_warning = way != "buffer" and hasattr(logging.Logger, "_tls")
    warnings = 0 if drops_warning else 1
    with Flock() as flock:
        buffer = EventBuffer(8, clock=flock.clock)
        assert forked([work], tmp_path) == [[warnings, 1]]


@pytest.mark.parametrize("has_page", [False, True])
def test_workers_that_lose_nothing(has_page: bool, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """A clock on a host page stays in the flock, and the clock of a monitoring member never followed it."""
    if has_page and sys.platform != "linux":
        pytest.skip("host pages need Linux")

    def work() -> bool:
        flock.clock.now()
        return REMEDY in caplog.text

    with Flock(page=tmp_path / "page") if has_page else Flock(steer=False) as flock:
        assert forked([work], tmp_path) == [False]


@pytest.mark.parametrize("skew_s", [HOUR_S, -2])
def test_a_worker_avoids_a_wrong_os_clock(skew_s: float, tmp_path: Path) -> None:
    """The worker continues the flock's time. Once the OS clock was right, the worker follows it again."""
    source = SkewedSource(skew_s)

    def work() -> bool:
        was_right = is_right(flock.clock)
        source.set_wall(0.02 - skew_s)
        until(lambda: abs(flock.status().time_us - source() // 1000) < 1000)
        source.set_wall(HOUR_S)
        until(lambda: not is_right(flock.clock))
        return was_right

    with flocks(3) as members:
        together(members)
        peers = [str(each.address) for each in members]
        with Flock("127.0.0.1:0", peers, round=ROUND_S, source=source, until_ready="raise") as flock:
            flock.ready(TIMEOUT_S)
            assert forked([work], tmp_path) == [True]


def test_starting_a_program_logs_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not even if Python's fork handlers run before the exec."""
    handler = logging.FileHandler(tmp_path / "log")
    with Flock() as flock:
        monkeypatch.setattr(logging.root, "handlers", [TimestampHandler(flock, [handler])])
        run_python("-c", "", preexec_fn=os.getpid)
    handler.close()
    assert REMEDY not in (tmp_path / "log").read_text()
