"""The OS clock with the error bound of the kernel, which ``adjtimex`` tells, and the timer slack of a thread.

A service may be forbidden to make that call: ``SystemCallFilter=@system-service`` of systemd ends the process, and
``ProtectClock=yes`` refuses. A process cannot ask what its filter forbids. So if it has a filter, another process makes
the call first, once.
"""

from __future__ import annotations

import ctypes
import sys

from flocktime._common.intervals import grown

TYPE_CHECKING = False  # importing typing costs more than all of this package
if TYPE_CHECKING:
    from flocktime._common.intervals import Reading

#: The kernel lets its error bound grow at this rate, once a second, in billionths.
KERNEL_DRIFT_PPB = 500_000
#: The kernel adds this much to its largest error each second, microseconds.
_STEP_US = 500
#: phc2sys sets the largest error to zero each second, so that it stays below this, unless a user chose a much lower rate.
_RESET_US = 8 * _STEP_US
_STA_UNSYNC = 0x40
_STA_NANO = 0x2000
_TIME_ERROR = 5
_PR_GET_SECCOMP, _PR_SET_TIMERSLACK, _PR_GET_TIMERSLACK = 21, 29, 30
#: Run by another interpreter under the same filter. The first call prevents a core dump.
_PROBE = """
import ctypes
library = ctypes.CDLL(None)
library.prctl(4, 0, 0, 0, 0)
library.adjtimex(ctypes.create_string_buffer(1024))
print("survived")
"""


class _Timex(ctypes.Structure):
    """The used part of Linux's ``struct timex``, and room for the rest."""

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
    """The OS clock with its error bound, which is unknown if the clock is not synchronised. ``None``: the kernel does not say.

    The bound is that of the daemon that disciplines the clock, plus the rest of the current slew, plus the growth until the
    kernel's next update.
    """
    global _refused
    if sys.platform != "linux" or _adjtimex is None:
        return None
    answer = _Timex()  # with modes of zero the call changes nothing
    state = _adjtimex(ctypes.byref(answer)) if _survives_asking() else -1
    _refused = state < 0
    if _refused:
        return None
    unit_ns = 1 if answer.status & _STA_NANO else 1000
    wall_ns = answer.tv_sec * 1_000_000_000 + answer.tv_usec * unit_ns
    is_synchronised = state < _TIME_ERROR and not answer.status & _STA_UNSYNC
    if not is_synchronised or answer.maxerror < 0 or not _is_stated(answer):
        return wall_ns, None
    # The last summand is the resolution of the reading.
    error_ns = answer.maxerror * 1000 + abs(answer.offset) * unit_ns + unit_ns
    return wall_ns, (grown(error_ns, 1_000_000_000, KERNEL_DRIFT_PPB), False, "system")


def is_refused() -> bool:
    """Whether the latest ``kernel_clock()`` was refused or forbidden, so that the error bound is unknown for this reason."""
    return _refused


def set_timer_slack(ns: int) -> int:
    """As ``Clock._set_timer_slack``. On other systems it does nothing.

    Linux may otherwise wake a thread up to 50 us late, together with others, to save power.
    """
    if _prctl is None:
        return 0
    before = int(_prctl(_PR_GET_TIMERSLACK, 0, 0, 0, 0))
    _prctl(_PR_SET_TIMERSLACK, ns, 0, 0, 0)
    return before


def _is_stated(answer: _Timex) -> bool:
    """Whether a time service has stated the largest error.

    phc2sys and systemd-timesyncd set it to zero, whatever it is, to keep the kernel content. From there it grows in steps.
    chrony and ntpd may state a multiple of a step by chance, together with an estimated error. timesyncd sets that to
    zero too, but phc2sys leaves the estimate of a service that ran before it.
    """
    by_chance = answer.maxerror > _RESET_US and 1 <= answer.esterror <= answer.maxerror
    return bool(answer.maxerror % _STEP_US or by_chance)


def _survives_asking() -> bool:
    """Whether a call of ``adjtimex`` does not end this process."""
    global _is_allowed
    if _is_allowed is None:
        if _prctl is not None and _prctl(_PR_GET_SECCOMP, 0, 0, 0, 0) == 0:
            return True  # until the process gets a filter
        _is_allowed = _other_survives()
    return _is_allowed


def _other_survives() -> bool:
    import subprocess  # takes long, and most processes have no filter

    if getattr(sys, "frozen", False):  # `sys.executable` is the application, which would start a second time.
        return False
    command = [sys.executable, "-I", "-S", "-c", _PROBE]
    try:
        # Not the exit code: a handler of the application may have taken it.
        said = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=False
        )
    except OSError:
        return False
    return said.stdout.strip() == b"survived"


#: Whether the filter of this process allows the call; ``None``: there was no filter yet.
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
