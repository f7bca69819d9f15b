"""The correction of one clock, from its calls with clocks whose errors are known.

A request starts at its server after it has left its client, so it bounds the offset between both clocks from one side, and
its answer from the other. A request proves what it shows. A single answer does not: servers may close their span late, and
clients may give up without a word. Such false answers scatter, while the fastest true ones arrive together. So the bound is
the earliest time at which several answers arrived within a millisecond, or within more if there are only few.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import accumulate
from math import inf
from statistics import median_low
from typing import Final, NamedTuple, TypeAlias

__all__ = [
    "FOREVER",
    "LATE",
    "Call",
    "Piece",
    "allowed",
    "correction",
    "fitted",
    "is_blamed",
    "is_probable",
    "uncertainty",
]

#: Requests tell the offset of a clock to within this time, in nanoseconds.
EXACT: Final = 500_000
#: The same for answers.
LATE: Final = 3_000_000
#: The fastest answers of a server arrive within this time of each other, in nanoseconds.
TOGETHER: Final = 1_000_000
#: Answers that may be wrong by so much do not show that a clock has changed.
SCATTERED: Final = 15_000_000
#: Most ranges are narrower. In a wider one, a clock moves to this distance from the end that is nearer to zero.
WIDE: Final = 2_000_000
#: A server may stand still for almost this long, in nanoseconds.
STALL: Final = 1_000_000_000
#: Fewer calls prove nothing.
ENOUGH: Final = 3
#: A clock that gains or loses more than this share was set.
DRIFT: Final = 500e-6
#: A clock is set by less than this only if something does so regularly, and not more often than this, in nanoseconds. What looks
#: like it are calls that wait for each other.
SET: Final = 100_000_000
POLL: Final = 60_000_000_000
#: Ranges over time come from at least this many successive calls.
BLOCK: Final = 16
#: A clock with fewer ranges for each of its pieces is many clocks, such as those of browsers.
RANGES: Final = 4
#: The largest share of the calls that may contradict a correction although they fit to the recorded times.
FALSE: Final = 0.05
FOREVER: Final = 1 << 62

#: The right time, the time from there to the start of the effect, and from the end of the effect to the answer.
Call: TypeAlias = tuple[float, float, float | None]


class Piece(NamedTuple):
    """The correction of a clock while it shows times from ``since_ns`` to ``until_ns``.

    A time is moved by ``by_ns + slope * (time - since_ns)``. The evidence allows a ``by_ns`` from ``at_least_ns`` to
    ``at_most_ns``; these are ``-FOREVER`` and ``FOREVER`` if there is no bound.
    """

    since_ns: int
    until_ns: int
    by_ns: int
    slope: float
    at_least_ns: int
    at_most_ns: int

    def at(self, time_ns: int) -> int:
        """The time by which a recorded time is moved."""
        return self.by_ns + round(self.slope * (time_ns - self.since_ns)) if self.slope else self.by_ns

    def distance_ns(self, time_ns: int) -> int:
        """By how much a recorded time lies outside of this piece."""
        return max(self.since_ns - time_ns, time_ns - self.until_ns, 0)


class _Range(NamedTuple):
    """An offset that is probably from ``low`` to ``high``, and certainly from ``least`` to ``most``, at one moment."""

    at_ns: float
    low: float = -inf
    high: float = inf
    least: float = -inf
    most: float = inf

    def reversed(self) -> _Range:
        """The same for the opposite offset."""
        return _Range(self.at_ns, -self.high, -self.low, -self.most, -self.least)

    @property
    def middle(self) -> float:
        """The most probable offset: none if that is possible, and not much more than necessary if the range is wide."""
        if self.least <= 0 <= self.most:
            return 0
        half = min(self.high - self.low, 2 * WIDE) / 2
        return self.low + half if self.least > 0 else self.high - half


class _Line(NamedTuple):
    """An offset that grows with time: ``offset_ns`` at ``start_ns``, plus ``slope`` times the time since then."""

    start_ns: float
    offset_ns: float
    slope: float
    range: _Range

    def at(self, ns: float) -> float:
        """The offset at a moment."""
        return self.offset_ns + self.slope * (ns - self.start_ns)


def _common(ranges: Iterable[_Range], slope: float = 0, start_ns: float = 0) -> _Range:
    """What all of them allow at ``start_ns`` for an offset that grows with time."""
    low = least = -inf
    high = most = inf
    for each in ranges:
        by = slope * (start_ns - each.at_ns)
        low, high = max(low, each.low + by), min(high, each.high + by)
        least, most = max(least, each.least + by), min(most, each.most + by)
    return _Range(start_ns, low, high, least, most)


def _ranges(calls: Sequence[Call]) -> list[_Range]:
    """What several calls say together: a range from their requests, and one from their answers.

    Answers that arrived within some time of each other are wrong by at most three times as much.
    """
    if not calls:
        return []
    (high, at_ns), *others = sorted((there, at_ns) for at_ns, there, _ in calls)
    sure = others[0][0] if len(others) > 20 else high  # one odd span of many does not decide
    found = [_Range(at_ns, high=max(high, sure - LATE), most=sure + EXACT)]
    answers = sorted((back, at_ns) for at_ns, _, back in calls if back is not None)
    enough = max(ENOUGH, min(len(answers), 4) + len(answers) // 32)
    within_ns = TOGETHER
    together = [0]
    while len(answers) >= enough and max(together) < len(answers):
        last = 0
        together = []  # for each answer, the number of those that arrived with it or soon after
        for first, (back, _) in enumerate(answers):
            while last < len(answers) and answers[last][0] <= back + within_ns:
                last += 1
            together.append(last - first)
        for first, count in enumerate(together):
            back, at_ns = answers[first + count // 2]
            if 2 * count >= max(together) and count >= enough and _are_apart(answers[first : first + count], -back):
                return [*found, _Range(at_ns, low=-back, least=-back - 3 * within_ns)]
        within_ns *= 2
    return found


def _are_apart(answers: Sequence[tuple[float, float]], late_ns: float) -> bool:
    """Whether answers come from several moments: a server that stands still for some time delays all of that time alike."""
    moments, last_ns = 0, -inf
    for at_ns in sorted(at_ns for _, at_ns in answers) if 0 < late_ns < STALL else ():
        if at_ns - last_ns >= late_ns:
            moments, last_ns = moments + 1, at_ns
    return moments >= ENOUGH or not 0 < late_ns < STALL


def _gains(to: Sequence[Call], by: Sequence[Call]) -> list[tuple[float, float, float]]:
    """By which share a clock gains time, between fast calls that are an eighth of all apart: from, to, and the share."""
    both = ((sign, call) for sign, calls in ((1, to), (-1, by)) for call in calls)
    answered = sorted(
        (at, sign * (there - back) / 2, there + back) for sign, (at, there, back) in both if back is not None
    )
    usual = sorted(wait for *_, wait in answered)[len(answered) // 2] if answered else 0
    fast = [(at, offset) for at, offset, wait in answered if wait <= usual]
    pairs = zip(fast, fast[len(fast) // 8 + 1 :], strict=False)
    return [
        (start, end, (later - offset) / (end - start))
        for (start, offset), (end, later) in pairs
        if LATE < abs(later - offset) < DRIFT * (end - start)
    ]


def _over_time(calls: Sequence[Call], gains: Sequence[tuple[float, float, float]], sign: int = 1) -> list[_Range]:
    """The ranges of successive calls. If their answers do not agree, what the clock gains between them is taken out.

    A block of calls grows until its answers agree: while a server is overloaded, all of its clients may give up.
    """
    found: list[_Range] = []
    has_answers = any(back is not None for _, _, back in calls)
    start = 0
    for end in range(BLOCK, len(calls) + BLOCK, BLOCK):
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
    """Whether the ranges of some calls have one from answers that arrived together."""
    return len(ranges) == 2 and ranges[1].low - ranges[1].least < SCATTERED


def _steady(calls: Sequence[Call], gain: float) -> list[_Range]:
    """The ranges of calls between which the clock gains time."""
    start = calls[0][0]
    steady = [
        (at, there - gain * (at - start), None if back is None else back + gain * (at - start))
        for at, there, back in calls
    ]
    return [_Range(at, *(end + gain * (at - start) for end in ends)) for at, *ends in _ranges(steady)]


def _line(ranges: Sequence[_Range]) -> _Line | None:
    """The line that stays farthest from the ends of all ranges; ``None`` if no line runs through them."""
    start_ns = ranges[0].at_ns
    level = _common(ranges)
    if level.low <= level.high or level.least <= 0 <= level.most:
        return _Line(start_ns, level.middle, 0, level)
    lows = [(each.low, each.at_ns - start_ns) for each in ranges if each.low > -inf]
    highs = [(each.high, each.at_ns - start_ns) for each in ranges if each.high < inf]
    slope = flat = steep = 0.0
    for _ in range(20):  # no steeper than necessary
        low, low_at = max((ns - slope * at, at) for ns, at in lows)
        high, high_at = min((ns - slope * at, at) for ns, at in highs)
        steep = steep or (DRIFT if low_at > high_at else -DRIFT)
        if high - low < TOGETHER and (low_at > high_at) == (steep > 0):
            flat = slope
        else:
            steep = slope
        slope = (flat + steep) / 2
    found = _common(ranges, slope, start_ns)
    return _Line(start_ns, (found.low + found.high) / 2, slope, found) if found.least <= found.most else None


def _lines(ranges: list[_Range]) -> list[_Line]:
    """As few lines as run through all ranges, one after the other."""
    lines: list[_Line] = []
    start = 0
    while start < len(ranges):
        end, step = start + 1, len(ranges)
        while step:
            if end + step <= len(ranges) and _line(ranges[start : end + step]):
                end += step
            else:
                step //= 2
        for _ in range(3):  # a bound of the same calls may fit to the line before, too
            start -= bool(start and _line(ranges[start - 1 : end]))
        lines += [line for line in (_line(ranges[start:end]),) if line]
        start = end
    return lines


def _are_restless(lines: Sequence[_Line], end_ns: float) -> bool:
    """Whether a clock would have been set by little and often."""
    ends = [line.start_ns for line in lines[2:]] + [end_ns]
    return any(
        abs(after.offset_ns - before.at(after.start_ns)) < SET
        and min(after.start_ns - before.start_ns, end - after.start_ns) < POLL
        for before, after, end in zip(lines, lines[1:], ends, strict=False)
    )


def is_blamed(piece: Piece, partners: Iterable[Sequence[tuple[float, float, float]]]) -> bool:
    """Whether the calls with most partners fit to a correction, or none fit only without it.

    Args:
        piece: the correction.
        partners: what the calls with each of them allow, by the time that the clock has shown.
    """
    votes = []
    for calls in partners:
        fits = [
            (at, least <= -piece.at(round(at)) <= most, least <= 0 <= most)
            for at, least, most in calls
            if piece.since_ns <= at <= piece.until_ns
        ]
        votes.append([(at, with_it - without) for at, with_it, without in fits if with_it != without])
    times = [at for each in votes for at, vote in each if vote > 0] or [0]
    first, last = min(times), max(times)
    sums = [sum(vote for at, vote in each if first <= at <= last) for each in votes]
    against = sum(total < 0 for total in sums)
    return not against or sum(total > 0 for total in sums) > against


def allowed(to: Sequence[Call], by: Sequence[Call], shown: bool = False) -> list[tuple[float, float, float]]:
    """What single calls allow: the right time, or the one that the clock has ``shown``, and the least and the most offset."""
    return [
        *((at + shown * there, -inf if back is None else -back - LATE, there + EXACT) for at, there, back in to),
        *((at - shown * there, -there - EXACT, inf if back is None else back + LATE) for at, there, back in by),
    ]


def fitted(to: Sequence[Call], by: Sequence[Call]) -> list[Piece]:
    """The corrections of a clock, one after the other; none if it is right.

    Args:
        to: the calls from known clocks to this one, in the order of their times.
        by: the calls from this clock to known ones.
    """
    every = _common([*_ranges(to), *(each.reversed() for each in _ranges(by))])
    gains = _gains(to, by)
    ranges = sorted([*_over_time(to, gains), *(each.reversed() for each in _over_time(by, gains, -1))])
    if every.least <= every.most and all(each.least - WIDE <= every.middle <= each.most + WIDE for each in ranges):
        return [_piece(_Line(0, every.middle, 0, every), -FOREVER, FOREVER)] if every.middle else []
    lines = _lines(ranges)
    if len(lines) > max(2, len(ranges) // RANGES) or _are_restless(lines, ranges[-1].at_ns):
        return [Piece(-FOREVER, FOREVER, 0, 0, -FOREVER, FOREVER)] * RANGES
    if not any(line.offset_ns or line.slope for line in lines):
        return []
    singles = sorted(allowed(to, by))
    since, until = [singles[0][0] if lines[0].slope else -FOREVER], []
    for before, after, end in zip(lines, lines[1:], [*(line.start_ns for line in lines[2:]), inf], strict=False):
        # Single calls show when the clock was set: they contradict that moment least.
        clear = [
            (at, least <= after.at(at) <= most)
            for at, least, most in singles
            if before.start_ns <= at <= end and (least <= after.at(at) <= most) != (least <= before.at(at) <= most)
        ]
        score = [0, *accumulate(1 if is_after else -1 for _, is_after in clear)]
        first = score.index(min(score))
        since.append(clear[first - 1][0] if first else before.start_ns)
        until.append(clear[first][0] if first < len(clear) else after.start_ns)
    until.append(singles[-1][0] if lines[-1].slope else FOREVER)
    return [_piece(line, start, end) for line, start, end in zip(lines, since, until, strict=True)]


def _piece(line: _Line, since_ns: float, until_ns: float) -> Piece:
    """The correction of a clock that is wrong by a line from one right time to another."""
    by_ns = -round(line.at(since_ns))
    least, most = (round(max(-FOREVER, min(by, FOREVER))) for by in sorted((-line.range.high, -line.range.low)))
    since, until = max(round(since_ns) - by_ns, -FOREVER), min(round(until_ns + line.at(until_ns)), FOREVER)
    return Piece(since, until, by_ns, -line.slope / (1 + line.slope), least, most)


def uncertainty(piece: Piece) -> float:
    """By how much a correction may be wrong, in nanoseconds: see ``_Range.middle``."""
    width = piece.at_most_ns - piece.at_least_ns
    return width - min(width, 2 * WIDE) / 2


def correction(pieces: Iterable[Piece], ns: float) -> int:
    """The correction of a clock at a right time."""
    nearest = min(pieces, key=lambda piece: piece.distance_ns(round(ns) - piece.by_ns), default=None)
    return nearest.at(round(ns)) if nearest else 0


def is_probable(pieces: Sequence[Piece], to: Sequence[Call], by: Sequence[Call]) -> bool:
    """Whether enough calls fit to corrected times only, and nearly none to the recorded times only.

    An answer supports a correction only if it is early by more than its round trip: a far server may stream its answers. It
    contradicts one only if its round trip is as short as those of the supporting calls: its client may have given up.
    """

    def fits(offset: float, there: float, back: float, late: float = LATE) -> bool:
        return -back - late <= offset <= there + EXACT

    calls = [
        (-sign * correction(pieces, at), there, inf if back is None else back)
        for sign, each in ((1, to), (-1, by))
        for at, there, back in each
    ]
    trips = [
        there + back
        for offset, there, back in calls
        if fits(offset, there, back) and not fits(0, there, back, max(LATE, there + back))
    ]
    usual = median_low(trips or [0]) + LATE
    against = sum(
        fits(0, there, back) and not fits(offset, there, back if there + back <= usual else inf)
        for offset, there, back in calls
    )
    return len(trips) >= ENOUGH and against <= FALSE * (against + len(trips))
