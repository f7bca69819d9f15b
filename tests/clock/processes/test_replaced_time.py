"""Host pages under a tool such as libfaketime, which shows a process another time than that of its files."""

from __future__ import annotations

from pathlib import Path

import pytest

from flocktime import BACKEND, Clock
from tests.interpreters import environment, run_python
from tests.preloading import preloaded

#: The wall clock of the C library, an hour and a half ago.
EARLIER = """
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <time.h>
    int clock_gettime(clockid_t clock, struct timespec *now) {
        int (*real)(clockid_t, struct timespec *) = dlsym(RTLD_NEXT, "clock_gettime");
        int failed = real(clock, now);
        if (clock == CLOCK_REALTIME) now->tv_sec -= 5400;
        return failed;
    }
"""
PAIR = """
from flocktime import Flock
from flocktime.flock import new_key
key = new_key()
with Flock("127.0.0.1:0", key=key, round=0.1) as one, Flock("127.0.0.1:0", [one.address], key=key, round=0.1) as other:
    one.set_peers([other.address])
    other.ready(60)
"""
PROGRAM = """
import sys
from flocktime import Clock
page = Clock.open(sys.argv[1])
first, second = page.now(), Clock().now()
print(page.page.found, abs(second - first).total_seconds() < 60)
"""


@pytest.mark.skipif(BACKEND == "pure", reason="host pages need the compiled backend")
def test_a_new_page_follows_the_replaced_time(tmp_path: Path) -> None:
    """A new host page begins at the time that the process sees, and so does the next process. A later one without the tool
    continues above their timestamps."""
    path = tmp_path / "host.page"
    for found in ("created", "attached"):
        said = run_python(
            "-c", PROGRAM, str(path), check=False, env=environment(LD_PRELOAD=str(preloaded(tmp_path, EARLIER)))
        )
        assert (said.stdout.split(), said.stderr) == ([found, "True"], "")
    page = Clock.open(path)
    last = page.last
    assert last is not None
    assert page.now() > last


@pytest.mark.skipif(BACKEND == "pure", reason="host pages need the compiled backend")
def test_a_step_of_the_replaced_time_is_followed_at_once(tmp_path: Path) -> None:
    """A test that moves the time forward by half an hour does not have to wait for the host page."""
    path = tmp_path / "host.page"
    Clock.open(path).now()
    said = run_python(
        "-c",
        PROGRAM,
        str(path),
        check=False,
        env=environment(LD_PRELOAD=str(preloaded(tmp_path, EARLIER.replace("-= 5400", "+= 1800")))),
    )
    assert (said.stdout.split(), said.stderr) == (["attached", "True"], "")


@pytest.mark.skipif(BACKEND == "pure", reason="flocks need the compiled backend")
def test_a_flock_forms_under_a_slightly_shifted_time(tmp_path: Path) -> None:
    """The kernel's times of arrival are not shifted, which must not make the datagrams look old."""
    shift = "{ now->tv_nsec += 50000000; now->tv_sec += now->tv_nsec / 1000000000; now->tv_nsec %= 1000000000; }"
    run_python(
        "-c", PAIR, env=environment(LD_PRELOAD=str(preloaded(tmp_path, EARLIER.replace("now->tv_sec -= 5400;", shift))))
    )
