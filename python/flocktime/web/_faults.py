"""Remembers the faults of peers that are no longer heard."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from flocktime.flock._problems import SILENT_ROUNDS
from flocktime.flock.status import FlockStatus
from flocktime.web._clocks import ClockRow, polls_in_turn

#: A fault is kept for at most this many rounds after its peer was last heard, unless the member still tracks that peer.
_KEPT_ROUNDS: Final = 3600


class _Fault(NamedTuple):
    row: ClockRow
    round: int  # the latest round in which the peer was heard
    is_down: bool = False  # whether the peer has since been polled in vain


class Faults:
    """The latest row of each peer that had a fault when it was last heard.

    A member of a large flock polls only some of its peers, so a faulty peer can be unheard for hundreds of rounds. Silence is no
    evidence of a repair.
    """

    def __init__(self) -> None:
        self._faults: dict[str, _Fault] = {}
        self._epoch = 0

    def update(self, status: FlockStatus, rows: Sequence[ClockRow]) -> None:
        """Take a new sample. ``rows`` is the result of ``clock_rows``."""
        heard = {row.key: _Fault(row, status.round) for row in rows[1:] if row.offset_us is not None}
        unanswered_rounds = {peer.name: peer.unanswered_rounds for peer in status.peers}
        faults = {}
        for key, (row, heard_round, was_down) in (self._faults | heard).items():
            # The member forgets a silent peer after a while. If that peer was down, it has probably been retired.
            if key not in unanswered_rounds and (was_down or status.round - heard_round > _KEPT_ROUNDS):
                continue
            if key not in heard and _has_left_the_list(status, unanswered_rounds.get(key, 0)):
                continue
            # A new epoch sorts after all earlier timestamps, so they are no longer in the future.
            is_in_future = row.is_in_future and status.epoch == self._epoch
            kept = replace(row, is_in_future=is_in_future, is_remembered=key not in heard)
            if kept.has_fault:
                faults[key] = _Fault(kept, heard_round, was_down or unanswered_rounds.get(key, 0) >= SILENT_ROUNDS)
        self._faults = faults  # a new dictionary, because other threads read the old one
        self._epoch = status.epoch

    def restored(self, status: FlockStatus, rows: Sequence[ClockRow]) -> list[ClockRow]:
        """Return the rows, with the last known row in place of each unheard peer that had a fault."""
        if not status.voters:  # The member's own isolation is the news then.
            return list(rows)
        heard = {row.key for row in rows if row.offset_us is not None}
        remembered = {
            key: replace(fault.row, is_remembered=True)
            for key, fault in self._faults.items()
            # Rejections are known only from samples, so a peer that has just returned is cleared by the next sample.
            if key not in heard or fault.row.is_remembered
        }
        return [*(row for row in rows if row.key not in remembered), *remembered.values()]


def _has_left_the_list(status: FlockStatus, unanswered_rounds: int) -> bool:
    """Whether an unheard peer was removed from ``peers``. A member of a small flock polls all listed peers."""
    return not unanswered_rounds and not polls_in_turn(status)
