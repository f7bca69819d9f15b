"""A process that ends while daemon threads are busy in calls of a clock ends with status 0 and without output."""

from __future__ import annotations

import pytest

from tests.interpreters import run_python

pytestmark = pytest.mark.processes

#: The moment at which the interpreter stops a thread differs from run to run.
RUNS = 6

PROGRAM = """
import threading, time
from datetime import timedelta
from flocktime import Clock, DriftError

class Source:
    def __call__(self):
        return time.time_ns()

    def __del__(self):
        sum(range(100))

clock, followed = Clock(), Clock(source=Source())
past = clock.now()
future = past + timedelta(days=1)
busy = threading.Semaphore(0)

def refuse():
    try:
        clock.update(future)
    except DriftError:
        pass

def repeat():
    call()
    busy.release()
    while True:
        call()

def run():
    for _ in range(2):
        threading.Thread(target=repeat, daemon=True).start()
    busy.acquire(), busy.acquire()
"""

CALLS = {
    "statistics": "clock.stats",
    "errors": "refuse",
    "a source in Python": "followed.now",
    "destructors": "lambda: Clock(source=Source())",
    "a generator": "lambda: clock.update_many(past for _ in range(100))",
    "intervals": "clock.interval",
}


@pytest.mark.parametrize("what", CALLS)
def test_daemon_threads_do_not_disturb_the_exit(what: str) -> None:
    """Up to 3.13 the interpreter ends daemon threads by unwinding their stacks, which must not reach compiled code."""
    for _ in range(RUNS):
        finished = run_python("-c", f"{PROGRAM}\ncall = {CALLS[what]}\nrun()", check=False)
        assert (finished.returncode, finished.stdout, finished.stderr) == (0, "", "")
