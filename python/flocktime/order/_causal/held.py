"""``Waits``: which held messages wait for which positions, and until when."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from heapq import heapify, heappop, heappush
from typing import Final

from flocktime.order.delivery import Delivery
from flocktime.order.version_vector import log_of

#: The minimum number of heap entries that are added between two sweeps. A sweep removes stale entries, such as the entries of
#: released messages.
SWEEP: Final = 1_000
_NO_POSITIONS: Final[Mapping[str, int]] = {}

# A pickled ``Delivery`` can contain a ``Held``. Up to 0.14.0, the pickle refers to this module by its former name.
sys.modules["flocktime.order.held"] = sys.modules[__name__]


class Held:
    """The waiting state of a held message.

    This object can stay in the heaps of ``Waits`` after the release. ``delivery`` is then cleared, so that the heaps do not keep
    the message in memory.

    Attributes:
        delivery: the message; ``None`` after its release.
        unmet: the names and positions of the dependencies that were not applied when the message arrived. The last entry is
            examined first, and is removed once it is applied.
        dependency: the name of the log or lane that the message waits for now. It is ``None`` once all dependencies are
            applied or the message is released.
        size: the size of the message in bytes, capped at half of the buffer's ``max_bytes``.
        due: when the wait times out. The buffer may extend the wait, for example while an awaited log is still advancing.
        since: when the message arrived. ``since`` and ``due`` are 0 if it arrived without unmet dependencies.
        applied: for each unmet dependency, the position up to which its log was applied when the message arrived.
        blocker: the message in the buffer that this message waits for, if any. It is set only after a wait has timed out.
    """

    __slots__ = ("applied", "blocker", "delivery", "dependency", "due", "since", "size", "unmet")

    def __init__(self, delivery: Delivery, size: int, unmet: Iterable[tuple[str, int]]) -> None:
        self.delivery: Delivery | None = delivery
        self.unmet = [*unmet]
        # A message waits for one dependency at a time. Otherwise, 64 dependencies would put it into 64 heaps of ``Waits``.
        self.dependency: str | None = None
        self.size = size
        self.due = self.since = 0.0
        self.applied: Mapping[str, int] = _NO_POSITIONS
        self.blocker: Delivery | None = None


class Waits:
    """Heaps of held messages, by awaited position and by timeout. Entries of released messages are removed lazily."""

    def __init__(self) -> None:
        #: Maps each log or lane to a heap of ``(position, tie-breaker, dependency, held)``. A message that waits for a lane is
        #: also in the heap of that lane's log.
        self.positions: dict[str, list[tuple[int, int, str, Held]]] = {}
        self.timers: list[tuple[float, int, Held]] = []
        self._number = 0
        self._sweep_at = SWEEP

    def add(self, held: Held, dependency: str, position: int) -> None:
        """Record that a message waits for the log or lane ``dependency`` to reach ``position``."""
        self._number += 1
        entry = (position, self._number, dependency, held)
        for name in {dependency, log_of(dependency)}:
            heappush(self.positions.setdefault(name, []), entry)
        held.dependency = dependency

    def reach(self, name: str, position: int) -> Held | None:
        """Return the first message that waits for ``position`` or an earlier position of ``name``. Drop stale entries."""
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
        """Start a timer that expires at ``held.due``."""
        self.postpone(held, held.due)

    def postpone(self, held: Held, due: float) -> None:
        """Set ``held.due``, and start a timer that expires at that time."""
        self._number += 1
        heappush(self.timers, (due, self._number, held))
        held.due = due

    @property
    def due(self) -> float | None:
        """The time at which the next timer expires, or ``None`` if there is no timer. Stale timers are ignored."""
        while self.timers and not _is_waiting(self.timers[0][2]):
            heappop(self.timers)
        return self.timers[0][0] if self.timers else None

    def overdue(self, now: float) -> Held | None:
        """Return the message of the earliest timer, if that timer has expired."""
        due = self.due
        return None if due is None or due > now else self.timers[0][2]

    def limit_memory(self) -> None:
        """Remove stale entries from the heaps, if enough entries have been added since the last sweep."""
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
    """Return whether the timers of this message still apply. Otherwise they are stale."""
    return held.dependency is not None and held.blocker is None
