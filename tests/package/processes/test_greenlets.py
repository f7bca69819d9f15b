"""gevent runs all greenlets of a process in one thread, so a wait in Rust would stop them all."""

from __future__ import annotations

import pytest

from tests.backends import needs_compiled_backend
from tests.interpreters import run_python

pytestmark = [pytest.mark.processes, needs_compiled_backend]

PROGRAM = '''
from gevent import monkey

monkey.patch_all()

import socket, threading, time
from datetime import timedelta

import gevent

from flocktime import Clock, Flock, NotReady, WaitTimeout
from flocktime.testing import SkewedSource

def take_turns_during(endless_wait):
    """Take at least 50 turns, the last six within 0.1 s. On a busy machine that needs longer, so the wait has no end."""
    waiter, turns = gevent.spawn(endless_wait), []
    while len(turns) < 50 or turns[-1] - turns[-6] > 0.1:
        gevent.sleep(0.001)
        turns.append(time.monotonic())
    assert not waiter.dead
    waiter.kill()

source = SkewedSource()
source.set_error_bound(0)
clock = Clock(source=source)
far = clock.now() + timedelta(hours=1)
'''
WAITS = {
    "a commit wait": """
take_turns_during(lambda: clock.wait_until(far))
ahead = clock.now() + timedelta(seconds=0.02)
assert clock.wait_until(ahead).earliest > ahead""",
    "a commit wait with a timeout": """
take_turns_during(lambda: clock.wait_until(far, timeout=1000))
try:
    clock.wait_until(far, timeout=0.02)
except WaitTimeout:
    pass
else:
    raise AssertionError""",
    "a flock that is not ready": """
silent = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
silent.bind(("127.0.0.1", 0))
with silent, Flock("127.0.0.1:0", peers=["{}:{}".format(*silent.getsockname())], name="kitchen") as flock:
    take_turns_during(lambda: flock.ready(1000))
    try:
        flock.ready(0.02)
    except NotReady:
        pass
    else:
        raise AssertionError""",
    "a callback for the state of a flock": """
states, ended = [], threading.Event()
with Flock("127.0.0.1:0", name="kitchen") as flock:
    flock.on_state(lambda change: (states.append(change.state), change.state == "stopped" and ended.set()))
    take_turns_during(ended.wait)
ended.wait()
assert states == ["alone", "stopped"], states""",
}


@pytest.mark.parametrize("wait", WAITS)
def test_other_greenlets_run_during_a_wait(wait: str) -> None:
    """They have many turns during each wait, which has the same result as without gevent."""
    pytest.importorskip("gevent", reason="gevent is not installed")
    program = PROGRAM + WAITS[wait]
    run = run_python("-c", program, check=False, text=False)
    assert (run.returncode, run.stderr.decode()) == (0, "")


IMPORTED_FIRST = """
import logging, os, threading
from flocktime import Clock, EventBuffer
from flocktime.integrations.logging import EventBufferHandler, TimestampHandler
from flocktime.order import Progress, VersionVector, in_order

class Slow(logging.Handler):
    def emit(self, record):
        gevent.sleep(0)
        written.append(record.getMessage())

written, clock, buffer, progress = [], Clock(), EventBuffer(1), Progress()
logger = logging.Logger("shop")
logger.addHandler(EventBufferHandler(EventBuffer(2, overflow="block"), [Slow()]))
if os.fork():  # as gunicorn does with --preload
    os._exit(os.waitstatus_to_exitcode(os.wait()[1]))

from gevent import monkey
monkey.patch_all()
import gevent
"""
LATE_WAITS = {
    "log records": """
gevent.joinall([gevent.spawn(logger.warning, "%d", number) for number in range(9)], raise_error=True)
logger.handlers[0].flush()
assert sorted(written) == list("012345678"), written""",
    "an event buffer": """
gevent.spawn_later(0.01, buffer.push, "event")
assert buffer.pop()[1] == "event"
""",
    "in_order": """
def feed():
    for number in range(9):
        gevent.sleep(0.001)
        yield clock.now(), number
assert [each.event for each in in_order(feed(), max_items=2)] == list(range(9))""",
    "Progress": """
gevent.spawn_later(0.01, progress.advance, "orders", 1)
progress.wait_until(VersionVector({"orders": 1}), None)""",
}


@pytest.mark.parametrize("wait", LATE_WAITS)
def test_gevent_may_patch_after_the_import(wait: str) -> None:
    """A wait lets the greenlet run that ends it."""
    pytest.importorskip("gevent", reason="gevent is not installed")
    run = run_python("-W", "ignore", "-c", IMPORTED_FIRST + LATE_WAITS[wait], check=False, text=False)
    assert (run.returncode, run.stderr.decode()) == (0, "")
