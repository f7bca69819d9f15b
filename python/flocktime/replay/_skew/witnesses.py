"""Check the witnesses of a correction: the partners whose calls are out of order without it.

A step or a drift goes unnoticed if few calls show it. That clock then counts as right, and makes its partners look wrong.
"""

from __future__ import annotations

from statistics import median
from typing import Final

from flocktime.replay._skew import fits
from flocktime.replay._skew.clocks import Clocks, Placed
from flocktime.replay._skew.fits import MIN_CALLS, Call

#: Messages are prompt if they take less than this share of a correction.
PROMPT_SHARE: Final = 0.1


def has_credible_witness(clocks: Clocks, clock: str, placed: Placed, right: set[str]) -> bool:
    """Whether a partner shows that ``clock`` needs its correction, and is not under the same suspicion itself.

    The clocks in ``right`` are beyond suspicion.
    """
    for partner in clocks.partners[clock] & placed.keys():
        incoming, outgoing = clocks.seen(clock, {partner: placed[partner]})
        times = [at for at, least, most in fits.allowed(incoming, outgoing) if not least <= 0 <= most]
        times = [at for at in times if fits.correction(placed[clock], at)]
        if not times:
            continue
        by_ns = median(fits.correction(placed[clock], at) for at in times)
        if not clocks.answered[clock] and _was_right_at_times(incoming if by_ns > 0 else outgoing, abs(by_ns)):
            continue
        if partner in right or placed[partner]:
            return True
        others = {other: placed[other] for other in clocks.partners[partner] & placed.keys() - {clock}}
        if not _seems_wrong(clocks, partner, others, by_ns, (min(times), max(times))):
            return True
    return False


def _seems_wrong(clocks: Clocks, witness: str, others: Placed, offset_ns: float, period: tuple[float, float]) -> bool:
    """Whether most calls with other clocks show that the witness had at least half of this offset during a period."""
    first_ns, last_ns = period
    wrong = right = 0
    for at, least, most in fits.allowed(*clocks.seen(witness, others), shown=True):
        if not first_ns <= at <= last_ns:
            continue
        if least > offset_ns / 2 > 0 or most < offset_ns / 2 < 0:
            wrong += 1
        elif least <= 0 <= most and not least <= offset_ns <= most:
            right += 1
    return wrong > right


def _was_right_at_times(messages: list[Call], by_ns: float) -> bool:
    """Whether many one-way messages arrive promptly without a correction, as they do until a clock is stepped.

    With a constant offset, these messages would have waited for just that offset, and more of them a little less.
    """
    prompt = sum(0 <= latency < PROMPT_SHARE * by_ns for _, latency, _ in messages)
    slightly_early = sum(-by_ns / 2 <= latency < 0 for _, latency, _ in messages)
    return prompt >= MIN_CALLS + 2 * slightly_early
