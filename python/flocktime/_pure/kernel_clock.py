"""Read the OS clock and the kernel's error bound with ``adjtimex``, and set a thread's timer slack.

A seccomp filter may forbid ``adjtimex``. With systemd, ``SystemCallFilter=@system-service`` kills the calling process, and
``ProtectClock=yes`` makes the call fail. A process cannot query what its filter forbids. If this process has a filter, the call
is therefore tried once in a subprocess first.
"""

from __future__ import annotations

import ctypes
import sys
from typing import TYPE_CHECKING

from flocktime._common.intervals import grown

if TYPE_CHECKING:
    from flocktime._common.intervals import Reading

#: The growth rate of the kernel's error bound, in parts per billion. The kernel applies it once a second.
KERNEL_DRIFT_PPB = 500_000
#: The number of microseconds that the kernel adds to ``maxerror`` each second.
_STEP_US = 500
#: The largest ``maxerror`` to expect on a host that runs the PTP daemon phc2sys. By default, phc2sys resets ``maxerror`` to zero
#: each second. This value allows for eight seconds between resets.
_RESET_US = 8 * _STEP_US
_STA_UNSYNC = 0x40
_STA_NANO = 0x2000
_TIME_ERROR = 5
_PR_GET_SECCOMP, _PR_SET_TIMERSLACK, _PR_GET_TIMERSLACK = 21, 29, 30
#: A script that tests whether a process survives ``adjtimex``. It runs in a subprocess, under the same seccomp filter. The call
#: to ``prctl`` prevents a core dump.
_PROBE = """
import ctypes
library = ctypes.CDLL(None)
library.prctl(4, 0, 0, 0, 0)
library.adjtimex(ctypes.create_string_buffer(1024))
print("survived")
"""


class _Timex(ctypes.Structure):
    """Linux's ``struct timex``. The trailing fields, which this module does not use, are declared as padding."""

    _fields_ = (
        ("modes", ctypes.c_uint),
        ("offset", ctypes.c_long),
        ("freq", ctypes.c_long),
        ("maxerror", ctypes.c_long),
        ("esterror", ctypes.c_long),
        ("status", ctypes.c_int),
        ("constant", ctypes.c_long),
        ("precision", ctypes.c_long),
        ("tolerance", ctypes.c_long),
        ("tv_sec", ctypes.c_long),
        ("tv_usec", ctypes.c_long),
        ("rest", ctypes.c_long * 40),
    )


def kernel_clock() -> Reading | None:
    """Return the OS clock's time and error bound, or ``None`` if the kernel cannot be queried.

    The bound is unknown unless the clock is synchronised and ``_is_stated`` accepts its error. The bound is the sum of the
    kernel's ``maxerror``, the offset that remains to be slewed, the resolution, and the error's growth in one second.
    """
    global _refused
    if sys.platform != "linux" or _adjtimex is None:
        return None
    answer = _Timex()  # the ``modes`` field is 0, so ``adjtimex`` only reads the clock
    state = _adjtimex(ctypes.byref(answer)) if _survives_asking() else -1
    _refused = state < 0
    if _refused:
        return None
    unit_ns = 1 if answer.status & _STA_NANO else 1000
    wall_ns = answer.tv_sec * 1_000_000_000 + answer.tv_usec * unit_ns
    is_synchronised = state < _TIME_ERROR and not answer.status & _STA_UNSYNC
    if not is_synchronised or answer.maxerror < 0 or not _is_stated(answer):
        return wall_ns, None
    # Add one ``unit_ns`` to allow for the resolution of the reading.
    error_ns = answer.maxerror * 1000 + abs(answer.offset) * unit_ns + unit_ns
    return wall_ns, (grown(error_ns, 1_000_000_000, KERNEL_DRIFT_PPB), False, "system")


def is_refused() -> bool:
    """Return whether the latest ``kernel_clock()`` found no error bound because ``adjtimex`` failed or was forbidden."""
    return _refused


def set_timer_slack(ns: int) -> int:
    """Implement ``Clock._set_timer_slack``. This has an effect only on Linux.

    By default, Linux may wake a thread up to 50 us late, so that it can combine wake-ups to save power.
    """
    if _prctl is None:
        return 0
    before = int(_prctl(_PR_GET_TIMERSLACK, 0, 0, 0, 0))
    _prctl(_PR_SET_TIMERSLACK, ns, 0, 0, 0)
    return before


def _is_stated(answer: _Timex) -> bool:
    """Return whether ``maxerror`` seems to be a real error bound that a time daemon has reported.

    phc2sys and systemd-timesyncd set ``maxerror`` to zero regardless of the true error. The kernel then increases it in steps of
    ``_STEP_US``, so a multiple of that step is suspect. However, chrony and ntpd may report a multiple by chance. A multiple is
    therefore accepted if both of these conditions hold:

    - ``esterror`` is between 1 and ``maxerror``. chrony and ntpd report this field, whereas timesyncd sets it to zero.
    - ``maxerror`` exceeds ``_RESET_US``. This test is needed because phc2sys leaves an earlier daemon's ``esterror`` in place.
    """
    by_chance = answer.maxerror > _RESET_US and 1 <= answer.esterror <= answer.maxerror
    return bool(answer.maxerror % _STEP_US or by_chance)


def _survives_asking() -> bool:
    """Return whether it is safe to call ``adjtimex``, or ``False`` if that cannot be tested.

    The call is unsafe if a seccomp filter would kill this process for making it.
    """
    global _is_allowed
    if _is_allowed is None:
        if _prctl is not None and _prctl(_PR_GET_SECCOMP, 0, 0, 0, 0) == 0:
            return True  # there is no seccomp filter; do not cache this result, because a filter may be installed later
        _is_allowed = _other_survives()
    return _is_allowed


def _other_survives() -> bool:
    import subprocess  # imported late, because it is slow to import and most processes have no seccomp filter

    # In a frozen application, ``sys.executable`` is not a Python interpreter. Running it would start the application again.
    if getattr(sys, "frozen", False):
        return False
    command = [sys.executable, "-I", "-S", "-c", _PROBE]
    try:
        # Check the output instead of the exit code, because the application's signal handler may have reaped the child.
        said = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=False
        )
    except OSError:
        return False
    return said.stdout.strip() == b"survived"


#: Whether ``adjtimex`` is known to be safe under this process's seccomp filter. ``None`` until a filter has been detected.
_is_allowed: bool | None = None
_refused = False
try:
    _adjtimex = ctypes.CDLL(None).adjtimex if sys.platform == "linux" else None
    _prctl = ctypes.CDLL(None).prctl if sys.platform == "linux" else None
except (OSError, AttributeError):  # the C library has no such function
    _adjtimex = _prctl = None
else:
    if _prctl is not None:
        _prctl.argtypes = [ctypes.c_int, *[ctypes.c_ulong] * 4]
