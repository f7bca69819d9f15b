"""Finds the peers whose timestamps are in the future, although their clocks may agree with the flock."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import dropwhile
from operator import attrgetter
from typing import Final

from flocktime._common.stats import ClockStats
from flocktime.flock._split import far_limit_us
from flocktime.flock.status import FlockStatus

#: The report about a node ends after this many rounds without a rejected timestamp. A peer must also have been heard since.
_QUIET_ROUNDS: Final = 8


class Rejections:
    """Tracks whose timestamps a member's clock is rejecting as too far ahead.

    Every packet of a synchronised peer contains a timestamp, so the rejections last as long as the fault.
    ``ClockStats`` contains only their total, and the nodes of the last ten minutes in the order of their latest rejection.
    A node is therefore blamed only if two consecutive samples prove that it was rejected between them.

    Attributes:
        nodes: The node ids of the rejected clocks.
        unconfirmed: The node ids that were rejected earlier, and may still be. A client that is rejected more often than
            a peer is nearly always last in the order, which hides the peer's rejections. If this member's own clock is
            far from the flock, all its rejections are unconfirmed.
    """

    def __init__(self) -> None:
        self.nodes: frozenset[int] = frozenset()
        self.unconfirmed: frozenset[int] = frozenset()
        self._stats: ClockStats | None = None
        self._epoch = 0
        self._was_with_flock = False
        self._proven: dict[int, int] = {}  # the latest round in which a node was certainly rejected
        self._possible: dict[int, int] = {}  # the latest round in which a node may have been rejected

    def update(self, status: FlockStatus, stats: ClockStats) -> None:
        """Take a new sample of the member's status and of its clock's counters."""
        is_with_flock = status.offset_us is not None and abs(status.offset_us) <= far_limit_us(status)
        if self._stats is None:
            self._possible = dict.fromkeys(stats.refused_nodes, status.round)
        elif status.epoch != self._epoch:
            # A new epoch sorts after all earlier timestamps, so it ends the fault.
            self._proven, self._possible = {}, {}
        elif stats.refused_drift > self._stats.refused_drift:
            proven = _rejected_between(self._stats.refused_nodes, stats.refused_nodes)
            if stats.refused_drift - self._stats.refused_drift > len(proven):
                self._possible |= {node: status.round for node in stats.refused_nodes if node in self._possible}
            self._possible |= dict.fromkeys(proven, status.round)
            self._proven |= dict.fromkeys(proven, status.round)
        if not (is_with_flock and self._was_with_flock):
            self._proven = {}  # A clock that is behind rejects correct timestamps too.
        if status.offset_us is not None and status.offset_us > status.max_drift_us:
            self._possible = {}  # This clock is so far behind that it rejects every peer.
        self._proven = _recent(self._proven, status)
        self._possible = _recent(self._possible, status)
        self.nodes = frozenset(self._proven)
        self.unconfirmed = frozenset(self._possible) - self.nodes
        self._stats = stats
        self._epoch = status.epoch
        self._was_with_flock = is_with_flock


def _rejected_between(before: Sequence[int], after: Sequence[int]) -> Sequence[int]:
    """Return the nodes that were certainly rejected between two samples of ``refused_nodes``, given that some node was."""
    # A rejection moves its node to the end, so only the leading nodes that kept their order can have been quiet.
    # Each test with ``in`` consumes the iterator up to its match, so it finds only nodes that are still in the same order.
    remaining = iter(before)
    moved = list(dropwhile(lambda node: node in remaining, after))
    return moved or after[-1:]


def _recent(rounds: dict[int, int], status: FlockStatus) -> dict[int, int]:
    """Return the entries whose report continues. A silent peer cannot be rejected, so its silence does not count."""
    # A member can be known at several addresses. The address that was heard last overwrites the others.
    peers = sorted(status.peers, key=attrgetter("silent_rounds"), reverse=True)
    heard_rounds = {peer.node: status.round - peer.silent_rounds for peer in peers}
    return {node: at for node, at in rounds.items() if heard_rounds.get(node, status.round) - at <= _QUIET_ROUNDS}
