"""The error bound of the OS clock, from the kernel or from a ClockBound daemon."""

from __future__ import annotations

import errno
import os
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, ClockBoundError, Timestamp, TimeUnknown
from flocktime._pure.kernel_clock import kernel_clock
from flocktime.flock import Flock
from flocktime.testing import ManualSource, SkewedSource
from tests.clockbound_pages import page, record
from tests.stamps import interval_with_true_time

NOT_ON_WINDOWS = pytest.mark.skipif(sys.platform == "win32", reason="there is no ClockBound on Windows")


def test_the_kernel() -> None:
    """By default the bound comes from ``adjtimex``, and is unknown if the kernel's clock is not synchronised."""
    said = kernel_clock()
    interval = Clock().interval()
    if said is None or said[1] is None:
        assert (interval.status, interval.bound_source, interval.earliest) == ("unknown", None, None)
        with pytest.raises(TimeUnknown):
            Clock().wait_until(Timestamp.MIN)
    else:
        assert (interval.status, interval.bound_source) == ("synchronised", "system")
        interval_with_true_time(Clock())


@NOT_ON_WINDOWS
def test_clockbound(tmp_path: Path) -> None:
    """The bound is that of the daemon's current record, grown by the drift that the record names."""
    path = page(tmp_path)
    clock = Clock(clockbound=path)
    interval = clock.interval()
    assert (interval.status, interval.bound_source) == ("synchronised", "clockbound")
    assert interval.width is not None
    assert 0.004 <= interval.width.total_seconds() < 0.005
    interval_with_true_time(clock)
    path.write_bytes(record(bound_ns=50_000_000, status=2))
    interval = clock.interval()
    assert interval.status == "holdover"
    assert interval.width is not None
    assert 0.1 <= interval.width.total_seconds() < 0.101
    ts = clock.now()
    earliest = clock.wait_until(ts, 60).earliest
    assert earliest is not None
    assert earliest > ts


@NOT_ON_WINDOWS
def test_the_bound_of_an_old_record(tmp_path: Path) -> None:
    """The bound grows by the drift that the record names, from the time of the record."""
    width = Clock(clockbound=page(tmp_path, as_of_s=-50.0, drift_ppb=10_000_000)).interval().width
    assert width is not None
    assert 2 * (0.002 + 0.5) <= width.total_seconds() < 1.05
    assert Clock(clockbound=page(tmp_path, as_of_s=-1e12, drift_ppb=10**8)).interval().earliest == Timestamp.MIN


@pytest.mark.parametrize(
    ("changed", "status"),
    [
        ({"as_of_s": -58.0}, "synchronised"),
        ({"as_of_s": -61.0}, "holdover"),
        ({"as_of_s": -60.0, "void_s": -0.001}, "unknown"),
        ({"as_of_s": 60.0}, "unknown"),  # of another start of the machine
        ({"status": 0}, "unknown"),
        ({"status": 3}, "unknown"),
        ({"status": 77}, "unknown"),
    ],
)
@NOT_ON_WINDOWS
def test_an_old_record(tmp_path: Path, changed: dict[str, Any], status: str) -> None:
    """A record is in holdover after a minute, and void at the time that it names.

    After a disruption the bound is unknown.
    """
    interval = Clock(clockbound=page(tmp_path, **changed)).interval()
    assert interval.status == status
    assert (interval.earliest is None) == (status == "unknown")


@pytest.mark.parametrize(
    ("changed", "reason", "says"),
    [
        ({"magic": (1, 2)}, "foreign", "not a file of ClockBound"),
        ({"version": 1}, "version", "version 1"),
        ({"version": 3 * 256 + 3, "size": 104}, "version", "version 3 .* shm0"),
        ({"size": 72}, "size", "72 bytes"),
        ({"generation": 0}, "unwritten", "has not written it yet"),
        ({"generation": 5}, "unsettled", "does not finish writing"),
        ({"bound_ns": -1}, "damaged", "impossible values"),
        ({"drift_ppb": 10**9}, "damaged", "impossible values"),
    ],
)
@NOT_ON_WINDOWS
def test_an_invalid_record(tmp_path: Path, changed: dict[str, Any], reason: str, says: str) -> None:
    """An invalid file is refused with the reason. If it becomes invalid later, the bound is unknown."""
    path = page(tmp_path, **changed)
    with pytest.raises(ClockBoundError, match=says) as refused:
        Clock(clockbound=path)
    assert (refused.value.reason, refused.value.path) == (reason, str(path))
    assert isinstance(refused.value, OSError)
    clock = Clock(clockbound=page(tmp_path))
    page(tmp_path, **changed)
    assert clock.interval().status == "unknown"


@NOT_ON_WINDOWS
def test_a_missing_file(tmp_path: Path) -> None:
    """A missing or short file is refused. If it disappears later, the bound is unknown."""
    path = tmp_path / "shm0"
    with pytest.raises(ClockBoundError, match="No such file") as refused:
        Clock(clockbound=path)
    assert (refused.value.reason, refused.value.errno) == ("os", 2)
    path.write_bytes(record()[:79])
    with pytest.raises(ClockBoundError, match="79 bytes"):
        Clock(clockbound=str(path))
    clock = Clock(clockbound=page(tmp_path))
    path.unlink()
    assert clock.interval().status == "unknown"
    for wrong in (3, b"shm0", object()):
        with pytest.raises(TypeError, match="clockbound must be a path"):
            Clock(clockbound=wrong)  # type: ignore[arg-type]


@pytest.mark.parametrize("error", [TimeoutError(), TimeoutError(errno.ETIMEDOUT, "too long"), ConnectionError("gone")])
@NOT_ON_WINDOWS
def test_a_signal_handler_raises_while_the_file_is_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: OSError
) -> None:
    """The caller gets that exception. It is not taken for a file that cannot be read."""
    clock = Clock(clockbound=page(tmp_path))

    def interrupted(*_: object) -> bytes:
        raise error

    monkeypatch.setattr(os, "pread", interrupted)
    with pytest.raises(type(error)) as raised:
        clock.interval()
    assert raised.value is error


def test_clockbound_needs_the_os_clock(tmp_path: Path) -> None:
    """With any other source the argument is refused."""
    for source in (ManualSource(), SkewedSource(), time.time_ns):
        with pytest.raises(TypeError, match="clockbound needs a clock on the OS clock"):
            Clock(source=source, clockbound=page(tmp_path))


@NOT_ON_WINDOWS
def test_a_flock_without_an_error_bound(tmp_path: Path) -> None:
    """The clock then uses the bound of the flock's base source."""
    with Flock(anchor=False) as flock:
        clock = Clock(source=flock._member.source, clockbound=page(tmp_path))
        assert clock.interval().bound_source == "clockbound"
        interval_with_true_time(clock)
    source = SkewedSource()
    source.set_error_bound(0.25)
    with Flock(anchor=False, source=source) as flock:
        assert flock.clock.interval().bound_source == "source"


def test_clockbound_is_refused_on_windows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error names the remedy."""
    monkeypatch.delattr(os, "pread", raising=False)
    with pytest.raises(ClockBoundError, match="needs Linux. Omit clockbound=") as refused:
        Clock(clockbound=tmp_path / "shm0")
    assert refused.value.reason == "unsupported"
