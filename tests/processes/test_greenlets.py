"""gevent runs all greenlets of a process in one thread, so a wait in Rust would stop them all."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.buffers import TIMEOUT_S
from tests.support import environment, needs_compiled_backend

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
    run = subprocess.run([sys.executable, "-c", program], env=environment(), capture_output=True, timeout=TIMEOUT_S)
    assert (run.returncode, run.stderr.decode()) == (0, "")
