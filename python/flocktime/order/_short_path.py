"""The short path (fast path) of ``in_order`` for live event buffers, where most events arrive singly and need not wait.

While the merge holds no events, one consumer listens to the buffers, and ``Merge.pass_through`` releases events as they arrive.
The full merge (``Feeds.release``) takes over when that is not enough: for example, if an event must wait, a stream query needs a
watermark, or a second consumer arrives. Threads and tasks use the same code, with different implementations of ``Wakeups``.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from threading import get_ident
from typing import Any, Final, Protocol

from flocktime._process.monotonic import monotonic
from flocktime.events import EventBuffer
from flocktime.order.merge import MANY, Fields, Merge

#: The short path is worth its set-up cost if at least this many wakeups release events before the full merge takes over again.
WORTHWHILE: Final = 2
#: The cap of an exponential backoff. If the short path was not ``WORTHWHILE``, the consumer skips its next chance to enter it.
#: After further failures in a row, it skips 3 chances, then 7, and so on. The backoff saves set-up work if a lagging clock keeps
#: making events wait. It also stops several consumers from waking each other repeatedly.
MOST_SKIPPED: Final = 63


class Wakeups(Protocol):
    """A queue of wakeups, to which any thread can add.

    Each entry is the index of a buffer that has received events or was closed. ``None`` ends the short path.
    """

    def put(self, index: int | None, /) -> None: ...

    def get(self) -> Any: ...


def can_listen_to(feed: object) -> bool:
    """Return whether the short path supports this feed, which must be a plain ``EventBuffer`` without ``max_delay``.

    A buffer with ``max_delay`` is excluded because its events usually have to wait. A subclass is excluded because it may
    override methods that the short path bypasses (see ``EventBuffer._gather``).
    """
    return type(feed) is EventBuffer and not feed._has_max_delay


class Listening:
    """The state of the short path, from when a consumer enters it until the full merge takes over.

    Its callbacks stay registered with the buffers between waits, so that a wait does not have to touch idle buffers.

    Attributes:
        until: The monotonic time of a stream query's next periodic wakeup (see ``Feeds.tick_s``), or ``None`` without a query.
        passes: The number of wakeups that have released events.
        events: The number of events that those wakeups have released.
    """

    def __init__(self, path: ShortPath, buffers: dict[int, EventBuffer], wakeups: Wakeups, until: float | None) -> None:
        self.wakeups = wakeups
        self.until = until
        self.passes = self.events = 0
        self._merge, self._gathered, self._unused = path.merge, path.gathered, path.unused
        self._thread, self._buffers = get_ident(), tuple(buffers.values())
        self._endings = tuple((index, False, None, ()) for index in buffers)
        self._many = min(MANY, *map(path.merge.room, buffers))
        self._watched: dict[int | None, tuple[EventBuffer, Callable[[], None]]] = {
            index: (buffer, partial(wakeups.put, index)) for index, buffer in buffers.items()
        }
        for buffer, wake in self._watched.values():
            buffer._watch("items", 0, wake, True)
            if len(buffer) or buffer.closed:
                wake()

    def pass_through(self, index: int | None) -> bool:
        """Handle a wakeup, and try to release the events that have arrived. Return ``False`` if the full merge must run."""
        if (watched := self._watched.get(index)) is None:
            return False
        (buffer, wake), events = watched, self._gathered
        buffer._watch("items", 0, wake, True)
        if buffer.closed:
            return False
        reached = buffer._gather(self._buffers, self._endings, events, self._many)
        if count := len(events):
            if count >= self._many or not self._merge.pass_through(events, reached, monotonic()):
                return False
            self.passes += 1
            self.events += count
        self._unused[self._thread] = self
        return True

    def stop(self) -> None:
        watched, self._watched = self._watched, {}
        self.wakeups.put(None)
        for buffer, wake in watched.values():
            buffer._unwatch("items", wake)


class ShortPath:
    """Switches a merge to the short path and back. Any thread may call ``take`` and ``stop`` at any time.

    Attributes:
        gathered: The events that ``pass_through`` has read from the buffers, but could not release.
        unused: Maps the listening thread's id to its ``Listening``. ``take`` and ``stop`` remove the entry, and a successful
            ``pass_through`` puts it back.
    """

    def __init__(self, merge: Merge) -> None:
        self.merge, self.gathered, self.unused = merge, list[Fields](), dict[int, Listening]()
        self.listening: Listening | None = None
        self._generation = EventBuffer._generation()
        self._backoff = self._to_skip = 0

    def is_promising(self) -> bool:
        """Return whether to enter the short path now. Each call counts down the backoff (see ``MOST_SKIPPED``)."""
        if self._to_skip:
            self._to_skip -= 1
            return False
        return self.merge.is_quiet

    def begin(self, buffers: dict[int, EventBuffer], wakeups: Wakeups, until: float | None) -> None:
        self.listening = self.unused[get_ident()] = Listening(self, buffers, wakeups, until)

    def take(self) -> Listening | None:
        """Remove and return this thread's ``Listening``, if any, so that the caller can wait for one wakeup.

        An exception such as ``KeyboardInterrupt`` may occur after the caller has dequeued a wakeup, but before it has read the
        events. Waiting again could then leave those events unread. To prevent that, only a successful ``pass_through`` puts the
        ``Listening`` back. Otherwise the next call returns ``None``, and the caller runs the full merge, which reads the buffers.

        In a forked child, return ``None``.
        """
        listening = self.unused.pop(get_ident(), None)
        return listening if EventBuffer._generation() == self._generation else None

    def stop(self) -> None:
        """Stop listening to the buffers, and wake the listening consumer, if any, so that it leaves the short path."""
        self.unused.clear()
        if (listening := self.listening) is not None:
            listening.stop()

    def end(self, arrivals: list[list[Fields]]) -> None:
        """Stop listening, and move each gathered event to the arrivals of its feed."""
        self.stop()
        while self.gathered:  # This loop contains no function call, so Ctrl-C cannot interrupt the move of an event.
            arrivals[self.gathered[0][2]] += (self.gathered[0],)
            del self.gathered[0]
        was_worthwhile = self.listening is not None and self.listening.passes >= WORTHWHILE
        self._backoff = self._to_skip = 0 if was_worthwhile else min(2 * self._backoff + 1, MOST_SKIPPED)
        self.listening = None
