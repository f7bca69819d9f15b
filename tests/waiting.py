"""How a test waits for a condition."""

import threading
import time
from contextlib import suppress

#: Only a test that fails waits for so long, even on a busy machine.
LIMIT_S = 300


def pause(seconds):
    """The wait between two looks at a condition. Virtual time replaces this function."""
    threading.Event().wait(seconds)


def until(condition, why=str, *, pause_s=0.005, ignoring=()):
    """Return the first true result of ``condition``, or fail with the result of ``why``. ``ignoring`` lists passing errors."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with suppress(*ignoring):
            if found := condition():
                return found
        pause(pause_s)
    raise AssertionError(f"the condition was not met within {LIMIT_S} s: {why()}")
