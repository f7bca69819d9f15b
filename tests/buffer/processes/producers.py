"""A thread that competes with the calls of a test for an event buffer."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from flocktime import EventBuffer
from tests.buffers import Running
from tests.waiting import LIMIT_S, until


@contextmanager
def slow_producer(buffer: EventBuffer) -> Iterator[None]:
    """Push a few events per millisecond in another thread."""
    stop = threading.Event()
    pushed = buffer.stats().pushed

    def produce() -> None:
        while not stop.is_set():
            buffer.push(None)
            time.sleep(0.0002)  # Without the GIL, ``stop.wait`` takes far longer on a busy machine.

    producer = Running(produce)
    try:
        until(lambda: buffer.stats().pushed > pushed)
        yield
    finally:
        stop.set()
        producer.result(LIMIT_S)
