"""``Waits``: which held messages wait for which positions, and until when."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from heapq import heapify, heappop, heappush
from typing import Final

from flocktime.order.delivery import Delivery
from flocktime.order.version_vector import log_of

__all__ = ["Held", "Waits"]

#: At least so many messages are added between two searches for entries that are no longer needed.
SWEEP: Final = 1_000
_NO_POSITIONS: Final[Mapping[str, int]] = {}


class Held:
    """What a message waits for. Heaps still have this object after the release, so it does not keep the message then.

    Attributes:
        delivery: the message; ``None`` after its release.
        unmet: names and positions of the dependencies that were not applied when the message came. The last one is examined
            first, and removed when it is applied.
        dependency: the name of the log or lane that the message waits for now; ``None`` if all are applied.
        size: the size of the message in bytes.
        due: when the message has waited long enough, unless a log that it waits for is still advancing.
        since: when the message came.
        applied: for each unmet dependency, the position up to which its log was applied then.
        blocker: after that, the message that it waits for, if that one is in the buffer.
    """

    __slots__ = ("applied", "blocker", "delivery", "dependency", "due", "since", "size", "unmet")

    def __init__(self, delivery: Delivery, size: int, unmet: Iterable[tuple[str, int]] = ()) -> None:
        self.delivery: Delivery | None = delivery
        self.unmet = [*unmet]
        # A message waits for one dependency at a time, so that a message with 64 dependencies does not occupy 64 heaps.
        self.dependency: str | None = None
        self.size = size
        self.due = self.since = 0.0
        self.applied: Mapping[str, int] = _NO_POSITIONS
        self.blocker: Delivery | None = None


class Waits:
    """Heaps of held messages, by position and by time. What is left of released messages is removed now and then."""

    def __init__(self) -> None:
        #: For each log or lane: position, a number that decides ties, dependency, message. A message that waits for a
        #: lane is in the heap of the log too.
        self.positions: dict[str, list[tuple[int, int, str, Held]]] = {}
        self.timers: list[tuple[float, int, Held]] = []
        self._number = 0
        self._sweep_at = SWEEP

    def add(self, held: Held, dependency: str, position: int) -> None:
        """Let a message wait for this position."""
        self._number += 1
        entry = (position, self._number, dependency, held)
        for name in {dependency, log_of(dependency)}:
            heappush(self.positions.setdefault(name, []), entry)
        held.dependency = dependency

    def reach(self, name: str, position: int) -> Held | None:
        """The first message that has waited for no more than a position."""
        heap = self.positions.get(name, [])
        while heap and heap[0][0] <= position:
            _, _, dependency, held = heap[0]
            if dependency == held.dependency:
                return held
            heappop(heap)
        if not heap:
            self.positions.pop(name, None)
        return None

    def time(self, held: Held) -> None:
        """Report the message when it has waited long enough."""
        self.postpone(held, held.due)

    def postpone(self, held: Held, due: float) -> None:
        """Report the message at this time."""
        self._number += 1
        heappush(self.timers, (due, self._number, held))
        held.due = due

    @property
    def due(self) -> float | None:
        """When the next message has waited long enough."""
        while self.timers and not _is_waiting(self.timers[0][2]):
            heappop(self.timers)
        return self.timers[0][0] if self.timers else None

    def overdue(self, now: float) -> Held | None:
        """The message of the first timer, if it has waited long enough."""
        due = self.due
        return None if due is None or due > now else self.timers[0][2]

    def limit_memory(self) -> None:
        """Remove what is left of released messages, after many new entries."""
        if self._number < self._sweep_at:
            return
        timers = [timer for timer in self.timers if _is_waiting(timer[2])]
        heapify(timers)
        self.timers = timers
        for name, heap in list(self.positions.items()):
            left = [entry for entry in heap if entry[2] == entry[3].dependency]
            heapify(left)
            if left:
                self.positions[name] = left
            else:
                del self.positions[name]
        self._sweep_at = self._number + max(SWEEP, len(self.timers))


def _is_waiting(held: Held) -> bool:
    """Whether a timer of this message still has a meaning."""
    return held.dependency is not None and held.blocker is None
