"""Clocks account for a suspend before their member's thread has run. A preloaded library moves one process's clocks."""

# pytest: slow

import pytest

from flocktime import BACKEND
from tests.interpreters import environment, run_python
from tests.preloading import preloaded

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="host pages need the compiled backend")

MACHINE = """
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <time.h>
    static volatile long wall_s, boot_s;
    void move(long wall_by_s, long boot_by_s) { wall_s += wall_by_s; boot_s += boot_by_s; }
    int clock_gettime(clockid_t clock, struct timespec *now) {
        static int (*real)(clockid_t, struct timespec *);
        if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
        int failed = real(clock, now);
        if (clock == CLOCK_REALTIME) now->tv_sec += wall_s;
        if (clock == CLOCK_BOOTTIME) now->tv_sec += boot_s;
        return failed;
    }
"""
PROGRAM = """
import ctypes, sys, time
from flocktime import Clock, Flock
from tests.flock.flocks import introduce, together

page, reader = sys.argv[1:]
machine = ctypes.PyDLL(None)
members = [Flock("127.0.0.1:0", round=0.02, anchor=False, **options) for options in ({}, {"page": page}, {})]
introduce(members)
together(members)
if reader == "page without its member":
    members.pop(1).close()
clock = members[0].clock if reader == "member" else Clock.open(page)

def lag_s():
    time.sleep(0.002)  # A cached reading lasts for a millisecond.
    return round(time.time() - clock.now().physical_us / 1e6, -2)

caller = Flock(name="caller")
for _ in range(5):
    for _ in range(3):  # These requests complete the handshake.
        members[0].receive(request := caller.header("member"))
        caller.receive(members[0].reply(request))
    members[0].receive(request := caller.header("member"))
    machine.move(1000, 1000)
    clock.update(Clock(source=time.time_ns).now())
    assert lag_s() == 0
    rounds = members[0].status().round
    while members[0].status().round <= rounds + 1:
        time.sleep(0.005)  # A wait for a lock may use the wall clock, which the kernel has not really moved.
    assert lag_s() == 0
    members[0].reply(request)

machine.move(4000, 1000)
assert lag_s() == 3000, "only the reported sleep counts"
"""


@pytest.mark.parametrize("reader", ["member", "page", "page without its member"])
def test_a_clock_is_right_at_once_after_a_suspend(reader, tmp_path):
    """It accepts a right timestamp, and counts each sleep once. The member can still answer a request from before the sleep."""
    variables = environment(LD_PRELOAD=str(preloaded(tmp_path, MACHINE)))
    run_python("-c", PROGRAM, str(tmp_path / "page"), reader, env=variables)
