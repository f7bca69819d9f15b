"""The cached reading of a time source, with and without the CPU's counter. A preloaded library moves one process's clocks."""

# pytest: slow

import pytest

from flocktime import BACKEND
from tests.interpreters import environment, run_python
from tests.preloading import preloaded
from tests.without_counter import without_counter

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="host pages need the compiled backend")

MACHINE = """
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <time.h>
    static volatile long wall_s, boot_s, is_coarse;
    void suspend(void) { wall_s += 30; boot_s += 30; }
    void step(void) { wall_s += 30; }
    void coarsen(void) { is_coarse = 1; }
    int clock_gettime(clockid_t clock, struct timespec *now) {
        static int (*real)(clockid_t, struct timespec *);
        if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
        int failed = real(clock, now);
        if (clock == CLOCK_REALTIME) now->tv_sec += wall_s;
        if (clock == CLOCK_BOOTTIME) now->tv_sec += boot_s;
        if (clock == CLOCK_MONOTONIC_RAW && is_coarse) now->tv_nsec -= now->tv_nsec % 4000000;
        return failed;
    }
"""
PRELUDE = """
import ctypes, sys, time
from flocktime import Clock, Flock
from flocktime.testing import ManualSource, SkewedSource

machine = ctypes.PyDLL(None)
page = sys.argv[1]

def fill_cache(clock):
    end = time.monotonic() + 0.015  # The first calibration takes 10 ms.
    while time.monotonic() < end:
        clock.now()
"""


@pytest.fixture(scope="module", params=["this machine", "no counter"])
def variables(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("machine")
    found = environment(LD_PRELOAD=str(preloaded(folder, MACHINE)))
    if request.param == "no counter":
        found["PYTHONPATH"] = f"{without_counter(folder)}:{found['PYTHONPATH']}"
    return found


@pytest.fixture
def run(variables, tmp_path):
    return lambda program: run_python("-P", "-c", PRELUDE + program, str(tmp_path / "page"), env=variables)


@pytest.mark.parametrize(
    ("clock", "jump"),
    [
        ("Clock()", "step"),
        ("Clock(source=SkewedSource())", "step"),
        ("Clock.open(page)", "suspend"),
        ("Clock.open(page, source=SkewedSource())", "suspend"),
    ],
)
@pytest.mark.parametrize("call", ["update(peer.now())", "update_many([peer.now()])"])
def test_a_correct_timestamp_is_accepted_right_after_a_jump(run, clock, jump, call):
    """The jump also ends the lease of a host page, so that call reads the time again."""
    run(f"""
clock, peer = {clock}, Clock(source=time.time_ns)
for _ in range(10):
    fill_cache(clock)
    machine.{jump}()
    clock.{call}
""")


@pytest.mark.parametrize("clock", ["Clock.open(page, source=source)", "Flock('127.0.0.1:0', source=source).clock"])
def test_simulated_time_is_exact(run, clock):
    """A cache would add real time, and would miss ``advance``."""
    run(f"""
START_US = 1_767_225_600_000_000
true = ManualSource(start_us=START_US)
source = SkewedSource(0.25, source=true)
clock = {clock}
fill_cache(clock)
for second in range(1, 50):
    true.advance(us=1_000_000)
    assert clock.now().physical_us == START_US + 250_000 + second * 1_000_000, second
""")


@pytest.mark.parametrize("variables", ["no counter"], indirect=True)
def test_a_coarse_raw_clock_does_not_make_timestamps_lag(run):
    """That clock has steps of 4 ms. A pause between the two readings can only make the timestamp later.

    A kernel that uses the CPU's counter derives its raw clock from that counter, so its raw clock is never coarse.
    """
    run("""
machine.coarsen()
clock = Clock.open(page)
fill_cache(clock)
assert max(time.time_ns() // 1000 - clock.now().physical_us for _ in range(100_000)) <= 100
""")
