"""Calls of a buffer that end with an exception of a signal handler. Other threads still get all events."""

from __future__ import annotations

import os
import random
import signal
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from time import monotonic
from types import FrameType
from typing import Any

import pytest

from flocktime import BACKEND, EventBuffer
from tests.buffers import TIMEOUT_S, Running, adds_up
from tests.children import forked

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]

ROUNDS = 300
#: Python 3.15 has mended this.
needs_with = pytest.mark.skipif(
    BACKEND == "pure" and sys.version_info[:2] == (3, 14),
    reason="in Python 3.14, an exception of a signal handler may leave a lock locked",
)


class Raised(Exception):
    """Raised by the signal handler."""


def interrupted(call: Callable[[], Any], rng: random.Random) -> Any:
    """The result of a call, or ``None`` if the signal handler has interrupted it."""
    armed = [True]

    def handler(*_: object) -> None:
        if armed:
            armed.clear()
            raise Raised

    signal.signal(signal.SIGALRM, handler)
    try:
        try:
            signal.setitimer(signal.ITIMER_REAL, rng.uniform(1e-6, 1e-4))
            return call()
        finally:
            armed.clear()
            signal.setitimer(signal.ITIMER_REAL, 0)
    except Raised:
        return None


@needs_with
def test_an_interrupted_push_wakes_the_consumer(tmp_path: Path, seed: int) -> None:
    """If an interrupted ``push`` has added its event, the waiting thread gets it without another push."""

    def child() -> bool:
        rng, buffer, taken = random.Random(seed), EventBuffer(10), threading.Semaphore(0)

        def consume() -> None:
            for _ in buffer:
                taken.release()

        consumer = Running(consume)
        for number in range(ROUNDS):
            before = buffer.stats()
            interrupted(lambda number=number: buffer.push(number), rng)
            after = buffer.stats()
            inside = after.pushed - after.rejected - before.pushed + before.rejected
            assert inside in (0, 1), f"seed {seed}"
            assert not inside or taken.acquire(timeout=TIMEOUT_S / 4), f"seed {seed}: event {number} was not taken"
        buffer.close()
        consumer.result()
        return adds_up(buffer)

    assert forked([child], tmp_path) == [True]


@needs_with
def test_an_interrupted_consumer_wakes_the_next_one(tmp_path: Path, seed: int) -> None:
    """If one of two waiting consumers is interrupted while an event arrives, one of them gets the event."""

    def child() -> bool:
        rng, buffer = random.Random(seed), EventBuffer(10)
        other = Running(lambda: [None for _ in buffer])
        begin = threading.Semaphore(0)

        def produce() -> None:
            for number in range(ROUNDS):
                begin.acquire()
                buffer.push(number)

        producer = Running(produce)
        for number in range(ROUNDS):
            begin.release()
            interrupted(lambda: buffer.pop(0.001), rng)
            deadline_s = monotonic() + TIMEOUT_S / 4
            while buffer.stats().drained <= number:
                assert monotonic() < deadline_s, f"seed {seed}: event {number} was not taken"
                threading.Event().wait(0.000_1)
        producer.result()
        buffer.close()
        other.result()
        return adds_up(buffer)

    assert forked([child], tmp_path) == [True]


def test_a_fork_in_a_signal_handler_ends_the_wait_of_the_child(tmp_path: Path) -> None:
    """No thread of the child could wake it, so its wait raises. The wait of the parent continues."""
    from flocktime.events import ForkedBuffer
    from flocktime.events._waiting import take

    def child() -> list[str]:
        buffer, children, has_forked = EventBuffer(1), list[int](), threading.Event()

        def handler(_: int, frame: FrameType | None) -> None:
            waits = take.__code__, EventBuffer._handle_interrupts.__code__
            if frame is not None and frame.f_code in waits and not children:  # only during the wait
                children.append(os.fork())
                if children[0]:
                    has_forked.set()

        signal.signal(signal.SIGALRM, handler)
        try:
            Running(lambda: (has_forked.wait(TIMEOUT_S), buffer.push("the parent's")))
            signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
            found = buffer.pop()[1]
        except ForkedBuffer:
            os._exit(7)
        return [found, str(os.waitstatus_to_exitcode(os.waitpid(children[0], 0)[1]))]

    assert forked([child], tmp_path) == [["the parent's", "7"]]
