"""Finalisers, signal handlers and Ctrl-C that interrupt a call of a buffer in the same thread.

Each test runs in a child process, which ends itself if it hangs.
"""

from __future__ import annotations

import gc
import os
import signal
import subprocess
import sys
from itertools import count, islice
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.events import BufferFull
from flocktime.testing import ManualSource
from tests.buffers import TIMEOUT_S, adds_up, changed, events, is_ascending
from tests.children import forked, interrupt, take_the_alarm
from tests.interpreters import Python
from tests.stamps import NOW_US
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]


class Stream:
    """A buffer with a record of all events that were added, refused and taken.

    Its methods interrupt each other. So it takes numbers and stores batches by single calls, which cannot be interrupted.
    """

    def __init__(self, overflow: Any) -> None:
        self.buffer = EventBuffer(8, overflow=overflow, clock=Clock(source=ManualSource(start_us=NOW_US)))
        self.numbers = count()
        self.refused: list[int] = []
        self.taken: list[tuple[Timestamp, Any]] = []

    def push(self, many: int) -> None:
        """Push one event, or several at once."""
        numbers = list(islice(self.numbers, many))
        try:
            self.buffer.push(numbers[0], timeout=0) if many == 1 else self.buffer.push_many(numbers, timeout=0)
        except BufferFull as refusal:
            self.refused.extend(refusal.events)

    def take(self, most: int | None) -> None:
        """Take a batch. It must be above all earlier events and above the watermark."""
        before = self.taken[-1][0] if self.taken else Timestamp.MIN
        promised = self.buffer.watermark
        batch = self.buffer.drain(most)
        assert promised is not None
        assert is_ascending(batch)
        assert all(timestamp > before and timestamp > promised for timestamp, _ in batch)
        self.taken.extend(batch)

    def check(self, at_least: int) -> int:
        """Check that the counters match and that no event was taken twice. Return the number of pushed events."""
        self.taken.extend(self.buffer.drain())
        pushed, stats = next(self.numbers), self.buffer.stats()
        assert is_ascending(sorted(self.taken))
        assert adds_up(self.buffer)
        assert (stats.pushed, stats.rejected, stats.drained) == (pushed, len(self.refused), len(self.taken))
        assert len({*events(self.taken), *self.refused}) == len(self.taken) + len(self.refused)
        assert pushed >= at_least
        return pushed


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
def test_finalisers_may_use_the_buffer(overflow: Any, tmp_path: Path) -> None:
    """The garbage collector may run at any allocation. Finalisers can push to the interrupted buffer and take from it."""

    def child() -> int:
        stream = Stream(overflow)

        class Dying:
            def __init__(self, number: int) -> None:
                self.itself, self.number = self, number

            def __del__(self) -> None:
                stream.push(1 + self.number % 3)
                if self.number % 5 == 0:
                    stream.take(self.number % 4)

        with changed(gc.get_threshold, gc.set_threshold, 1):
            for number in range(1_000):
                Dying(number)
                stream.push(1 + number % 4)
                if number % 3 == 0:
                    stream.take(None if number % 2 else 3)
        gc.collect()
        return stream.check(at_least=3_000)

    forked([child], tmp_path)


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest", "block"])
def test_signal_handlers_may_use_the_buffer(overflow: Any, tmp_path: Path) -> None:
    """A signal handler may run between any two instructions, and can use the buffer that it has interrupted."""

    def child() -> int:
        stream = Stream(overflow)

        def work(handled: int) -> None:
            stream.push(1 + handled % 4)
            stream.take(None if handled % 2 else 3)

        def handle(handled: int) -> None:
            stream.push(1 + handled % 3)
            if handled % 4 == 0:
                stream.take(handled % 5)

        interrupt(work, handle, times=500)
        return stream.check(at_least=1_000)

    forked([child], tmp_path)


def test_a_drain_ends_although_every_sort_is_interrupted() -> None:
    """A periodic signal handler that displaces events cannot make ``drain`` start again for ever, or lose an event."""
    timestamps = Clock().now_many(200)
    buffer = EventBuffer(10, overflow="drop_oldest")
    for _ in range(10):
        buffer.push("event", timestamps.pop())

    def handler(_frame: Any, what: str, function: Any) -> None:
        if what == "c_return" and function.__name__ == "sort" and timestamps:
            buffer.push("event", timestamps.pop())

    former = sys.getprofile()
    sys.setprofile(handler)  # runs where a signal that arrives during the sort is handled
    try:
        taken = buffer.drain()
    finally:
        sys.setprofile(former)
    assert len(timestamps) >= 188
    assert len(taken) == 10
    assert taken == sorted(set(taken))
    assert len(taken) + len(buffer.drain()) + buffer.stats().dropped == 200 - len(timestamps)


def test_push_many_ends_although_every_large_batch_is_interrupted() -> None:
    """A periodic signal handler that pushes events cannot make ``push_many`` start again for ever."""
    buffer = EventBuffer(1000)

    def handler(frame: Any, what: str, result: Any) -> None:
        if what == "return" and frame.f_code.co_name == "now_many" and len(result) > 10 and len(buffer) < 500:
            buffer.push(None)

    former = sys.getprofile()
    sys.setprofile(handler)  # stands for a signal that arrives whenever more than 10 timestamps are issued
    try:
        buffer.push_many(range(40))
    finally:
        sys.setprofile(former)
    assert len(buffer) < 100
    taken = buffer.drain()
    assert [event for _, event in taken if event is not None] == list(range(40))
    assert taken == sorted(taken)


def test_a_signal_handler_may_end_the_wait_of_its_thread(tmp_path: Path) -> None:
    """If the handler pushes an event, the interrupted wait returns it."""

    def child() -> list[Any]:
        buffer = EventBuffer(5)
        taken = []
        take_the_alarm()
        signal.signal(signal.SIGALRM, lambda *_: buffer.push(len(taken)))
        for _ in range(20):
            signal.setitimer(signal.ITIMER_REAL, 0.001)
            taken.append(buffer.pop(TIMEOUT_S)[1])
        return taken

    assert forked([child], tmp_path) == [list(range(20))]


WAITING = """
import asyncio, functools, os, sys
from flocktime import EventBuffer

class Watched(EventBuffer):
    def _watch(self, *arguments):
        super()._watch(*arguments)
        print("waiting", flush=True)

    def _begin_wait(self):
        print("waiting", flush=True)

class Compiled(Watched):
    \"\"\"As in a program that Nuitka has compiled, calling these two methods runs no bytecode, and so no signal handler.\"\"\"
    _begin_wait = staticmethod(functools.partial(os.write, 1, b"waiting\\n"))
    _handle_interrupts = staticmethod(type(None))

buffer = {kind}(1, overflow="block")
try:
    {wait}
except KeyboardInterrupt:
    print("interrupted", buffer.stats().as_dict()["pushed"], len(buffer), flush=True)
    buffer.drain()
    buffer.push("on")
    print(buffer.pop()[1], flush=True)
"""


@pytest.mark.parametrize(
    ("wait", "pushed"),
    [
        ("buffer.pop()", 0),
        ("buffer.pop(timeout=1000)", 0),
        ("next(iter(buffer))", 0),
        ("buffer.push(1); buffer.push(2)", 1),
        ("buffer.push_many([1, 2, 3])", 1),
        ("asyncio.run(buffer.pop_async())", 0),
    ],
)
@pytest.mark.parametrize("kind", ["Watched", "Compiled"])
def test_ctrl_c_ends_the_wait(kind: str, wait: str, pushed: int) -> None:
    """One Ctrl-C ends the wait of a sleeping thread, also in a compiled program. The buffer is unchanged and still works.

    As in ``queue.get()``, a signal that arrives just before the thread falls asleep is handled only when the thread wakes.
    """
    child = Python(
        "-c", WAITING.format(kind=kind, wait=wait), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    try:
        assert child.stdout is not None
        assert child.stdout.readline() == "waiting\n"
        until(lambda: subprocess.check_output(["ps", "-o", "stat=", "-p", str(child.pid)]).startswith(b"S"))
        child.send_signal(signal.SIGINT)
        output, errors = child.communicate(timeout=TIMEOUT_S)
    finally:
        child.kill()
    assert (output, errors, child.returncode) == (f"interrupted {pushed} {pushed}\non\n", "", 0)
