"""A merge from the standard library that waits for an idle feed only for ``max_wait``, as ``in_order`` does.

Unlike ``in_order``, it trusts the clocks of its feeds, does not mark late events, and has no limit on its memory.
"""

from __future__ import annotations

import asyncio
import heapq
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from itertools import count
from queue import Empty, SimpleQueue
from threading import Thread

from benches.python.pipeline.job import Event

#: The time in the last message of a feed, which has no event.
END = 2**63
#: The time in nanoseconds, the index of the feed, and the event.
Message = tuple[int, int, Event | None]
Stamped = tuple[int, Event]


class Sorter:
    """Holds each event until all feeds have reached its time, or until it is ``max_wait_s`` old."""

    def __init__(self, feeds: int, max_wait_s: float, time_ns: Callable[[], int] = time.time_ns) -> None:
        self._latest_ns = [0] * feeds
        self._max_wait_ns = int(max_wait_s * 1e9)
        self._time_ns = time_ns
        self._held: list[tuple[int, int, Event]] = []
        self._arrivals = count()  # It breaks ties, because events cannot be compared.
        self.open_feeds = feeds

    def add(self, at_ns: int, feed: int, event: Event | None) -> None:
        self._latest_ns[feed] = at_ns
        if event is None:
            self.open_feeds -= 1
        else:
            heapq.heappush(self._held, (at_ns, next(self._arrivals), event))

    def ready(self) -> Iterator[Stamped]:
        until_ns = max(min(self._latest_ns), self._time_ns() - self._max_wait_ns)
        while self._held and self._held[0][0] <= until_ns:
            at_ns, _, event = heapq.heappop(self._held)
            yield at_ns, event

    def timeout_s(self) -> float | None:
        """How long the oldest event can still wait."""
        if not self._held:
            return None
        return max(0, self._held[0][0] + self._max_wait_ns - self._time_ns()) / 1e9


def merge(inbox: SimpleQueue[Message], feeds: int, max_wait_s: float) -> Iterator[Stamped]:
    """Merge the feeds, which all put their messages into ``inbox``."""
    sorter = Sorter(feeds, max_wait_s)
    while sorter.open_feeds:
        try:  # noqa: SIM105  # ``suppress`` would add to the baseline's time.
            sorter.add(*inbox.get(timeout=sorter.timeout_s()))
        except Empty:
            pass
        yield from sorter.ready()


async def merge_async(inbox: asyncio.Queue[Message], feeds: int, max_wait_s: float) -> AsyncIterator[Stamped]:
    sorter = Sorter(feeds, max_wait_s)
    while sorter.open_feeds:
        try:
            async with asyncio.timeout(sorter.timeout_s()):
                sorter.add(*await inbox.get())
        except TimeoutError:
            pass
        for stamped in sorter.ready():
            yield stamped


def read_in_threads(feeds: Sequence[Iterable[Stamped]]) -> SimpleQueue[Message]:
    """Return an inbox for these feeds. Each feed needs a thread, because an iterator has no timeout."""
    inbox = SimpleQueue[Message]()

    def read(feed: int) -> None:
        for at_ns, event in feeds[feed]:
            inbox.put((at_ns, feed, event))
        inbox.put((END, feed, None))

    for feed in range(len(feeds)):
        Thread(target=read, args=(feed,), daemon=True).start()
    return inbox
