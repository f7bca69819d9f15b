"""The warning of a process whose timestamps are ahead of its own time source. Its peers would blame right OS clocks."""

from __future__ import annotations

import logging
from datetime import timedelta
from typing import Final

from flocktime import Clock, ClockError
from flocktime._common.quoting import printable
from flocktime._process.monotonic import monotonic_ns
from flocktime.integrations._shared import notices
from flocktime.integrations._shared.refusals import PERIOD_S

#: Reading the lead costs as much as a header, so it is read only so often.
_CHECK_EVERY_NS: Final = 1_000_000_000
#: A clock may have merged a timestamp at the limit, just before a flock lowered that limit.
_MIN_LEAD: Final = timedelta(seconds=0.5)
_next_check_ns = 0


def warn_if_ahead(clock: Clock) -> None:
    """Log a warning, at most once per minute, if the clock is ahead by more than its drift limit."""
    global _next_check_ns
    now_ns = monotonic_ns()
    if now_ns < _next_check_ns:
        return
    _next_check_ns = now_ns + _CHECK_EVERY_NS
    try:
        ahead, limit = clock.ahead_by, clock.max_drift
    except ClockError:
        return  # the next timestamp fails with the same error, which its caller reports
    if limit is None or ahead <= max(limit, _MIN_LEAD):
        return
    _next_check_ns = now_ns + int(PERIOD_S * 1e9)
    notices.log(
        logging.WARNING,
        "the timestamps of %s are %.1f s ahead of its own time, probably because its clock was fast and has been set back. "
        "Peers with a drift limit of %g s reject them for another %.1f s, so events may be out of order. Wait, or start a new "
        "epoch (docs/operations/runbook-wrong-clock.md). A restart without a host page also helps, but new events then "
        "sort before earlier events.",
        printable(clock.name) if clock.name else "this process",
        ahead.total_seconds(),
        limit.total_seconds(),
        (ahead - limit).total_seconds(),
    )
