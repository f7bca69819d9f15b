"""Check the corrections against every call.

A correction is adjusted or dropped if it increases the number of out-of-order calls between any two processes.

A call is out of order if its request or its response has a negative latency that the coarser clock's resolution cannot explain.
"""

from __future__ import annotations

from collections.abc import Iterator
from statistics import median
from typing import Final

from flocktime.replay._skew.evidence import Evidence
from flocktime.replay._skew.fits import RESPONSE_TOLERANCE_NS, Segment
from flocktime.replay._skew.messages import NO_RESPONSE, Messages
from flocktime.replay._skew.offsets import Offsets, milliseconds

#: An estimated correction is not exact. So a correction that puts calls out of order may be adjusted instead of being dropped.
#: This is the limit for such an adjustment. If the adjustment varies from call to call, the limit applies to its median size.
MAX_ADJUSTMENT_NS: Final = RESPONSE_TOLERANCE_NS
#: The safety margin of an adjustment. Times are read in whole microseconds, so a latency that is adjusted to exactly zero could
#: still be slightly negative.
ROUNDING_NS: Final = 1000
#: The maximum number of calls sampled to test whether two corrections are nearly equal.
COMPARED_CALLS: Final = 100

type Pair = tuple[str, str]
type Moves = dict[str, list[Segment]]


def settled(moves: Moves, messages: Messages) -> Offsets:
    """Create ``Offsets`` from ``moves``, and pass every message that involves a stepped clock to ``settle``."""
    offsets = Offsets(moves)
    for pair in messages.by_pair:
        if any(len(moves.get(process, ())) > 1 for process in pair):
            for trace, cause_ns, request_ns, response_ns in messages.each(pair):
                offsets.settle(
                    trace, *pair, (cause_ns, request_ns, None if response_ns == NO_RESPONSE else response_ns)
                )
    return offsets


def shift_ns(offsets: Offsets, pair: Pair, trace: str, cause_ns: int, request_ns: int) -> int:
    """Return how much the corrections add to a call's request latency. The response latency shrinks by the same amount.

    Each correction is rounded to microseconds, as in the output.
    """
    cause, effect = pair
    by_us = round(offsets.by_ns(effect, trace, cause_ns + request_ns) / 1000) - round(
        offsets.by_ns(cause, trace, cause_ns) / 1000
    )
    return by_us * 1000


class OrderCheck:
    """Counts the calls of a recording that are out of order.

    Attributes:
        before: the number of out-of-order calls for each pair of processes, before any correction.
    """

    def __init__(self, evidence: Evidence, messages: Messages) -> None:
        self._evidence, self._messages = evidence, messages
        self._known: dict[tuple[object, ...], int] = {}
        self.before = self._counts({})

    def keep_order(self, offsets: Offsets) -> None:
        """Adjust or drop corrections until no pair of processes has more calls out of order than before.

        If the total number of out-of-order calls has not fallen, drop all corrections.
        """
        adjusted: set[Pair] = set()
        while True:
            after = self._counts(offsets.moves)
            pair = max(after, key=lambda pair: (after[pair] - self.before[pair], pair), default=None)
            if pair is None or after[pair] <= self.before[pair]:
                break
            adjustments = () if pair in adjusted else self._adjustments(offsets.moves, pair)
            adjusted.add(pair)
            if better := next((moves for moves in adjustments if self._counts(moves)[pair] <= self.before[pair]), None):
                offsets.moves = better
            else:
                harm = f"would put more calls from {pair[0]} to {pair[1]} out of order"
                harm += f", {after[pair]:,} instead of {self.before[pair]:,}"
                _drop(offsets, self._less_useful(offsets.moves, pair), harm)
        if sum(after.values()) >= sum(self.before.values()):
            while offsets.moves:
                _drop(offsets, min(offsets.moves), "would put no call in order")
        offsets.traces = settled(offsets.moves, self._messages).traces
        offsets.calls = len(self._messages)
        offsets.out_of_order = sum(self.before.values()), sum(self._counts(offsets.moves).values())

    def _counts(self, moves: Moves) -> dict[Pair, int]:
        """Return how many calls of each pair of processes are out of order after the corrections in ``moves``."""
        everything = frozenset((process, tuple(segments)) for process, segments in moves.items())

        def key_of(pair: Pair) -> tuple[object, ...]:
            own = [tuple(moves.get(process, ())) for process in pair]
            # If a clock was stepped, other pairs help to decide on which side of the step a call lies. The cache key must then
            # contain all corrections.
            if any(len(segments) > 1 for segments in own):
                return pair, everything
            return pair, *own

        keys = {pair: key_of(pair) for pair in self._messages.by_pair}
        if unknown := [pair for pair, key in keys.items() if key not in self._known]:
            offsets = settled(moves, self._messages)
            self._known |= {keys[pair]: self._count(offsets, pair) for pair in unknown}
        return {pair: self._known[key] for pair, key in keys.items()}

    def _count(self, offsets: Offsets, pair: Pair) -> int:
        least = -self._resolution_ns(pair)
        if all(_is_constant(offsets.moves.get(process, [])) for process in pair):
            shift = shift_ns(offsets, pair, "", 0, 0)
            latencies = self._messages.latencies(pair)
            return sum(1 for request, response in latencies if request + shift < least or response - shift < least)
        count = 0
        for trace, cause_ns, request, response in self._messages.each(pair):
            shift = shift_ns(offsets, pair, trace, cause_ns, request)
            count += request + shift < least or response - shift < least
        return count

    def _resolution_ns(self, pair: Pair) -> int:
        return max(self._evidence.processes[process].early_ns for process in pair)

    def _adjustments(self, moves: Moves, pair: Pair) -> Iterator[Moves]:
        """Yield adjusted versions of ``moves`` that may keep the calls of ``pair`` in order."""
        cause, effect = pair
        offsets = settled(moves, self._messages)
        if cause in moves and effect in moves:
            calls = self._messages.each(pair, step=self._messages.count(pair) // COMPARED_CALLS + 1)
            if median(abs(shift_ns(offsets, pair, *call[:3])) for call in calls) <= MAX_ADJUSTMENT_NS:
                yield _replaced(moves, effect, moves[cause])  # The two processes seem to share a clock.
        if not all(_is_constant(moves.get(process, [])) for process in pair):
            return
        least = -self._resolution_ns(pair)
        in_order = [latencies for latencies in self._messages.latencies(pair) if min(latencies) >= least]
        low, high = least - min(request for request, _ in in_order), min(response for _, response in in_order) - least
        shift = shift_ns(offsets, pair, "", 0, 0)
        change_ns = min(max(shift, low + ROUNDING_NS), high - ROUNDING_NS) - shift
        for process, sign in ((effect, 1), (cause, -1)):
            if process in moves and abs(change_ns) <= min(MAX_ADJUSTMENT_NS, abs(moves[process][0].by_ns) / 4):
                yield _replaced(moves, process, [_shifted(moves[process][0], sign * change_ns)])

    def _less_useful(self, moves: Moves, pair: Pair) -> str:
        """Return the process in ``pair`` whose correction should be dropped, so that the fewest calls remain out of order."""
        moved = [process for process in pair if process in moves]
        return min(moved, key=lambda process: sum(self._counts(_replaced(moves, process, [])).values()))


def _is_constant(segments: list[Segment]) -> bool:
    return not segments or (len(segments) == 1 and not segments[0].slope)


def _shifted(segment: Segment, change_ns: int) -> Segment:
    by_ns = round(segment.by_ns / 1000) * 1000 + change_ns
    at_least_ns, at_most_ns = min(segment.at_least_ns, by_ns), max(segment.at_most_ns, by_ns)
    return segment._replace(by_ns=by_ns, at_least_ns=at_least_ns, at_most_ns=at_most_ns)


def _replaced(moves: Moves, process: str, segments: list[Segment]) -> Moves:
    """Return a copy of ``moves`` in which the clock of ``process`` has the correction ``segments``.

    Processes that share a clock share the same list object, so they all change.
    """
    found = {other: segments if own is moves[process] else own for other, own in moves.items()}
    return {other: own for other, own in found.items() if own}


def _drop(offsets: Offsets, process: str, reason: str) -> None:
    segments = offsets.moves[process]
    kept = _replaced(offsets.moves, process, [])
    offsets.doubtful |= dict.fromkeys(offsets.moves.keys() - kept.keys(), segments)
    offsets.moves = kept
    amount = milliseconds(round(max(abs(segment.by_ns) for segment in segments) / 1000))
    offsets.notes.append(f"moving {process} by {amount} {reason}: its times were not changed")
