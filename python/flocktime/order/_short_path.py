"""The short path of ``in_order`` for event buffers at a live rate, where most events arrive alone and need not wait.

While the merge holds no event, one consumer listens to the buffers, and ``Merge.pass_through`` releases what arrives. Anything
else, such as a tick, an exception or another consumer, returns to the whole merge. Threads and tasks differ only in ``Wakeups``.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from threading import get_ident
from typing import Any, Final, Protocol

from flocktime._common.steady import monotonic
from flocktime.events import EventBuffer
from flocktime.order.merge import MANY, Fields, Merge

#: Listening is worth its set-up if so many arrivals pass through.
WORTHWHILE: Final = 2
#: Otherwise the next chances are skipped: 1, then 3, 7 and so on, up to this number. So a lagging clock costs little, and several
#: consumers do not keep waking each other.
MOST_SKIPPED: Final = 63


class Wakeups(Protocol):
    """A queue to which any thread can add the index of a buffer that has events or is closed, or ``None`` at the end."""

    def put(self, index: int | None, /) -> None: ...

    def get(self) -> Any: ...


def can_listen_to(feed: object) -> bool:
    """With ``max_delay``, events always wait. A subclass may override the methods that ``_gather`` bypasses."""
    return type(feed) is EventBuffer and not feed._has_max_delay


class Listening:
    """One stay on the short path. It remains registered at the buffers, so a wait does not touch the idle buffers.

    Attributes:
        until: The monotonic time of the next tick, if there are ticks.
        passes: How often events have passed through.
    """

    def __init__(self, path: ShortPath, buffers: dict[int, EventBuffer], wakeups: Wakeups, until: float | None) -> None:
        self.wakeups = wakeups
        self.until = until
        self.passes = 0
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
        """Handle a wakeup, and release all events that have arrived, if any. Return false if the whole merge must run."""
        if (watched := self._watched.get(index)) is None:
            return False
        (buffer, wake), events = watched, self._gathered
        buffer._watch("items", 0, wake, True)
        if buffer.closed:
            return False
        reached = buffer._gather(self._buffers, self._endings, events, self._many)
        if events:
            if len(events) >= self._many or not self._merge.pass_through(events, reached, monotonic()):
                return False
            self.passes += 1
        self._unused[self._thread] = self
        return True

    def stop(self) -> None:
        watched, self._watched = self._watched, {}
        self.wakeups.put(None)
        for buffer, wake in watched.values():
            buffer._unwatch("items", wake)


class ShortPath:
    """Begins and ends the ``Listening`` of a merge. Any thread may call ``take`` and ``stop`` at any time.

    Attributes:
        gathered: The events that were read, but could not pass through.
        unused: The listening, by its thread, while no consumer has taken it.
    """

    def __init__(self, merge: Merge) -> None:
        self.merge, self.gathered, self.unused = merge, list[Fields](), dict[int, Listening]()
        self.listening: Listening | None = None
        self._generation = EventBuffer._generation()
        self._backoff = self._to_skip = 0

    def is_promising(self) -> bool:
        """Whether to use this chance to listen."""
        if self._to_skip:
            self._to_skip -= 1
            return False
        return self.merge.is_quiet

    def begin(self, buffers: dict[int, EventBuffer], wakeups: Wakeups, until: float | None) -> None:
        self.listening = self.unused[get_ident()] = Listening(self, buffers, wakeups, until)

    def take(self) -> Listening | None:
        """Take the listening for one wakeup. An exception can lose that wakeup, so only ``pass_through`` puts it back."""
        listening = self.unused.pop(get_ident(), None)
        return listening if EventBuffer._generation() == self._generation else None

    def stop(self) -> None:
        """Send the consumer back to the whole merge."""
        self.unused.clear()
        if (listening := self.listening) is not None:
            listening.stop()

    def end(self, arrivals: list[list[Fields]]) -> None:
        """Stop listening, and move each gathered event to the arrivals of its feed."""
        self.stop()
        while self.gathered:  # This loop has no call, so Ctrl-C loses no event.
            arrivals[self.gathered[0][2]] += (self.gathered[0],)
            del self.gathered[0]
        was_worthwhile = self.listening is not None and self.listening.passes >= WORTHWHILE
        self._backoff = self._to_skip = 0 if was_worthwhile else min(2 * self._backoff + 1, MOST_SKIPPED)
        self.listening = None
