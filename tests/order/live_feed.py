"""A feed that a test fills while ``in_order`` reads it."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from queue import SimpleQueue
from typing import Any

from tests.buffers import TIMEOUT_S


class Live:
    """A feed whose events a test sends one by one. ``None`` ends it, and an exception is raised."""

    def __init__(self) -> None:
        self.sent: SimpleQueue[Any] = SimpleQueue()
        self.asked = threading.Semaphore(0)

    def __iter__(self) -> Iterator[Any]:
        while True:
            self.asked.release()
            item = self.sent.get(timeout=TIMEOUT_S)
            if item is None:
                return
            if isinstance(item, Exception):
                raise item
            yield item

    def wait_until_asked(self, times: int = 1) -> None:
        """Return when the feed was asked for so many more events."""
        for _ in range(times):
            assert self.asked.acquire(timeout=TIMEOUT_S)
