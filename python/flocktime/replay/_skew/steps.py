"""Decide whether a span was recorded before or after a clock step.

A stepped clock has one correction, called a segment, for each period between its steps. Each segment is tried on the calls and
messages (edges) near a step, and gets a cost: the less plausible the resulting latencies, the higher the cost. ``Offsets``
prefers the nearby segment with the lowest cost.
"""

from __future__ import annotations

from math import log1p
from typing import Final

from flocktime.replay._skew.evidence import Sampled
from flocktime.replay._skew.fits import CLUSTER_NS, RESPONSE_TOLERANCE_NS, Segment

#: The penalty factor for a clearly negative request latency, because a request cannot arrive before it was sent.
EARLY_REQUEST_WEIGHT: Final = 100
#: A call clearly belongs on one side of a step if the costs of the two sides differ by at least this much. For example, a latency
#: of 15 s costs about this much more than a latency of 100 ms.
CLEAR_COST: Final = 5000
#: The weight of a call between processes that share a clock. The weight is small, because the call's latencies do not show
#: whether it happened before or after a clock step. The call only helps to keep its client and its server on the same side of the
#: step.
LOCAL_WEIGHT: Final = 0.001


def cost(edge: Sampled, shift_ns: int) -> int:
    """Return a cost that measures how improbable a call's latencies are after its receiver is shifted by ``shift_ns``.

    A large latency may come from a queue or from another wrong clock, so the scale is logarithmic to limit its influence. For
    example, the cost falls more when a latency drops from 500 ms to 1 ms than when it drops from 3 s to 2.5 s.
    """
    _, request_ns, response_ns = edge
    total_ns = abs(request_ns + shift_ns)
    if request_ns + shift_ns < -RESPONSE_TOLERANCE_NS:
        total_ns *= EARLY_REQUEST_WEIGHT
    if response_ns is not None:
        total_ns += abs(response_ns - shift_ns)
    return round(1000 * log1p(total_ns / CLUSTER_NS))


def pooled_costs(times: dict[int, list[int]], segments: list[Segment], start_ns: int) -> list[int]:
    """Return one cost per segment, which measures how badly that segment fits the span that starts at ``start_ns``.

    ``times`` maps the time of each call to its cost for each segment. The costs of neighbouring calls are added up, so that the
    spans of a request move together.

    For example, if the clock was stepped by 2 s, the sum covers the call nearest to the span, and all calls within 1 s of that
    call. If the nearest call clearly favours one segment, the limit is only 0.1 s, because a long trace may have calls on both
    sides of the step.
    """
    nearest_ns = min(times, key=lambda at_ns: abs(at_ns - start_ns))
    one, other = sorted(range(len(segments)), key=lambda number: segments[number].distance_ns(start_ns))[:2]
    is_clear = abs(times[nearest_ns][one] - times[nearest_ns][other]) >= CLEAR_COST
    step_ns = abs(segments[one].at(start_ns) - segments[other].at(start_ns))
    reach_ns = step_ns // 20 if is_clear else step_ns // 2
    together = [costs for at_ns, costs in times.items() if abs(at_ns - nearest_ns) <= reach_ns]
    return [sum(costs) for costs in zip(*together, strict=True)]
