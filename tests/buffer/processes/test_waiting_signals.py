"""Signals and greenlets meet threads that wait in compiled code, or on the short path of a merge."""

import sys

import pytest

from tests.interpreters import run_python

pytestmark = [pytest.mark.processes, pytest.mark.skipif(sys.platform == "win32", reason="needs the signals of Unix")]

#: The main thread waits first, so it is woken first. Its signal handler then waits for the workers.
HANDLER_WAITS = """
import _thread, signal, sys
from contextlib import suppress
from flocktime.events import BufferClosed
from tests.buffers import Running, Watched

def work():
    with suppress(BufferClosed):
        buffer.pop()

def shut_down():
    buffer.wait_for_waiters()
    workers.extend(Running(work) for _ in range(3))
    buffer.wait_for_waiters(3)
    {change}
    _thread.interrupt_main(signal.SIGTERM)  # Unlike raise_signal, it keeps the GIL.

sys.setswitchinterval(1)  # The woken thread runs only after the signal has arrived.
signal.signal(signal.SIGTERM, lambda *_: [worker.result() for worker in workers])
for _ in range(5):
    buffer, workers = Watched(8), []
    stopper = Running(shut_down)
    work()
    stopper.result()
"""

SIGNAL_BEFORE_THE_CALL = """
import _thread, signal
from flocktime import EventBuffer

class Slow:
    __neg__ = staticmethod(_thread.interrupt_main)  # Like an operator of NumPy, it returns without running a handler.

class Compiled(EventBuffer):
    _begin_wait = staticmethod(type(None))  # Like a method that Nuitka has compiled, it runs no handler.

signal.signal(signal.SIGINT, signal.default_int_handler)
buffer, slow = {kind}(1, overflow="block"), Slow()
buffer.push("fills it")
try:
    buffer.push(-slow)
except KeyboardInterrupt:
    assert len(buffer) == 1
"""

GREENLETS_SHARE_A_MERGE = """
from gevent import monkey
monkey.patch_all(thread=False)
from unittest.mock import patch
import gevent
from flocktime import EventBuffer
from flocktime.order import in_order

buffer = EventBuffer(8)
merged = in_order(buffer)
feeds = merged._reading.feeds
with patch.object(feeds, "release", wraps=feeds.release) as release:
    consumers = [gevent.spawn(list, merged) for _ in range(2)]
    for _ in range(200):
        gevent.sleep(0)
    assert release.call_count < 20
buffer.push("event")
buffer.close()
assert [each.event for consumer in consumers for each in consumer.get()] == ["event"]
"""


@pytest.mark.parametrize("change", ["buffer.close()", "buffer.push_many(range(4))"])
def test_a_signal_handler_does_not_delay_other_waiters(change):
    """The woken thread wakes the next thread before it runs the handler."""
    run_python("-c", HANDLER_WAITS.format(change=change))


@pytest.mark.parametrize("kind", ["EventBuffer", "Compiled"])
def test_a_pending_signal_ends_a_wait(kind):
    """Ctrl-C arrives while the argument is computed, so it cannot interrupt the sleep itself."""
    run_python("-c", SIGNAL_BEFORE_THE_CALL.format(kind=kind))


def test_greenlets_that_share_a_merge_sleep():
    """They have the same thread id, and must not keep ending each other's short path."""
    pytest.importorskip("gevent")
    run_python("-c", GREENLETS_SHARE_A_MERGE)
