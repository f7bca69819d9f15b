"""Finds the peers whose timestamps are in the future, although their clocks may agree with the flock."""

from __future__ import annotations

from typing import Final

from flocktime._common.stats import ClockStats
from flocktime.flock._split import far_limit_us
from flocktime.flock.status import FlockStatus

#: The report ends after this many rounds without a rejected timestamp.
_QUIET_ROUNDS: Final = 8


class Rejections:
    """Tracks whose timestamps a member's clock is rejecting as too far ahead.

    Every packet of a synchronised peer contains a timestamp, so the rejections last as long as the fault.
    ``ClockStats.refused_nodes`` alone would blame a peer for ten minutes after the repair.

    Attributes:
        nodes: The node ids of the rejected clocks.
    """

    def __init__(self) -> None:
        self.nodes: tuple[int, ...] = ()
        self._count = 0
        self._latest_round = 0
        self._was_with_flock = True

    def update(self, status: FlockStatus, stats: ClockStats) -> None:
        """Take a new sample of the member's status and of its clock's counters."""
        is_with_flock = status.offset_us is not None and abs(status.offset_us) <= far_limit_us(status)
        if not (is_with_flock and self._was_with_flock):
            self.nodes = ()  # A clock that is behind rejects correct timestamps too.
        elif stats.refused_drift > self._count:
            self.nodes = stats.refused_nodes
            self._latest_round = status.round
        elif status.round - self._latest_round > _QUIET_ROUNDS:
            self.nodes = ()
        self._count = stats.refused_drift
        self._was_with_flock = is_with_flock
