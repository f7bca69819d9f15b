"""The error bound of the kernel's clock in services that may not ask for it, and with time services that state none."""

from __future__ import annotations

import platform
import sys
from pathlib import Path

import pytest

from flocktime import BACKEND
from tests.interpreters import environment, run_python
from tests.preloading import preloaded

#: The numbers of adjtimex and clock_adjtime.
CALLS = {"x86_64": (159, 305), "aarch64": (171, 266)}
KILL, REFUSE = 0x80000000, 0x00050001
FILTER = """
import ctypes, struct, sys
def install(action, *calls):
    step = lambda code, yes, no, value: struct.pack("HBBI", code, yes, no, value)
    steps = [step(0x20, 0, 0, 0), step(0x15, 1, 0, calls[0]), step(0x15, 0, 1, calls[1])]
    steps += [step(6, 0, 0, action), step(6, 0, 0, 0x7FFF0000)]
    program = ctypes.create_string_buffer(b"".join(steps))
    class Filter(ctypes.Structure):
        _fields_ = [("length", ctypes.c_ushort), ("steps", ctypes.c_void_p)]
    chosen, call = Filter(len(steps), ctypes.addressof(program)), ctypes.CDLL(None).prctl
    assert not call(38, 1, 0, 0, 0) and not call(22, 2, ctypes.byref(chosen))
"""
INTERVALS = """
from flocktime import Clock, TimeUnknown
for _ in range(2):
    print(Clock().interval().status)
try:
    Clock().wait_until(Clock().now())
except TimeUnknown as unknown:
    print(unknown)
"""
FLOCK = """
import logging, time
from flocktime import Flock
from flocktime.flock._problems import problems
logging.getLogger("flocktime").addHandler(logging.NullHandler())  # a slow run lasts until the problem is logged too
with Flock("127.0.0.1:0", round=0.05) as flock, Flock(anchor=False, round=0.05) as other:
    while min(flock.status().round, other.status().round) < 5:
        time.sleep(0.01)
    print(flock.state, *problems(flock.status()).values())
    print(*problems(other.status()).values())
"""


def run(program: str, **changes: str) -> str:
    """What a program prints. It fails if the program is killed."""
    done = run_python("-c", program, check=False, env=environment(**changes))
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


@pytest.fixture(params=[KILL, REFUSE], ids=["SystemCallFilter", "ProtectClock"])
def install(request: pytest.FixtureRequest) -> str:
    """A statement that installs a filter as systemd does."""
    if sys.platform != "linux" or platform.machine() not in CALLS:
        pytest.skip("the numbers of the calls are unknown")
    return f"install({request.param}, *{CALLS[platform.machine()]})\n"


@pytest.mark.parametrize("asked_before", [False, True])
def test_intervals_under_a_filter(install: str, asked_before: bool) -> None:
    """An interval is unknown, and the error of a commit wait says why. So it is if the filter comes later than the clock."""
    before = "from flocktime import Clock; Clock().interval()\n" if asked_before else ""
    first, second, message = run(FILTER + before + install + INTERVALS).splitlines()
    assert first == second == "unknown"
    assert "may not call adjtimex" in message
    assert "SystemCallFilter=" in message


@pytest.mark.skipif(BACKEND == "pure", reason="flocks need the compiled backend")
def test_a_flock_under_a_filter(install: str) -> None:
    """A member runs, and says that it is no anchor, unless it should be none."""
    said, other = run(FILTER + install + FLOCK).splitlines()
    assert said.startswith("alone this member is no anchor for UTC: this process may not call adjtimex")
    assert not other


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A library whose ``adjtimex`` gives the errors in the environment. The kernel counts as synchronised."""
    return preloaded(
        tmp_path_factory.mktemp("kernel"),
        """
        #include <stdlib.h>
        #include <string.h>
        #include <sys/timex.h>
        #include <time.h>
        int adjtimex(struct timex *answer) {
            memset(answer, 0, sizeof *answer);
            answer->time.tv_sec = time(NULL);
            answer->maxerror = atol(getenv("MAXERROR"));
            answer->esterror = atol(getenv("ESTERROR"));
            return TIME_OK;
        }
    """,
    )


@pytest.mark.parametrize(
    ("maxerror", "esterror", "status"),
    [
        (0, 0, "unknown"),  # phc2sys or systemd-timesyncd, just now
        *[(maxerror, 35, "unknown") for maxerror in (0, 500, 1000, 4000)],  # phc2sys after chrony was killed
        (64_000, 0, "unknown"),  # systemd-timesyncd, two minutes ago
        (500, 16_000_000, "unknown"),  # phc2sys after a start of the machine
        (12_345, 80, "synchronised"),  # chrony or ntpd
        (12_000, 80, "synchronised"),  # the same, by chance
    ],
)
def test_an_error_that_no_time_service_has_stated(library: Path, maxerror: int, esterror: int, status: str) -> None:
    """The interval is unknown, although the kernel's clock counts as synchronised."""
    program = "from flocktime import Clock; print(Clock().interval().status)"
    said = run(program, LD_PRELOAD=str(library), MAXERROR=str(maxerror), ESTERROR=str(esterror))
    assert said.strip() == status
