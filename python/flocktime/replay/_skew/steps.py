"""Weigh the evidence for the side of a clock step on which a span lies.

Each edge near the step gives every segment of the clock a cost. ``Offsets`` moves the span by the segment with the lowest cost.
"""

from __future__ import annotations

from math import log1p
from typing import Final

from flocktime.replay._skew.evidence import Sampled
from flocktime.replay._skew.fits import CLUSTER_NS, RESPONSE_TOLERANCE_NS, Segment

#: A negative request latency is multiplied by this factor, because a request cannot arrive before it was sent.
EARLY_REQUEST_WEIGHT: Final = 100
#: An edge clearly favours a segment if its costs differ by at least this much, which is a factor of 150 in latency.
CLEAR_COST: Final = 5000
#: A call within one clock does not show which segment is true. Its small weight only keeps its two ends together.
LOCAL_WEIGHT: Final = 0.001


def cost(edge: Sampled, shift_ns: int) -> int:
    """How improbable the latencies of a call are after its receiver was shifted.

    The scale is logarithmic. So a call that takes 1 ms instead of 500 ms outweighs a message that waits for 2.5 s instead of 3 s,
    and a call to another wrong clock, which fits no correction.
    """
    _, request_ns, response_ns = edge
    total_ns = abs(request_ns + shift_ns)
    if request_ns + shift_ns < -RESPONSE_TOLERANCE_NS:
        total_ns *= EARLY_REQUEST_WEIGHT
    if response_ns is not None:
        total_ns += abs(response_ns - shift_ns)
    return round(1000 * log1p(total_ns / CLUSTER_NS))


def pooled_costs(times: dict[int, list[int]], segments: list[Segment], start_ns: int) -> list[int]:
    """The cost of each segment for a span.

    The edges within half a step decide together, so that a request stays whole. But a long trace may extend over a step, so an
    edge that is clear by itself shares the decision only with its close neighbours.
    """
    nearest_ns = min(times, key=lambda at_ns: abs(at_ns - start_ns))
    one, other = sorted(range(len(segments)), key=lambda number: segments[number].distance_ns(start_ns))[:2]
    is_clear = abs(times[nearest_ns][one] - times[nearest_ns][other]) >= CLEAR_COST
    step_ns = abs(segments[one].at(start_ns) - segments[other].at(start_ns))
    reach_ns = step_ns // 20 if is_clear else step_ns // 2
    together = [costs for at_ns, costs in times.items() if abs(at_ns - nearest_ns) <= reach_ns]
    return [sum(costs) for costs in zip(*together, strict=True)]
