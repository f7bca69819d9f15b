"""Runs the recipe in ``billing.py`` unchanged, on a clock that the test controls.

Each line on the standard input is an expression, which can use ``test_clock`` and the recipe's variables. Its value is printed as
JSON.
"""

import json
import os
import sqlite3
import sys
import threading
import time
import traceback
from functools import partial
from pathlib import Path


class ControlledClock:
    """A monotonic clock that stands still until ``run`` is called."""

    def __init__(self):
        self._advanced_ns = 0
        self._started_ns = None

    def run(self):
        self._started_ns = time.perf_counter_ns()

    def advance(self, seconds):
        self._advanced_ns += round(seconds * 1e9)

    def now_ns(self):
        if self._started_ns is None:
            return self._advanced_ns
        return self._advanced_ns + time.perf_counter_ns() - self._started_ns


class UnsyncedConnection(sqlite3.Connection):
    """A connection that does not wait for the disk. Its commits still survive the end of the process."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.execute("PRAGMA synchronous = OFF")


def answer(names):
    try:
        # A daemon thread that is blocked in sys.stdin would abort the interpreter's shutdown.
        with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as questions:
            for line in questions:
                print(json.dumps(eval(line, names)), flush=True)
    except Exception:
        traceback.print_exc()
        os._exit(2)  # Otherwise the test would wait for the answer forever.


def main():
    clock = ControlledClock()
    time.monotonic = lambda: clock.now_ns() / 1e9
    time.clock_gettime_ns = lambda _: clock.now_ns()  # CausalBuffer reads this clock.
    sqlite3.connect = partial(sqlite3.connect, factory=UnsyncedConnection)
    names = {"test_clock": clock, "buffer": None}
    threading.Thread(target=answer, args=[names], daemon=True).start()
    exec(compile(Path("billing.py").read_text(), "billing.py", "exec"), names)


if __name__ == "__main__":
    main()
