"""Decides how long an overdue message keeps waiting for a dependency whose log is still advancing.

A busy log looks the same whether the dependency is at the end of a backlog or will never arrive. The buffer can only estimate
whether the log is fast enough to reach the dependency before the deadline. If the log is too slow, the message would be
delivered out of order anyway, so it stops waiting. With ``max_backlog_wait``, the program sets the deadline, and the buffer does
not estimate the log's pace.
"""

from __future__ import annotations

from datetime import timedelta
from math import inf, sqrt
from typing import Final

from flocktime._common.arguments import seconds
from flocktime._common.errors import short_repr
from flocktime._process.log import logger
from flocktime.order._causal.held import Held
from flocktime.order.delivery import Log

#: By default, a message waits at most ``MAX_WAITS * max_wait`` for a log that is still advancing. The wait needs a limit, because
#: the dependency may not exist.
MAX_WAITS: Final = 120
#: A log cannot count as too slow until the message has waited for ``TRIAL_WAITS * max_wait``, because a consumer may be slow
#: when it starts on a backlog.
TRIAL_WAITS: Final = 2
#: If a log's position is at least this large, it is probably not a message count, so the log's pace is not estimated. For
#: example, a position in a Redis stream encodes a time.
MAX_COUNT: Final = 10**12
_EXTENDED: Final = "extended wait"


def longest_wait(max_wait: float, max_backlog_wait: float | timedelta | None) -> float:
    """Return the longest total time that a message may wait for an advancing log, in seconds."""
    if max_backlog_wait is None:
        return MAX_WAITS * max_wait
    longest = seconds("max_backlog_wait", max_backlog_wait)
    if longest < max_wait:
        raise ValueError(
            f"max_backlog_wait must be at least max_wait ({max_wait:g} s), got {longest:g}. Raise it, or lower max_wait"
        )
    return longest


def on_schedule_until(held: Held, dependency: str, position: int, origin: Log, max_wait: float) -> float:
    """Return the time at which the log will count as too slow to reach ``position``, unless it advances further.

    The log's progress is compared with a schedule. Consumers warm up and brokers deliver in bursts, so the schedule starts slowly
    and accelerates evenly. For example, after a tenth of the longest wait, the log only needs to be a hundredth of the way
    to ``position``.
    """
    if origin.arrived >= MAX_COUNT:
        return inf
    start = max(held.applied[dependency], origin.start)
    covered = max(0, origin.arrived - start) / (position - start)
    # Exclude the latest outage, such as a handler that waited for its database, because it does not reflect the log's pace.
    stopped_at, resumed_at = origin.standstill
    outage = max(0.0, resumed_at - max(stopped_at, held.since))
    return held.since + outage + max(TRIAL_WAITS, sqrt(covered) * MAX_WAITS) * max_wait


def warn_of_extended_wait(lane: str, position: int, origin: Log, max_wait: float, longest: float) -> None:
    """Warn that a lane is blocked for longer than ``max_wait``. The warning appears once for each awaited log."""
    if _EXTENDED not in origin.warnings:
        origin.warnings += (_EXTENDED,)
        logger().warning(
            "CausalBuffer holds a message of %s for longer than max_wait (%g s), because it needs position %d of %s, "
            "which is at %d and may have a backlog. The message waits for up to %g s. "
            "Set max_backlog_wait to the time that your longest backlog takes. "
            "If that position will never arrive, check whether the log was created again.",
            short_repr(lane),
            max_wait,
            position,
            short_repr(origin.name),
            origin.arrived,
            longest,
        )
