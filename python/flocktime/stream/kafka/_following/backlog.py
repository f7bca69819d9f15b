"""``Backlog``: decides when ``follow`` lets finished rows wait, so that they share a larger transaction.

Each transaction costs a round trip. In a backlog, the rate matters more than the delay of a row, so the reader alternates between
two phases. It *gathers* the outcomes of several polls in the outboxes, and then *flushes* all outboxes together.
The sink has not received gathered outcomes, so a rebalance or a stop simply discards them.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from flocktime._process.monotonic import monotonic
from flocktime.stream.kafka._pace import MOST, Pace
from flocktime.stream.kafka._work import Work

#: The longest time for gathering. Heartbeats wait for the flush too.
GATHER_S: Final = 1.0


class Backlog:
    """The phase of a reader until its next poll. While the reader is live, it neither gathers nor flushes."""

    def __init__(self) -> None:
        self.is_gathering = False
        self.is_flushing = False
        self._allows_large_steps = False
        self._flush_at = 0.0

    def step_size(self, pace: Pace) -> int:
        """Return the most panes for the next step."""
        return pace.size if self._allows_large_steps else min(pace.size, MOST)

    def note_poll(self, partitions: Collection[Work], pace: Pace) -> None:
        """Choose the phase. The reader is behind if its inboxes are at least half full, and Kafka has still more messages."""
        received = sum(len(work.inbox) for work in partitions)
        is_behind = received >= MOST / 2 and sum(work.run.end - work.run.position for work in partitions) > received
        gathered = sum(len(work.outbox) for work in partitions)
        was_gathering = self.is_gathering
        if not was_gathering:
            self._flush_at = monotonic() + min(pace.step_s, GATHER_S)
        self.is_gathering = is_behind and gathered <= pace.size and monotonic() < self._flush_at
        self.is_flushing = was_gathering and not self.is_gathering
        self._allows_large_steps = is_behind or (self._allows_large_steps and gathered > MOST)
