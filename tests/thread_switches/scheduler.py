"""Runs the steps of a scenario in real threads, and pauses a thread before a chosen line of flocktime.

Each step starts once all other threads have ended or blocked, so the order of the steps does not depend on the machine's load.
Only Linux reports whether a thread is blocked. A pause cannot separate two compiled calls on one line, but a run on the
pure-Python backend covers those lines.
"""

import asyncio
import inspect
import os
import threading
import time
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

import flocktime
from tests.waiting import LIMIT_S

PACKAGE = f"{Path(flocktime.__file__).parent}/"
THREADS = Path("/proc/self/task")
POLL_S = 0.001


class Point(NamedTuple):
    """A place at which a thread can be paused."""

    thread: str
    step: int  # the index of the latest step that has started
    file: str
    function: str
    line: int
    call: int  # the bytecode offset of a call within the line, or 0 for the start of the line

    def __str__(self):
        return f"{self.thread} at {self.file}:{self.line} ({self.function})"


def _cpu_times():
    """Map the id of every other thread to its CPU time."""
    others = set(map(int, os.listdir(THREADS))) - {threading.get_native_id()}  # noqa: PTH208  # Paths are slow to create.
    # This is how Linux derives the id of a thread's CPU clock from the id of the thread.
    return {thread: time.clock_gettime_ns(~thread << 3 | 6) for thread in others}


def _is_asleep(thread):
    # Opening the file releases the GIL, so a thread that only waits for the GIL is awake when its state is read.
    with open(f"{THREADS}/{thread}/stat", "rb", buffering=0) as file:  # noqa: PTH123
        return b") S " in file.read(64)


def settle():
    """Wait until all other threads are blocked."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with suppress(OSError):  # A thread has just ended.
            before = _cpu_times()
            if all(map(_is_asleep, before)) and _cpu_times() == before:
                return
        time.sleep(POLL_S)
    raise AssertionError("a thread spins")


class Run(ExitStack):
    """One execution of a scenario. It also traces the threads that the library starts.

    Args:
        files: Prefixes of the paths within the package in which threads can be paused.
        pauses: The points at which threads stop. The threads resume in the order in which they stopped.
        resume_at: The index of the step before which the threads resume. By default, they resume after the last step.
    """

    def __init__(self, files, pauses=(), resume_at=None):
        super().__init__()
        self.reached = Counter()
        self.errors = []
        self._files = tuple(PACKAGE + name for name in files)
        self._pauses = pauses
        self._resume_at = resume_at
        self._step = None
        self._gates = []
        self._threads = []

    def __enter__(self):
        threading.settrace(self._trace)
        threading.excepthook = lambda crash: self.errors.append(f"{crash.thread.name} raised {crash.exc_value!r}")
        return self

    def _trace(self, frame, event, _):
        file = frame.f_code.co_filename
        if file.startswith(self._files):
            if event == "line":
                self._reach(frame, 0)
            return self._trace
        # Also pause at calls into other parts of the package. This splits a line such as `b.closed and not len(b)`.
        caller = frame.f_back
        if file.startswith(PACKAGE) and caller and caller.f_code.co_filename.startswith(self._files):
            self._reach(caller, caller.f_lasti)
        return None

    def _reach(self, frame, call):
        step = self._step
        if step is None:
            return
        file = frame.f_code.co_filename.removeprefix(PACKAGE)
        point = Point(threading.current_thread().name, step, file, frame.f_code.co_name, frame.f_lineno, call)
        self.reached[point] += 1
        if point in self._pauses and self.reached[point] == 1:
            gate = threading.Event()
            self._gates.append(gate)
            if self._step is not None:  # If the race has ended meanwhile, nobody would open the gate.
                gate.wait()

    def start(self, action):
        """Run a function or coroutine function in a new thread, until that thread ends or blocks."""

        def work():
            result = action()
            if inspect.iscoroutine(result):
                asyncio.run(result)

        thread = threading.Thread(target=work, name=f"{action.__name__}/{len(self._threads)}", daemon=True)
        self._threads.append(thread)
        thread.start()
        settle()

    def race(self, steps):
        """Start the steps in order, with the pauses in effect. A step that is a number lets that many seconds pass."""
        for index, step in enumerate(steps):
            if index == self._resume_at:
                self._resume()
            self._step = index
            if callable(step):
                self.start(step)
            else:
                time.sleep(step)
                settle()
        self._step = None
        self._resume()

    def _resume(self):
        while self._gates:
            self._gates.pop(0).set()
            settle()

    def unfinished(self):
        """Return the names of the steps that have not returned."""
        return {thread.name.partition("/")[0] for thread in self._threads if thread.is_alive()}
