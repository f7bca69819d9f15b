"""Check the witnesses of a clock's correction. A witness is a partner whose calls are out of order without the correction.

The check is needed because a witness may be wrong itself. If only a few calls show that the witness's clock has stepped or
drifted, the error goes unnoticed. The witness then counts as right, and its partners look wrong.
"""

from __future__ import annotations

from heapq import nsmallest
from statistics import median
from typing import Final

from flocktime.replay._skew import fits
from flocktime.replay._skew.clocks import Clocks, Placed
from flocktime.replay._skew.fits import MIN_CALLS

#: A witness is compared with at most this many clocks. Otherwise the cost is quadratic for a gateway with many partners.
MAX_ASKED: Final = 16
#: A message counts as prompt if its uncorrected latency is at least 0, and less than this fraction of the clock's correction.
PROMPT_SHARE: Final = 0.1


def has_credible_witness(clocks: Clocks, clock: str, placed: Placed, right: set[str]) -> bool:
    """Return whether some partner confirms the correction of ``clock``, and does not appear to be wrong itself.

    The reference clocks in ``right``, and partners that have a correction of their own, are trusted without that check.
    """
    for partner in clocks.partners[clock] & placed.keys():
        calls = fits.allowed(*clocks.seen(clock, {partner: placed[partner]}))
        times = [at for at, least, most in calls if not least <= 0 <= most and fits.correction(placed[clock], at)]
        if not times:
            continue
        if partner in right or placed[partner]:
            return True
        by_ns = median(fits.correction(placed[clock], at) for at in times)
        asked = nsmallest(
            MAX_ASKED, (other for other in clocks.partners[partner] if other != clock and other in placed)
        )
        others = {other: placed[other] for other in asked}
        if not _seems_wrong(clocks, partner, others, by_ns, (min(times), max(times))):
            return True
    return False


def _seems_wrong(clocks: Clocks, witness: str, others: Placed, offset_ns: float, period: tuple[float, float]) -> bool:
    """Return whether the witness's own clock seems wrong during ``period``.

    If the corrected clock was right after all, the witness itself is off by ``offset_ns``. To test this, each call between
    the witness and the clocks in ``others`` can vote:

    - A call votes "wrong" if it shows more than half of that offset.
    - A call votes "right" if it allows an offset of zero, but rules out ``offset_ns``.
    """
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


def was_right_at_times(clocks: Clocks, clock: str, placed: Placed) -> bool:
    """Return whether a corrected clock appears to have been right for a while, for example before an undetected step.

    This test applies only if the correction has no steps, and the clock exchanges nothing but one-way messages. The clock appears
    to have been right if several messages arrive promptly without the correction.

    A message can also seem prompt by chance. If the receiver's clock is 10 s behind, a message that was queued for 10 s seems
    to arrive at once. But a message that was queued for 9 s then seems *slightly early*, with a latency of -1 s. So each
    slightly early message raises the required number of prompt messages by two.
    """
    if clocks.answered[clock] or len(placed[clock]) > 1:
        return False
    by_ns = placed[clock][0].by_ns
    incoming, outgoing = clocks.seen(clock, placed)
    messages = incoming if by_ns > 0 else outgoing
    prompt = sum(0 <= latency < PROMPT_SHARE * abs(by_ns) for _, latency, _ in messages)
    slightly_early = sum(-abs(by_ns) / 2 <= latency < 0 for _, latency, _ in messages)
    return prompt >= MIN_CALLS + 2 * slightly_early
