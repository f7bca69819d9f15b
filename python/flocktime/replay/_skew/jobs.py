"""Distinguish delayed jobs from synchronous calls. Both are recorded as a client span with a server span.

A workflow engine may start its "server" span long after the client span has ended. A single job can look exactly like a call to a
server whose clock is ahead. But many jobs show a pattern, because the client does not wait for them. A job that starts 1 ms later
also ends 1 ms later relative to its client, so its response latency shrinks as its request latency grows. In real calls, the two
latencies are usually independent, or grow together under load.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Sequence
from itertools import pairwise
from math import sqrt
from statistics import correlation, median
from typing import Final

from flocktime.replay._skew.evidence import Sampled

#: The minimum number of calls needed to measure a correlation.
MIN_JOBS: Final = 6
#: ``Evidence`` drops a call's response if the server span lasts longer than the client span. If less than this fraction of the
#: calls keep their response, the client probably does not wait, which is a sign of delayed jobs. The remaining responses were
#: then kept only by chance. See ``are_jobs`` for the other conditions.
MIN_ANSWERED_SHARE: Final = 1 / 3
#: Another sign of delayed jobs is that the request and response latencies change in opposite directions from call to call. The
#: rank correlation of the changes must be below ``MAX_CORRELATION``, and more than ``STANDARD_ERRORS`` standard errors from zero.
#: ``are_jobs`` underestimates the standard error, because successive changes are not independent. So 4 estimated standard errors
#: correspond to about 3 real standard errors.
MAX_CORRELATION: Final = -0.3
STANDARD_ERRORS: Final = 4


def are_jobs(calls: Collection[Sampled], resolution_ns: int) -> bool:
    """Return whether the server spans are delayed jobs, which end after their clients because the clients do not wait.

    One sign of delayed jobs is a negative correlation between request and response latencies. Rounding by a coarse clock has the
    same effect, so the correlation is used only if the request latencies vary by more than the clock's resolution.
    """
    answered = [(at, request, response) for at, request, response in calls if response is not None]
    late = sorted((at, request, response) for at, request, response in answered if response < 0)
    if 2 * len(late) <= len(answered) or len(calls) < MIN_JOBS:
        return False
    if len(answered) < MIN_ANSWERED_SHARE * len(calls):
        return True
    changes = _changes(late)
    if len(changes) < MIN_JOBS - 1:
        return False
    requests, responses = zip(*changes, strict=True)
    if median(map(abs, requests)) * 1000 <= resolution_ns or len(set(requests)) == 1 or len(set(responses)) == 1:
        return False
    found = correlation(_ranks(requests), _ranks(responses))
    standard_error = sqrt(max(0, 1 - found**2) / (len(changes) - 2))
    return found < min(MAX_CORRELATION, -STANDARD_ERRORS * standard_error)


def _changes(calls: Sequence[tuple[int, int, int]]) -> list[tuple[int, int]]:
    """Return the change of both latencies from each call to the next, in microseconds.

    A pair of calls with the same start time is skipped. Clock drift is subtracted, because it would affect every change. A clock
    step is not subtracted, but it usually affects only one change.
    """
    steps = [[b - a for a, b in zip(*pair, strict=True)] for pair in pairwise(calls) if pair[0][0] < pair[1][0]]
    gain = median([(request - response) / 2 / passed for passed, request, response in steps] or [0])
    return [
        (round((request - gain * passed) / 1000), round((response + gain * passed) / 1000))
        for passed, request, response in steps
    ]


def _ranks(values: Sequence[int]) -> list[int]:
    ordered = sorted(values)
    return [bisect_left(ordered, value) for value in values]
