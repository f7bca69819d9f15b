"""Tell delayed jobs from calls, although both are recorded as a client with a server.

A workflow engine starts its "server" long after the client has ended. One such pair of spans looks exactly like a call to a
server whose clock is ahead. Many of them do not, because a client waits for its server, but not for a job. A job that starts
a millisecond later also ends a millisecond later after its client, so its response latency shrinks as its request latency
grows. The two latencies of real calls are independent, or grow together under load.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Sequence
from itertools import pairwise
from math import sqrt
from statistics import correlation, median
from typing import Final

from flocktime.replay._skew.evidence import Sampled

#: Fewer calls show no correlation.
MIN_JOBS: Final = 6
#: If most servers work longer than their clients wait, the others fit into their clients only by chance.
MIN_ANSWERED_SHARE: Final = 1 / 3
#: The latencies of jobs have a rank correlation below this value, and it is so many standard errors from zero. Successive changes
#: are not independent, so four of these errors are about three true ones.
MAX_CORRELATION: Final = -0.3
STANDARD_ERRORS: Final = 4


def are_jobs(calls: Collection[Sampled], resolution_ns: int) -> bool:
    """Whether the servers that ended after their clients are jobs, for which those plainly did not wait.

    A coarse clock also adds to one latency what it takes from the other, so the requests must vary by more than its resolution.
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
    """How both latencies change from one call to the next, in microseconds. A step of a clock changes only one pair.

    A drift would change all, so it is taken out.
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
