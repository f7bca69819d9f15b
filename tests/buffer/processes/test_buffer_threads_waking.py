"""A thread or task that waits at a buffer always wakes, even if only one call can wake it.

On free-threaded Python on ARM, these tests can also reveal a missing memory fence.
"""

import asyncio
import sys
import time
from contextlib import suppress

import pytest

from flocktime import EventBuffer
from flocktime.events import BufferClosed
from tests.buffers import Running, changed
from tests.waiting import until

pytestmark = pytest.mark.processes


def repeat(call, *arguments):
    with suppress(BufferClosed):
        while True:
            call(*arguments)


async def repeat_async(call, *arguments):
    with suppress(BufferClosed):
        while True:
            await call(*arguments)


WAITERS = {
    "pop": lambda buffer: repeat(buffer.pop),
    "push": lambda buffer: repeat(buffer.push, "event"),
    "pop_async": lambda buffer: asyncio.run(repeat_async(buffer.pop_async)),
    "push_async": lambda buffer: asyncio.run(repeat_async(buffer.push_async, "event")),
}


def wait_for_length(buffer, length):
    """Spin at first, so that the caller continues while the waiter is still on its way to sleep."""
    for _ in range(300):
        if len(buffer) == length:
            return
    until(lambda: len(buffer) == length, lambda: "the waiter was not woken", pause_s=1e-5)


@pytest.mark.parametrize("call", WAITERS)
def test_no_wake_up_is_lost(call, campaign):
    """The waking call follows a varying delay, so that it meets each step of the waiter's way to sleep."""
    buffer = EventBuffer(1, overflow="block")
    is_consumer = call.startswith("pop")
    longest_delay = 400 if call.endswith("async") else 40
    end = time.monotonic() + (30 if campaign else 0.5)  # A busy machine only runs fewer rounds.
    rounds = 0
    with changed(sys.getswitchinterval, sys.setswitchinterval, 1e-5), buffer:
        waiter = Running(lambda: WAITERS[call](buffer))
        while rounds < 40 or time.monotonic() < end:
            wait_for_length(buffer, 0 if is_consumer else 1)
            for _ in range(rounds % longest_delay):
                pass
            if is_consumer:
                buffer.push("event")
            elif rounds % 3 == 0:
                buffer.pop()
            else:
                buffer.drain()
            rounds += 1
    waiter.result()
    assert buffer.stats().drained == rounds
