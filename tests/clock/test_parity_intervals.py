"""Intervals and commit waits on both backends."""

from __future__ import annotations

import sys
from pathlib import Path
from random import Random
from typing import Any

from tests.clockbound_pages import page
from tests.parity import BACKENDS, on_both, plain, refused_by_both
from tests.stamps import MAX_PHYSICAL, NOW_US


def _interval(clock: Any) -> Any:
    return plain(clock.interval().as_dict())


def test_the_same_intervals(rng: Random) -> None:
    """Any reading, error bound and epoch give the same interval."""
    for _ in range(300):
        reading_us, error_us = rng.randrange(-(10**9), MAX_PHYSICAL), rng.choice([0, rng.randrange(10**12), 10**15])
        epoch, off = rng.randrange(3), rng.randrange(-3, 4)

        def judged(
            backend: Any, reading_us: int = reading_us, error_us: int = error_us, epoch: int = epoch, off: int = off
        ) -> Any:
            source = backend.ManualSource(start_us=reading_us)
            source.set_error_bound(error_us / 1e6)
            clock = backend.Clock(node=1, source=source, epoch=epoch)
            edges = [max(0, min(us + off, MAX_PHYSICAL)) for us in (reading_us - error_us, reading_us + error_us)]
            stamps = [backend.Timestamp(us, epoch=epoch) for us in edges]
            return _interval(clock), [(clock.after(ts), clock.before(ts)) for ts in stamps]

        assert on_both(judged)[0] == "returned"


def test_the_same_refusals() -> None:
    """Wrong types, epochs, timeouts and unknown error bounds raise the same errors."""

    def clock(backend: Any, error: float | None = 0.5) -> Any:
        source = backend.ManualSource(start_us=NOW_US)
        source.set_error_bound(error)
        return backend.Clock(node=1, source=source)

    calls: list[Any] = [
        lambda backend: clock(backend).after(5),
        lambda backend: clock(backend).before("x"),
        lambda backend: clock(backend).wait_until(None),
        lambda backend: clock(backend).after(backend.Timestamp(0, epoch=1)),
        lambda backend: clock(backend).before(backend.Timestamp(0, epoch=1)),
        lambda backend: clock(backend).wait_until(backend.Timestamp(0, epoch=1)),
        lambda backend: clock(backend).wait_until(backend.Timestamp(NOW_US), 0),
        lambda backend: clock(backend).wait_until(backend.Timestamp(NOW_US), -1),
        lambda backend: clock(backend).wait_until(backend.Timestamp(NOW_US), "1"),
        lambda backend: clock(backend).wait_until(backend.Timestamp(NOW_US), float("nan")),
        lambda backend: clock(backend, None).wait_until(backend.Timestamp(0)),
        lambda backend: backend.ManualSource().set_error_bound(-1),
        lambda backend: backend.SkewedSource().set_error_bound("1"),
        lambda backend: backend.Clock(clockbound=5),
        lambda backend: backend.Clock(clockbound="/nonexistent/shm0"),
        lambda backend: backend.Clock(clockbound="/tmp"),
        lambda backend: backend.Clock(clockbound="/nonexistent/shm0", source=backend.ManualSource()),
    ]
    for call in calls:
        refused_by_both(call)


def test_the_same_records_are_refused(tmp_path: Path, rng: Random) -> None:
    """ClockBound records with random fields and damage give the same error or the same status."""
    fields: dict[str, list[Any]] = {
        "version": [1, 2, 2, 2, 3, 771, 65535], "size": [0, 79, 80, 80, 80, 4096], "generation": [0, 1, 2, 4, 4, 65534],
        "as_of_s": [-1e6, -61.0, -58.0, 0.0, 3600.0], "void_s": [-1.0, 1000.0, 1e6], "bound_ns": [-1, 0, 5, 2**62],
        "drift_ppb": [0, 1_000, 10**9 - 1, 10**9, 2**32 - 1], "status": [-1, 0, 1, 1, 1, 2, 3, 9], "support": [0, 1],
    }  # fmt: skip
    refuses_all = sys.platform == "win32"  # There is no ClockBound on Windows.
    for _ in range(200):
        path = page(tmp_path, **{name: rng.choice(values) for name, values in fields.items()})
        if rng.random() < 0.2:
            damaged = bytearray(path.read_bytes())
            damaged[rng.randrange(16)] ^= 1 << rng.randrange(8)
            path.write_bytes(bytes(damaged[: rng.choice([80, 80, 40])]))
        on_both(
            lambda backend, path=path: backend.Clock(clockbound=path).interval().status, compares_errors=refuses_all
        )


def test_the_same_kernel_bound() -> None:
    """Both get the same error bound from the kernel."""
    compiled, pure = (backend.Clock().interval() for backend in BACKENDS)
    assert (compiled.status, compiled.bound_source) == (pure.status, pure.bound_source)
