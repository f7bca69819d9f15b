"""Estimate the correction of one clock from its calls with clocks whose errors are known.

A request reaches the server after it leaves the client, so it bounds the offset between the two clocks from one side. The
response bounds the offset from the other side.

A request is reliable, but a single response is not: servers may close their spans late, and clients may give up without reporting
an error. Both make the response latency seem too low, by varying amounts. In contrast, the fastest real responses have similar
latencies, which form a cluster. So ``_ranges`` searches upwards from the lowest latency for a large cluster, and derives the
bound from that cluster. It first looks for clusters that are one millisecond wide, and then for wider clusters.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import accumulate
from math import inf
from statistics import median_low
from typing import Final, NamedTuple

#: The tolerance of an offset bound that is derived from a request, in nanoseconds.
REQUEST_TOLERANCE_NS: Final = 500_000
#: The tolerance for a response. It is larger, because some servers close their span shortly after sending the response.
RESPONSE_TOLERANCE_NS: Final = 3_000_000
#: The expected spread of the latencies of a server's fastest responses, in nanoseconds.
CLUSTER_NS: Final = 1_000_000
#: Scattered response latencies give an imprecise bound on the offset. The search for clock steps and drift uses that bound only
#: if its uncertainty is below ``MAX_SCATTER_NS``.
MAX_SCATTER_NS: Final = 15_000_000
#: An offset is normally estimated as the middle of its possible range. But a queue or a streamed response can make that range
#: *wide*: wider than its distance from zero. A nonzero estimate of a constant offset then stays within ``WIDE_RANGE_NS`` of the
#: end that is nearer to zero. For example, a range of 10 to 50 ms gives an estimate of 12 ms.
WIDE_RANGE_NS: Final = 2_000_000
#: A server stall, such as a garbage collection pause, is assumed to be shorter than this. A stall can look like a clock offset.
MAX_STALL_NS: Final = 1_000_000_000
#: The minimum number of calls that counts as evidence.
MIN_CALLS: Final = 3
#: The largest drift rate that is fitted to a clock: 500 ppm.
MAX_DRIFT: Final = 500e-6
#: Clock steps below ``MIN_STEP_NS`` count as small. A fit is rejected if a small step is within ``MIN_STEP_INTERVAL_NS`` of
#: another step, or of the start or end of the observed period. Real small steps are rare, but calls that wait for each other can
#: look like frequent steps.
MIN_STEP_NS: Final = 100_000_000
MIN_STEP_INTERVAL_NS: Final = 60_000_000_000
#: To track an offset over time, its possible range is computed for successive blocks of calls. This is the usual block size.
CALLS_PER_RANGE: Final = 16
#: A correction has one segment for each period between clock steps. If it has more than two segments, ``fitted`` requires at
#: least this many offset ranges per segment, on average. For example, 20 ranges allow at most 5 segments. If more segments are
#: needed, the calls probably come from many different clocks, such as the clocks of browsers.
RANGES_PER_SEGMENT: Final = 4
#: Among the calls that either support or contradict a correction, at most this fraction may contradict it.
MAX_CONTRADICTING_SHARE: Final = 0.05
FOREVER: Final = 1 << 62

#: The true time of a call, and the apparent latencies of its request and its response. A message has no response.
type Call = tuple[float, float, float | None]


class Segment(NamedTuple):
    """The correction for the times that a clock recorded from ``since_ns`` to ``until_ns``.

    A time is moved by ``by_ns + slope * (time - since_ns)``.

    ``at_least_ns`` and ``at_most_ns`` are the bounds that the evidence puts on ``by_ns``. A missing bound is stored as
    ``-FOREVER`` or ``FOREVER``. If ``slope`` is not 0, the bounds may refer to a time other than ``since_ns``, so ``by_ns`` can
    lie outside them.
    """

    since_ns: int
    until_ns: int
    by_ns: int
    slope: float
    at_least_ns: int
    at_most_ns: int

    def at(self, time_ns: int) -> int:
        """Return the nanoseconds to add to the recorded time ``time_ns``."""
        return self.by_ns + round(self.slope * (time_ns - self.since_ns)) if self.slope else self.by_ns

    def at_true(self, true_ns: int) -> int:
        """Return the correction of the time that the clock recorded at the true time ``true_ns``."""
        if not self.slope:
            return self.by_ns
        elapsed_ns = true_ns - self.by_ns - self.since_ns
        # The slope refers to recorded time. Each recorded nanosecond lasts 1 + slope true nanoseconds.
        return self.by_ns + round(self.slope / (1 + self.slope) * elapsed_ns)

    def distance_ns(self, time_ns: int) -> int:
        """Return how far a recorded time lies outside this segment, or 0 if it lies inside."""
        return max(self.since_ns - time_ns, time_ns - self.until_ns, 0)


#: ``fitted`` returns these segments if the calls do not seem to come from a single clock. The segments change no times, but count
#: as several corrections when placements are compared.
NO_SINGLE_CLOCK: Final = (Segment(-FOREVER, FOREVER, 0, 0, -FOREVER, FOREVER),) * RANGES_PER_SEGMENT


class _Range(NamedTuple):
    """The bounds of a clock's offset at the time ``at_ns``.

    The offset probably lies between ``low`` and ``high``. ``least`` and ``most`` are wider bounds, which include a tolerance for
    measurement errors.
    """

    at_ns: float
    low: float = -inf
    high: float = inf
    least: float = -inf
    most: float = inf

    def reversed(self) -> _Range:
        """Return the range of the negated offset."""
        return _Range(self.at_ns, -self.high, -self.low, -self.most, -self.least)

    @property
    def middle(self) -> float:
        """The most probable offset.

        It is 0 if the range allows 0, and otherwise normally the middle of the range. If the range is wider than its distance
        from 0, a nonzero result is at most ``WIDE_RANGE_NS`` from the end that is nearer to 0.
        """
        if self.least <= 0 <= self.most:
            return 0
        half = _half(self.low, self.high)
        return self.low + half if self.least > 0 else self.high - half


def _half(low: float, high: float) -> float:
    """Return half the width of an offset range. For a wide range, return at most ``WIDE_RANGE_NS`` (see that constant).

    ``_Range.middle`` puts a nonzero estimate at this distance from the end that is nearer to zero. The result is negative if
    measurement errors have put ``low`` above ``high``.
    """
    width = high - low
    return width / 2 if width < min(abs(low), abs(high)) else min(width / 2, WIDE_RANGE_NS)


class _Line(NamedTuple):
    """An offset that grows with time: ``offset_ns`` at ``start_ns``, plus ``slope`` times the time since then."""

    start_ns: float
    offset_ns: float
    slope: float
    range: _Range

    def at(self, ns: float) -> float:
        return self.offset_ns + self.slope * (ns - self.start_ns)


def _common(ranges: Iterable[_Range], slope: float = 0, start_ns: float = 0) -> _Range:
    """Return the intersection of the ranges, after projecting each to ``start_ns`` with the drift rate ``slope``."""
    low = least = -inf
    high = most = inf
    for each in ranges:
        outgoing = slope * (start_ns - each.at_ns)
        low, high = max(low, each.low + outgoing), min(high, each.high + outgoing)
        least, most = max(least, each.least + outgoing), min(most, each.most + outgoing)
    return _Range(start_ns, low, high, least, most)


def _ranges(calls: Sequence[Call]) -> list[_Range]:
    """Return up to two ranges of possible offsets. The first comes from the requests, and the second from the responses.

    The second range exists only if enough response latencies form a cluster. The search allows a cluster width of ``CLUSTER_NS``
    at first, and then keeps doubling that width. The error of the second range is assumed to be at most three times the final
    width.
    """
    if not calls:
        return []
    (high, at_ns), *others = sorted((request, at_ns) for at_ns, request, _ in calls)
    # With many calls, ``most`` is based on the second-fastest request, because the fastest request may be an outlier.
    sure = others[0][0] if len(others) > 20 else high
    found = [_Range(at_ns, high=max(high, sure - RESPONSE_TOLERANCE_NS), most=sure + REQUEST_TOLERANCE_NS)]
    answers = sorted((response, at_ns) for at_ns, _, response in calls if response is not None)
    enough = max(MIN_CALLS, min(len(answers), 4) + len(answers) // 32)
    within_ns = CLUSTER_NS
    together = [0]
    while len(answers) >= enough and max(together) < len(answers):
        last = 0
        together = []  # For each response, the size of the cluster that starts at its latency.
        for first, (response, _) in enumerate(answers):
            while last < len(answers) and answers[last][0] <= response + within_ns:
                last += 1
            together.append(last - first)
        for first, count in enumerate(together):
            response, at_ns = answers[first + count // 2]
            if 2 * count >= max(together) and count >= enough and _are_apart(answers[first : first + count], -response):
                return [*found, _Range(at_ns, low=-response, least=-response - 3 * within_ns)]
        within_ns *= 2
    return found


def _are_apart(answers: Sequence[tuple[float, float]], late_ns: float) -> bool:
    """Return whether a single server stall can be ruled out as the cause of a cluster of responses.

    In this cluster, the server spans seem to end ``late_ns`` after their client spans. A stall can explain that only if
    ``0 < late_ns < MAX_STALL_NS``. Even then, a single stall is ruled out if ``MIN_CALLS`` of the calls are at least ``late_ns``
    apart from each other.
    """
    if not 0 < late_ns < MAX_STALL_NS:
        return True
    moments, last_ns = 0, -inf
    for at_ns in sorted(at_ns for _, at_ns in answers):
        if at_ns - last_ns >= late_ns:
            moments, last_ns = moments + 1, at_ns
    return moments >= MIN_CALLS


def _gains(incoming: Sequence[Call], outgoing: Sequence[Call]) -> list[tuple[float, float, float]]:
    """Estimate a clock's drift rate over several intervals, and return a list of (start, end, rate).

    Only calls whose round trip is at most the median are used. Each estimate compares the offsets at two of these calls. If there
    are ``n`` such calls, the two compared calls are about ``n / 8`` places apart. An estimate is omitted if the offset hardly
    changes, or changes too fast to be drift.
    """
    both = ((sign, call) for sign, calls in ((1, incoming), (-1, outgoing)) for call in calls)
    answered = sorted(
        (at, sign * (request - response) / 2, request + response)
        for sign, (at, request, response) in both
        if response is not None
    )
    usual = sorted(wait for *_, wait in answered)[len(answered) // 2] if answered else 0
    fast = [(at, offset) for at, offset, wait in answered if wait <= usual]
    pairs = zip(fast, fast[len(fast) // 8 + 1 :], strict=False)
    return [
        (start, end, (later - offset) / (end - start))
        for (start, offset), (end, later) in pairs
        if RESPONSE_TOLERANCE_NS < abs(later - offset) < MAX_DRIFT * (end - start)
    ]


def _over_time(calls: Sequence[Call], gains: Sequence[tuple[float, float, float]], sign: int = 1) -> list[_Range]:
    """Return the offset ranges of successive blocks of calls.

    The response latencies of a block should form a tight cluster. If they do not, any estimated drift is subtracted from them. If
    that does not help, the block is normally extended until a cluster appears. A cluster can be missing for a while, because all
    clients may give up while a server is overloaded.
    """
    found: list[_Range] = []
    has_answers = any(response is not None for _, _, response in calls)
    start = 0
    for end in range(CALLS_PER_RANGE, len(calls) + CALLS_PER_RANGE, CALLS_PER_RANGE):
        block = calls[start:end]
        middle = block[len(block) // 2][0]
        near = sorted(gain for since, until, gain in gains if since <= middle <= until)
        ranges = _ranges(block)
        if near and not _agree(ranges):
            ranges = _steady(block, sign * near[len(near) // 2])
        if _agree(ranges) or not has_answers or end >= len(calls):
            found += ranges if _agree(ranges) else ranges[:1]
            start = end
    return found


def _agree(ranges: Sequence[_Range]) -> bool:
    """Return whether the response latencies are similar enough to estimate the clock's offset.

    ``ranges`` is a result of ``_ranges``, whose second range comes from the responses.
    """
    return len(ranges) == 2 and ranges[1].low - ranges[1].least < MAX_SCATTER_NS


def _steady(calls: Sequence[Call], gain: float) -> list[_Range]:
    """Compute the ranges like ``_ranges``, but compensate for a clock that drifts at the rate ``gain``."""
    start = calls[0][0]
    steady = [
        (at, request - gain * (at - start), None if response is None else response + gain * (at - start))
        for at, request, response in calls
    ]
    return [_Range(at, *(end + gain * (at - start) for end in ends)) for at, *ends in _ranges(steady)]


def _line(ranges: Sequence[_Range]) -> _Line | None:
    """Fit a line through all ranges, preferring little drift. Return ``None`` if no line is found within ``MAX_DRIFT``."""
    start_ns = ranges[0].at_ns
    level = _common(ranges)
    if level.low <= level.high or level.least <= 0 <= level.most:
        return _Line(start_ns, level.middle, 0, level)
    lows = [(each.low, each.at_ns - start_ns) for each in ranges if each.low > -inf]
    highs = [(each.high, each.at_ns - start_ns) for each in ranges if each.high < inf]
    slope = flat = steep = 0.0
    # Bisect to find a small drift rate that fits all ranges. If possible, their intersection should be ``CLUSTER_NS`` wide.
    for _ in range(20):
        low, low_at = max((ns - slope * at, at) for ns, at in lows)
        high, high_at = min((ns - slope * at, at) for ns, at in highs)
        steep = steep or (MAX_DRIFT if low_at > high_at else -MAX_DRIFT)
        if high - low < CLUSTER_NS and (low_at > high_at) == (steep > 0):
            flat = slope
        else:
            steep = slope
        slope = (flat + steep) / 2
    found = _common(ranges, slope, start_ns)
    return _Line(start_ns, (found.low + found.high) / 2, slope, found) if found.least <= found.most else None


def _lines(ranges: list[_Range]) -> list[_Line]:
    """Fit a piecewise linear offset through the ranges, greedily extending each line over the following ranges."""
    lines: list[_Line] = []
    start = 0
    while start < len(ranges):
        end, step = start + 1, len(ranges)
        while step:
            if end + step <= len(ranges) and _line(ranges[start : end + step]):
                end += step
            else:
                step //= 2
        # A block of calls can produce several ranges, and the previous line may have taken some ranges of this line's first
        # block. So extend this line backwards by up to three ranges, as long as it still fits.
        for _ in range(3):
            if start and _line(ranges[start - 1 : end]):
                start -= 1
        if line := _line(ranges[start:end]):
            lines.append(line)
        start = end
    return lines


def _are_restless(lines: Sequence[_Line], end_ns: float) -> bool:
    """Return whether the lines imply clock steps that are implausibly small and frequent."""
    ends = [line.start_ns for line in lines[2:]] + [end_ns]
    return any(
        abs(after.offset_ns - before.at(after.start_ns)) < MIN_STEP_NS
        and min(after.start_ns - before.start_ns, end - after.start_ns) < MIN_STEP_INTERVAL_NS
        for before, after, end in zip(lines, lines[1:], ends, strict=False)
    )


def is_blamed(segment: Segment, partners: Iterable[Sequence[tuple[float, float, float]]]) -> bool:
    """Let a clock's partners vote on a correction, and return whether it passes.

    If any partners contradict the correction, it passes only if more partners support it. Only the calls from the first
    supporting call to the last supporting call count.

    Args:
        segment: the correction.
        partners: for each partner, the offset bounds of its calls, as returned by ``allowed`` with ``shown=True``.
    """
    votes = []
    for calls in partners:
        fits = [
            (at, least <= -segment.at(round(at)) <= most, least <= 0 <= most)
            for at, least, most in calls
            if segment.since_ns <= at <= segment.until_ns
        ]
        votes.append([(at, with_it - without) for at, with_it, without in fits if with_it != without])
    times = [at for each in votes for at, vote in each if vote > 0] or [0]
    first, last = min(times), max(times)
    sums = [sum(vote for at, vote in each if first <= at <= last) for each in votes]
    against = sum(total < 0 for total in sums)
    return not against or sum(total > 0 for total in sums) > against


def allowed(
    incoming: Sequence[Call], outgoing: Sequence[Call], shown: bool = False
) -> list[tuple[float, float, float]]:
    """Return the bounds that each call puts on a clock's offset, as (time, minimum offset, maximum offset).

    By default, the time is the true time of the call. With ``shown=True``, it is the time that the clock recorded.
    """
    return [
        *(
            (
                at + shown * request,
                -inf if response is None else -response - RESPONSE_TOLERANCE_NS,
                request + REQUEST_TOLERANCE_NS,
            )
            for at, request, response in incoming
        ),
        *(
            (
                at - shown * request,
                -request - REQUEST_TOLERANCE_NS,
                inf if response is None else response + RESPONSE_TOLERANCE_NS,
            )
            for at, request, response in outgoing
        ),
    ]


def fitted(incoming: Sequence[Call], outgoing: Sequence[Call]) -> list[Segment]:
    """Estimate a clock's correction as a list of successive segments. The list is empty if the clock seems right.

    If the calls imply implausibly frequent clock steps, return the segments of ``NO_SINGLE_CLOCK``.

    Args:
        incoming: the calls from known clocks to this one, in the order of their times.
        outgoing: the calls from this clock to known ones.
    """
    every = _common([*_ranges(incoming), *(each.reversed() for each in _ranges(outgoing))])
    gains = _gains(incoming, outgoing)
    ranges = sorted([*_over_time(incoming, gains), *(each.reversed() for each in _over_time(outgoing, gains, -1))])
    if every.least <= every.most and all(
        each.least - WIDE_RANGE_NS <= every.middle <= each.most + WIDE_RANGE_NS for each in ranges
    ):
        return [_segment(_Line(0, every.middle, 0, every), -FOREVER, FOREVER)] if every.middle else []
    lines = _lines(ranges)
    if len(lines) > max(2, len(ranges) // RANGES_PER_SEGMENT) or _are_restless(lines, ranges[-1].at_ns):
        return list(NO_SINGLE_CLOCK)
    if not any(line.offset_ns or line.slope for line in lines):
        return []
    return _segments(lines, sorted(allowed(incoming, outgoing)))


def _segments(lines: Sequence[_Line], singles: Sequence[tuple[float, float, float]]) -> list[Segment]:
    """Convert successive lines to segments. ``singles`` contains each call's offset bounds, which locate the clock steps."""
    since, until = [singles[0][0] if lines[0].slope else -FOREVER], []
    ends = [*(line.start_ns for line in lines[2:]), inf]
    for before, after, end in zip(lines, lines[1:], ends, strict=False):
        last_ns, first_ns = _step(before, after, [each for each in singles if before.start_ns <= each[0] <= end])
        since.append(last_ns)
        until.append(first_ns)
    until.append(singles[-1][0] if lines[-1].slope else FOREVER)
    return [_segment(line, start, end) for line, start, end in zip(lines, since, until, strict=True)]


def _step(before: _Line, after: _Line, singles: Sequence[tuple[float, float, float]]) -> tuple[float, float]:
    """Return two times between which a clock was stepped. The step is put where the fewest calls contradict it."""
    clear = [
        (at, least <= after.at(at) <= most)
        for at, least, most in singles
        if (least <= after.at(at) <= most) != (least <= before.at(at) <= most)
    ]
    score = [0, *accumulate(1 if is_after else -1 for _, is_after in clear)]
    first = score.index(min(score))
    return clear[first - 1][0] if first else before.start_ns, clear[first][0] if first < len(clear) else after.start_ns


def _segment(line: _Line, since_ns: float, until_ns: float) -> Segment:
    """Convert a line to a ``Segment``. The arguments are in true time, but the segment uses the clock's recorded time."""
    by_ns = -round(line.at(since_ns))
    least, most = (
        round(max(-FOREVER, min(outgoing, FOREVER))) for outgoing in sorted((-line.range.high, -line.range.low))
    )
    since, until = max(round(since_ns) - by_ns, -FOREVER), min(round(until_ns + line.at(until_ns)), FOREVER)
    return Segment(since, until, by_ns, -line.slope / (1 + line.slope), least, most)


def uncertainty(segment: Segment) -> float:
    """Estimate a correction's error bound in nanoseconds, from its range of possible values."""
    return segment.at_most_ns - segment.at_least_ns - _half(segment.at_least_ns, segment.at_most_ns)


def correction(segments: Iterable[Segment], ns: float) -> int:
    """Return a clock's correction at the true time ``ns``."""
    true_ns = round(ns)
    nearest = min(segments, key=lambda segment: segment.distance_ns(true_ns - segment.at_true(true_ns)), default=None)
    return nearest.at_true(true_ns) if nearest else 0


def is_probable(segments: Sequence[Segment], incoming: Sequence[Call], outgoing: Sequence[Call]) -> bool:
    """Return whether enough calls support a correction, and almost none contradict it.

    A call counts as support if the correction puts it in order, and as a contradiction if the correction puts it out of order.

    A response is *early* if the client seems to finish before the server. That can also happen with correct clocks:

    - A distant server may stream its response. So repairing an early response supports the correction only if the response was
      early by more than the call's round trip.
    - A client may give up on a slow call. So making a response early contradicts the correction only if the call's round trip is
      short: at most the median round trip of the supporting calls, plus a tolerance.

    A correction with a clock step must pass a further test, because a false step would move the spans of one request apart. A
    call is *unexplained* if it has a short round trip, and is out of order even though the correction has moved it. Unexplained
    calls must not outnumber the supporting calls.
    """

    def fits(offset: float, request: float, response: float, late: float = RESPONSE_TOLERANCE_NS) -> bool:
        return -response - late <= offset <= request + REQUEST_TOLERANCE_NS

    calls = [
        (-sign * correction(segments, at), request, inf if response is None else response)
        for sign, each in ((1, incoming), (-1, outgoing))
        for at, request, response in each
    ]
    trips = [
        request + response
        for offset, request, response in calls
        if fits(offset, request, response)
        and not fits(0, request, response, max(RESPONSE_TOLERANCE_NS, request + response))
    ]
    usual = median_low(trips or [0]) + RESPONSE_TOLERANCE_NS
    against = sum(
        fits(0, request, response) and not fits(offset, request, response if request + response <= usual else inf)
        for offset, request, response in calls
    )
    if len(segments) > 1:
        unexplained = 0
        for offset, request, response in calls:
            is_fast = request + response <= usual
            if offset != 0 and is_fast and not fits(offset, request, response):
                unexplained += 1
        if unexplained > len(trips):
            return False
    return len(trips) >= MIN_CALLS and against <= MAX_CONTRADICTING_SHARE * (against + len(trips))
