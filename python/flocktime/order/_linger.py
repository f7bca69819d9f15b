"""``Linger``: how long a merge lets events accumulate, so that they share the fixed cost of one pass."""

from __future__ import annotations

from typing import Final

#: The linger that the merge of a busy stream query chooses, in seconds.
CHOSEN_S: Final = 0.02
#: The lowest rate, in events per second, at which the merge chooses to linger. At 30, lingering would double the CPU time.
BUSY_RATE: Final = 400
#: ``max_wait`` and the interval between the query's results must be this many times as long as a chosen linger. Likewise, a
#: buffer that can overflow must hold this many times the events that accumulate.
MARGIN: Final = 10


class Linger:
    """The ``linger`` of a merge. If the caller has passed none, the merge chooses the value at each tick of a stream query.

    Attributes:
        seconds: the current value.
        is_choosing: whether the value depends on the rate of the events.
        events: the number of events that have arrived since the last tick.

    Args:
        given_s: the caller's value, or ``None``.
        share: each feed's share of ``max_items``.
        capacities: the capacities of the buffers that can overflow.
    """

    def __init__(self, given_s: float | None, *, max_wait_s: float, share: int, capacities: list[int]) -> None:
        self.seconds = given_s or 0.0
        self.is_choosing = False
        self.events = 0
        self._may_choose = given_s is None and max_wait_s >= MARGIN * CHOSEN_S
        # A feed that fills its share looks like a backlog, and the other feeds would wait for that feed beyond ``max_wait``.
        most_events = min([share / 2, *(capacity / MARGIN for capacity in capacities)])
        self._highest_rate = most_events / CHOSEN_S
        self._ticked_at: float | None = None

    def begin_query(self, interval_s: float) -> None:
        """Start choosing, if a query that emits results every ``interval_s`` seconds would hardly notice the delay."""
        self.end_query()
        self.is_choosing = self._may_choose and interval_s >= MARGIN * CHOSEN_S

    def end_query(self) -> None:
        """Stop choosing, because the consumer now wants each event at once."""
        if self.is_choosing:
            self.seconds = 0.0
            self._ticked_at = None
            self.is_choosing = False

    def tick(self, now: float) -> None:
        """Choose the value until the next tick, from the rate since the last tick."""
        if not self.is_choosing:
            return
        if self._ticked_at is not None and now > self._ticked_at:
            rate = self.events / (now - self._ticked_at)
            self.seconds = CHOSEN_S if BUSY_RATE <= rate <= self._highest_rate else 0.0
        self._ticked_at = now
        self.events = 0
