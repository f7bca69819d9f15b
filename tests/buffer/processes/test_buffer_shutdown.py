"""A process that ends while threads use buffers, or while buffers contain events, ends with status 0 and without output."""

from __future__ import annotations

import pytest

from tests.interpreters import run_python

pytestmark = pytest.mark.processes

PROGRAM = """
import asyncio, atexit, sys, threading, time
from flocktime import EventBuffer
from flocktime.events import EventBufferError

class Watched(EventBuffer):
    def _watch(self, *arguments):
        super()._watch(*arguments)
        waiting.release()

    def _begin_wait(self):
        waiting.release()

class Thing:
    def __del__(self):
        buffer = globals().get("buffer")
        if buffer is not None:
            len(buffer), buffer.stats(), buffer.closed

class Slow:
    \"\"\"Lets other threads run while the interpreter ends.\"\"\"
    def __del__(self, monotonic=time.monotonic, wait=time.sleep):
        end = monotonic() + 0.2
        while monotonic() < end:
            wait(0.001)

waiting = threading.Semaphore(0)
buffer, full = Watched(100), Watched(1, overflow="block")
sys.modules["slow"] = Slow()

def daemon(function):
    threading.Thread(target=function, daemon=True).start()

def over_and_over(function):
    def run():
        while True:
            try:
                function()
            except EventBufferError:
                pass
    return run
"""

#: The last statements of the program. ``waiting`` is released when a thread has begun to wait.
ENDS = {
    "events inside": """
buffer.push_many(Thing() for _ in range(50))
buffer.push(buffer)
""",
    "a waiting consumer": """
daemon(buffer.pop)
waiting.acquire()
""",
    "a waiting iteration": """
daemon(lambda: list(buffer))
waiting.acquire()
""",
    "waiting producers": """
full.push(Thing())
daemon(lambda: full.push(Thing()))
daemon(lambda: full.push_many([Thing()] * 3))
waiting.acquire(), waiting.acquire()
""",
    "a consumer with short timeouts": """
daemon(over_and_over(lambda: buffer.pop(timeout=0.001)))
waiting.acquire()
""",
    "producers with short timeouts": """
full.push(1)
daemon(over_and_over(lambda: full.push(2, timeout=0.001)))
daemon(over_and_over(lambda: full.push_many([2, 3], timeout=0.001)))
waiting.acquire(), waiting.acquire()
""",
    "a consumer and a busy producer": """
daemon(over_and_over(lambda: buffer.pop(timeout=0.001)))
daemon(over_and_over(lambda: buffer.push(Thing())))
waiting.acquire()
""",
    "a thread that reads the statistics": """
daemon(over_and_over(buffer.stats))
daemon(over_and_over(buffer.pop))
waiting.acquire()
""",
    "a loop in a thread": """
daemon(lambda: asyncio.run(buffer.pop_async()))
waiting.acquire()
""",
    "an event pushed at exit": """
atexit.register(buffer.push, Thing())
daemon(buffer.pop)
waiting.acquire()
""",
    "a buffer closed at exit": """
atexit.register(buffer.close)
daemon(over_and_over(buffer.pop))  # raises BufferClosed, which a thread would print
daemon(lambda: list(buffer))
waiting.acquire(), waiting.acquire()
""",
    "a buffer in its own event": """
buffer.push([buffer, Thing()])
buffer.push(lambda b=buffer: b)
""",
}


@pytest.mark.parametrize("what", ENDS)
def test_the_process_ends_without_output(what: str) -> None:
    """Waiting threads stay where they are. Up to 3.13 the interpreter unwinds them at its end, which must not reach Rust."""
    finished = run_python("-c", PROGRAM + ENDS[what], check=False)
    assert (finished.returncode, finished.stdout, finished.stderr) == (0, "", "")


FINALISER = """
from flocktime import EventBuffer
from flocktime.events import EventBufferError

class Sender:
    def __init__(self):
        self.buffer = EventBuffer(1, overflow="block")
        self.buffer.push("event")

    def __del__(self):
        buffer = self.buffer
        try:
            {calls}
        except EventBufferError as error:
            print(type(error).__name__)

sender = Sender()
"""


@pytest.mark.parametrize(
    ("calls", "error"),
    [
        ("buffer.pop(), buffer.pop(timeout=0.01)", "BufferEmpty"),
        ("buffer.push('more', timeout=0.01)", "BufferFull"),
        ("buffer.close(), buffer.pop(), buffer.pop()", "BufferClosed"),
    ],
)
def test_a_finaliser_at_exit_gets_the_usual_errors(calls: str, error: str) -> None:
    """The interpreter can no longer import then, and this is the program's first wait and first refusal."""
    finished = run_python("-c", FINALISER.format(calls=calls))
    assert (finished.stdout, finished.stderr) == (f"{error}\n", "")
