"""The error bound of the OS clock from a ClockBound daemon.

The daemon publishes a record of 80 bytes in a file, by default ``/var/run/clockbound/shm0``. Its ``docs/PROTOCOL.md``
describes the format as "Shared Memory Protocol Version 2". The generation is odd while the daemon writes, and zero before
the first record. The file is opened and read for each reading. The disruption marker is not compared with that of the
hypervisor, so a migration of the machine is noticed when the daemon notices it.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Any

from flocktime._common.errors import _FileError, file_path
from flocktime._common.intervals import grown
from flocktime._process.monotonic import monotonic_ns

if TYPE_CHECKING:
    from flocktime._common.intervals import ErrorBound, Reading

#: Bytes of a record, and of its beginning up to the generation.
SIZE, _HEADER_SIZE = 80, 16
MAGIC = (0x414D5A4E, 0x43420200)
VERSION = 2
#: The attempts to read a record that changes meanwhile.
_TRIES = 1_000
_SYNCHRONISED, _FREE_RUNNING = 1, 2
#: How old a record may be before the clock counts as in holdover, because the daemon may have ended. ClockBound 3 trusts a
#: record for this long. It writes one after each answer of a server: every 16 s if all servers are public.
_GRACE_NS = 60_000_000_000
#: How far the time of a record may be ahead, because it comes from a clock with another resolution.
_BLUR_NS = 1_000_000
#: From this rate error on, in billionths, a record is damaged.
_MOST_DRIFT_PPB = 1_000_000_000


class ClockBoundError(_FileError):
    """The shared memory file of a ClockBound daemon cannot be used.

    Attributes:
        path: The path of the file.
        reason: ``"os"`` (a system call failed), ``"size"``, ``"foreign"`` (not a ClockBound file), ``"version"``,
            ``"unwritten"`` (the daemon has not written it yet), ``"unsettled"`` (the daemon is stuck in a write),
            ``"damaged"`` or ``"unsupported"`` (on Windows).
    """


class ClockBound:
    """The file of a daemon, for a clock that is on the OS clock or not. It is checked once at first."""

    __slots__ = ("_path",)

    def __init__(self, path: Any, is_on_os_clock: bool) -> None:
        if not is_on_os_clock:
            raise TypeError("clockbound needs a clock on the OS clock, or on a flock's time over it")
        self._path = file_path("clockbound", path)
        if not hasattr(os, "pread"):
            raise _clockbound(self._path, "unsupported")
        self._read()

    def bounded_reading(self) -> Reading:
        """The OS clock with the daemon's error bound. The bound is unknown if the record cannot be read or is void, or if the
        daemon does not know it."""
        try:
            record = self._read()
        except ClockBoundError:
            record = None
        # In this order, so that the time between the two readings makes the bound larger.
        wall_ns, now_ns = time.clock_gettime_ns(time.CLOCK_REALTIME), monotonic_ns()
        return wall_ns, None if record is None else bound_at(record, now_ns)

    def _read(self) -> bytes:
        try:
            # Without O_NONBLOCK, opening a pipe could block.
            descriptor = os.open(self._path, os.O_RDONLY | os.O_NONBLOCK)
            try:
                return self._settled(descriptor)
            finally:
                os.close(descriptor)
        except OSError as refused:
            if refused.errno is None or isinstance(refused, ClockBoundError | TimeoutError):
                raise  # explained already, or from a signal handler
            raise _clockbound(self._path, "os", refused.errno) from None

    def _settled(self, descriptor: int) -> bytes:
        for _ in range(_TRIES):
            before, record, after = (os.pread(descriptor, size, 0) for size in (_HEADER_SIZE, SIZE, _HEADER_SIZE))
            generation = self._generation(record)
            if generation and generation % 2 == 0 and before == after:
                *_, bound_ns, drift_ppb, _ = _fields(record)
                if bound_ns < 0 or drift_ppb >= _MOST_DRIFT_PPB:
                    raise _clockbound(self._path, "damaged")
                return record
            time.sleep(0)
        raise _clockbound(self._path, "unsettled" if generation else "unwritten")

    def _generation(self, record: bytes) -> int:
        """The generation of a record, whose format is checked."""
        if len(record) < SIZE:
            raise _clockbound(self._path, "size", len(record))
        *magic, size = memoryview(record).cast("I")[:3]
        version, generation = memoryview(record).cast("H")[6:8]
        if tuple(magic) != MAGIC:
            raise _clockbound(self._path, "foreign")
        if version != VERSION:
            raise _clockbound(self._path, "version", version)
        if size < SIZE:
            raise _clockbound(self._path, "size", size)
        return generation


def _fields(record: bytes) -> tuple[int, int, int, int, int]:
    """The times of the record and of its end, on CLOCK_MONOTONIC; the error bound, its growth in billionths, and the status."""
    as_of_s, as_of_ns, void_s, void_ns, bound_ns = memoryview(record).cast("q")[2:7]
    drift_ppb, status = memoryview(record).cast("I")[16], memoryview(record).cast("i")[17]
    return as_of_s * 1_000_000_000 + as_of_ns, void_s * 1_000_000_000 + void_ns, bound_ns, drift_ppb, status


def bound_at(record: bytes, now_ns: int) -> ErrorBound | None:
    """The error bound of a record at a time of CLOCK_MONOTONIC."""
    as_of_ns, void_ns, bound_ns, drift_ppb, status = _fields(record)
    known = status in (_SYNCHRONISED, _FREE_RUNNING)
    if not known or now_ns >= void_ns or now_ns < as_of_ns - _BLUR_NS:
        return None
    error_ns = grown(bound_ns, max(0, now_ns - as_of_ns), drift_ppb)
    return error_ns, status == _FREE_RUNNING or now_ns >= as_of_ns + _GRACE_NS, "clockbound"


def _clockbound(path: str | os.PathLike[str], why: str, number: int = 0) -> ClockBoundError:
    path = os.fspath(path)
    version = number % 256  # from version 3 on, the other byte has the least version that the layout fits
    remedy = ", which the daemon writes to shm0" if version > 2 else ""
    complaint = {
        "os": os.strerror(number) if number else "the operating system refuses",
        "size": f"it has {number} bytes instead of 80",
        "foreign": "it is not a file of ClockBound",
        "version": f"it has version {version} of ClockBound's shared memory protocol, and flocktime reads version 2{remedy}",
        "unwritten": "the daemon has not written it yet",
        "unsettled": "the daemon does not finish writing it",
        "damaged": "it contains impossible values",
        "unsupported": "ClockBound needs Linux. Omit clockbound=, or use a source with error_ns()",
    }[why]
    errno = number if why == "os" and number else None
    return ClockBoundError(f"cannot use the ClockBound file {path}: {complaint}", path=path, reason=why, errno=errno)


ClockBoundError.__module__ = "flocktime"
