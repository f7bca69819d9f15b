"""Estimate the corrections when the user has named reference clocks, which are assumed to be right.

Calls with responses bound a clock's offset from both sides. A one-way message bounds the offset from only one side, because the
message may have been queued for any length of time. So clocks that are connected to the reference only through a queue need
another rule. The search prefers to correct as few of these clocks as possible, unless the messages contradict that choice.
"""

from __future__ import annotations

from flocktime.replay._skew import fits
from flocktime.replay._skew.clocks import MAX_PLACEMENTS, Clocks, Placed, corrected


def placed_by_reference(clocks: Clocks, right: set[str]) -> Placed:
    """Try placements (sets of corrections) that leave the reference clocks in ``right`` unchanged, and return the best."""
    best, tried = clocks.placed(right), set[str]()
    for _ in range(MAX_PLACEMENTS):
        untied = corrected(best).keys() - _tied_to(clocks, right) - tried
        candidates = sorted(clock for clock in untied if clocks.answered[clock])
        if not candidates:
            break
        candidate = max(candidates, key=lambda clock: len(clocks.answered[clock]))
        tried.add(candidate)
        other = clocks.placed(right | {candidate})
        if _is_better(clocks, other, best):
            best, right = other, right | {candidate}
    return best


def _is_better(clocks: Clocks, one: Placed, other: Placed) -> bool:
    """Return whether ``one`` is a better placement (set of corrections) than ``other``.

    ``one`` loses if it has more contradictions. Otherwise the placement that corrects fewer clocks wins. In a tie, ``one`` wins
    if its fastest one-way messages have a lower total latency (see ``Clocks.fastest_messages``).
    """
    if _count_contradictions(clocks, one) > _count_contradictions(clocks, other):
        return False
    if len(corrected(one)) == len(corrected(other)):
        return clocks.fastest_messages(one) < clocks.fastest_messages(other)
    return len(corrected(one)) < len(corrected(other))


def _tied_to(clocks: Clocks, right: set[str]) -> set[str]:
    """Return the clocks in ``right``, and every clock that is connected to them by a chain of calls with responses."""
    found, latest = set(right), right
    while latest:
        latest = {partner for clock in latest for partner in clocks.answered[clock]} - found
        found |= latest
    return found


def _count_contradictions(clocks: Clocks, placed: Placed) -> int:
    """Return the number of (sender, receiver) pairs of clocks whose sampled calls contradict the corrections.

    A pair counts if at least ``MIN_CALLS`` requests are clearly out of order after the corrections. It also counts if most of
    its calls have a response that is clearly out of order.
    """
    count = 0
    for clock, segments in placed.items():
        for partner in clocks.partners[clock] & placed.keys():
            incoming, _ = clocks.seen(clock, {partner: placed[partner]})
            calls = [(least, -fits.correction(segments, at), most) for at, least, most in fits.allowed(incoming, [])]
            early = sum(offset > most for _, offset, most in calls)
            late = sum(offset < least for least, offset, _ in calls)
            if early >= fits.MIN_CALLS or 2 * late > len(calls):
                count += 1
    return count
