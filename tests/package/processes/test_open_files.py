"""At the limit of open files no module can be imported, and errors are still those that the documentation names."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

import flocktime
from tests.interpreters import run_python

pytestmark = [pytest.mark.processes, pytest.mark.skipif(sys.platform == "win32", reason="it has no such limit")]

#: Prints the exception that each call has raised. The names are those of the expected ones.
PROGRAM = """
import asyncio, json, os, resource, sys
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.testing import ManualSource

NOW_US = 1_800_000_000_000_000
source = ManualSource(start_us=NOW_US)
clock, fixed, broken = Clock(source=source, node=1), Clock(node=2), Clock(source=lambda: "noon")
known = ManualSource(start_us=NOW_US)
known.set_error_bound(1)
bounded = Clock(source=known)
buffers = [EventBuffer(1, clock=Clock(source=source)) for _ in range(4)]
late = EventBuffer(5, clock=clock, max_delay=0)
late.push(0)
iteration = iter(late)
next(iteration)
late.watermark
loop = asyncio.new_event_loop()
ahead = Timestamp(NOW_US + 60_000_000, node=3)
{setup}
found = {{}}

def fail(expected, call):
    try:
        found[expected] = repr(call())
    except Exception as error:
        found[expected] = type(error).__name__

limits = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
fail("DriftError", lambda: clock.update(ahead))
fail("EpochError", lambda: clock.update(Timestamp(NOW_US, epoch=9)))
fail("NodeCollision", lambda: clock.update(Timestamp(NOW_US + 1, node=1)))
fail("InvalidTimestamp", lambda: Timestamp.from_str("noon"))
fail("SourceError", broken.now)
fail("TimeUnknown", lambda: clock.wait_until(ahead))
fail("TypeError", lambda: Clock(node="one"))
fail("ValueError", lambda: Clock(max_drift=-1))
buffers[0].push(1)
fail("BufferFull", lambda: buffers[0].push(2))
fail("BufferFull of many", lambda: buffers[1].push_many([1, 2]))
fail("BufferEmpty", lambda: buffers[2].pop(timeout=0))
buffers[2].close()
fail("BufferClosed", buffers[2].pop)
buffers[3].push(1)
buffers[3].pop()
fail("MixedTimestamps", lambda: buffers[3].push(1, ahead))
reset = buffers[1]
reset.drain()
source.step_back(10)
reset.clock.reset("a test")
fail("ClockWentBack", lambda: reset.push(1))
fail("LateEvent", lambda: late.push(1, Timestamp(1)))
{failures}
if os.fork() == 0:
    fail("ForkedClock", fixed.now)
    fail("ForkedBuffer", lambda: next(iteration))
    print(json.dumps(found), flush=True)
    os._exit(0)
os.wait()
"""
#: For the compiled backend. The other one has no flocks and pages, and imports ctypes for its first wait.
SETUP = """
from flocktime import Flock
page = Clock.open("host.page", source=source, on_expiry="error")
page.now()
waiting, stopped = Flock(until_ready="raise"), Flock()
stopped.close()
"""
FAILURES = """
fail("WaitTimeout", lambda: bounded.wait_until(ahead, timeout=0))
fail("WaitTimeout of a task", lambda: loop.run_until_complete(bounded.wait_until_async(ahead, timeout=0)))
fail("ClockBoundError", lambda: Clock(clockbound="missing"))
fail("NotReady", waiting.clock.now)
fail("HeaderError", lambda: waiting.accept_header("noon"))
fail("InvalidKey", lambda: waiting.rotate("noon"))
fail("FlockError", lambda: stopped.header("billing"))
fail("PageError", lambda: Clock.open("other.page"))
for _ in range(1000):  # the thread that renews the lease may come between the next two lines
    source.advance(10_000_000)
    fail("LeaseExpired", page.now)
    if not found["LeaseExpired"].startswith("Timestamp"):
        break
"""


def test_errors_at_the_limit_of_open_files(tmp_path: Path) -> None:
    """Clocks, event buffers and flocks that exist raise their own errors, not those of an import."""
    compiled = flocktime.BACKEND == "compiled"
    program = PROGRAM.format(setup=SETUP if compiled else "", failures=FAILURES if compiled else "")
    done = run_python("-P", "-c", program, cwd=tmp_path)
    raised = json.loads(done.stdout)
    assert raised == {name: name.partition(" ")[0] for name in raised}
