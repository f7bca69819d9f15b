"""Estimate the offsets of clocks relative to each other, from the calls between them.

``Clocks`` assumes that one clock is right, and estimates the corrections of that clock's partners. It then works outwards,
comparing each further clock with the clocks already placed. The result is a *placement*: a set of corrections for a group of
connected clocks.

If any clock needs a correction, the search is repeated from one or more other starting clocks. In practice most clocks are right,
so placements with fewer corrections are preferred. Low latencies help to break a tie.
"""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import groupby
from math import inf
from operator import itemgetter
from typing import Final

from flocktime.replay._skew import fits
from flocktime.replay._skew.evidence import Evidence, Sampled, sampled
from flocktime.replay._skew.fits import MIN_CALLS, Call, Segment
from flocktime.replay._skew.jobs import are_jobs

#: ``CALLS_PER_PAIR`` limits the sample of calls from one process to another. The limit is lower if both clocks have many
#: partners, because a clock's partners share a budget of ``CALLS_PER_CLOCK`` calls. A sample can exceed its limit if several
#: calls have the same hash.
CALLS_PER_PAIR: Final = 256
CALLS_PER_CLOCK: Final = 1024
#: The maximum number of alternative placements to try. Each assumes that a different clock is right.
MAX_PLACEMENTS: Final = 8

#: This ratio helps to break a tie between placements (sets of corrections). Each placement is scored by the latencies of its
#: fastest one-way messages. It can be rejected if its score exceeds ``MESSAGE_RATIO`` times the lowest score.
MESSAGE_RATIO: Final = 10

#: The prefix of the note that states which of two clocks is assumed to be right.
ASSUMPTION: Final = "this assumes that"

#: A placement: the correction of each clock, by name. The list is empty for a clock that is not corrected.
type Placed = dict[str, list[Segment]]


def corrected(placed: Placed) -> Placed:
    """Return only the clocks that need a correction."""
    return {clock: segments for clock, segments in placed.items() if segments}


def _count_corrections(placed: Placed) -> int:
    return sum(map(len, placed.values()))


def _moved_by(segments: list[Segment], time_ns: int) -> int | None:
    """Return a clock's correction at a recorded time, or ``None`` if the time is ambiguous because two segments contain it."""
    if len(segments) < 2:
        return segments[0].at(time_ns) if segments else 0
    nearest, second = sorted(segments, key=lambda segment: segment.distance_ns(time_ns))[:2]
    return nearest.at(time_ns) if second.distance_ns(time_ns) else None


def _candidates(segments: list[Segment], ns: float) -> list[int]:
    """Return a clock's possible corrections at the true time ``ns``. A call near a clock step may belong to either segment."""
    at_ns = round(ns)
    near = []
    for segment in segments:
        by_ns = segment.at_true(at_ns)
        if segment.distance_ns(at_ns - by_ns) <= fits.CLUSTER_NS:
            near.append(by_ns)
    return near or [fits.correction(segments, ns)]


class Clocks:
    """The clocks of a recording, and the calls between them. Each clock is named after one of the processes that read it."""

    def __init__(self, evidence: Evidence, clock_of: dict[str, str]) -> None:
        self.calls: dict[tuple[str, str], list[Sampled]] = defaultdict(list)
        self.partners: dict[str, set[str]] = {clock: set() for clock in clock_of.values()}
        # Maps each clock to the partners with which it exchanges calls that have a response.
        self.answered: dict[str, set[str]] = defaultdict(set)
        # A coarse clock rounds its readings down. This maps each clock to its maximum rounding error in nanoseconds, which is
        # usually the clock's resolution minus 1.
        self.unit: dict[str, int] = defaultdict(int)
        self.roots: dict[str, int] = defaultdict(int)
        self.jobs: set[tuple[str, str]] = set()  # The (client, server) pairs whose calls look like delayed jobs.
        for process, counters in evidence.processes.items():
            clock = clock_of[process]
            self.unit[clock] = max(self.unit[clock], counters.early_ns)
            self.roots[clock] += counters.roots
        between = [(clock_of[a], clock_of[b], sampled(edges)) for (a, b), edges in evidence.edges.items()]
        between = [(a, b, self._without_jobs(a, b, sample)) for a, b, sample in between if a != b]
        for a, b, sample in between:
            self.partners[a].add(b)
            self.partners[b].add(a)
            if any(call[2] is not None for call in sample):
                self.answered[a].add(b)
                self.answered[b].add(a)
        for a, b, sample in between:
            partners = min(len(self.partners[a]), len(self.partners[b]))
            enough = max(MIN_CALLS, min(CALLS_PER_PAIR, CALLS_PER_CLOCK // partners))
            # Select the calls with the smallest hashes, which are an unbiased sample.
            last = sorted(sample.values())[:enough][-1]
            self.calls[a, b] += [call for call, hashed in sample.items() if hashed <= last]

    def _without_jobs(self, client: str, server: str, sample: dict[Sampled, int]) -> dict[Sampled, int]:
        """Remove the response latencies if the sampled calls look like delayed jobs, and return the resulting sample.

        For delayed jobs, also add ``(client, server)`` to ``self.jobs``.
        """
        if not are_jobs(sample, self.unit[client] + self.unit[server]):
            return sample
        self.jobs.add((client, server))
        return {(cause_ns, request_ns, None): hashed for (cause_ns, request_ns, _), hashed in sample.items()}

    def seen(self, clock: str, known: Placed, *, lenient: bool = True) -> tuple[list[Call], list[Call]]:
        """Return a sample of incoming and outgoing calls between ``clock`` and the ``known`` clocks, sorted by true time.

        The corrections of the known clocks are applied. With ``lenient``, the latencies include a margin for clock resolution.
        """
        incoming: list[Call] = []
        outgoing: list[Call] = []
        near = self.partners[clock] & known.keys()
        # Prefer the partners that need no correction, because their times are more reliable.
        right = {partner for partner in near if not known[partner]}
        for partner in right if self.answered[clock] & right else near:
            segments = known[partner]
            doubt = max(map(fits.uncertainty, segments), default=0)
            for one, other, sign, found in ((partner, clock, 1, incoming), (clock, partner, -1, outgoing)):
                late, early = lenient * self.unit[other] + doubt, lenient * 2 * self.unit[one] + doubt
                for cause_ns, request, response in self.calls.get((one, other), ()):
                    at = cause_ns if one == partner else cause_ns + request
                    moved = _moved_by(segments, at) if segments else 0
                    if moved is not None:
                        sooner = None if response is None else response + sign * moved + early
                        found.append((at + moved, request - sign * moved + late, sooner))
        incoming.sort(key=itemgetter(0))
        outgoing.sort(key=itemgetter(0))
        return incoming, outgoing

    def placed(self, right: set[str], most: float = inf) -> Placed:
        """Estimate the corrections of all clocks that are connected to the clocks in ``right``.

        Return an empty placement if more than ``most`` clocks need a correction.
        """
        known: Placed = {}
        near = [(-inf, 0, clock) for clock in sorted(right)]
        count = 0
        while near:
            *_, clock = heappop(near)
            if clock not in known:
                known[clock] = [] if clock in right else fits.fitted(*self.seen(clock, known))
                count += bool(known[clock])
                if count > most:
                    return {}
                for partner in self.partners[clock] - known.keys():
                    answered, partners = (len(each[partner] & known.keys()) for each in (self.answered, self.partners))
                    heappush(near, (-answered, -partners, partner))
        for clock in corrected(known):  # Fit each corrected clock again, now that all its partners are placed.
            known[clock] = fits.fitted(*self.seen(clock, known))
        return known

    def centred(self, placed: Placed) -> Placed:
        """Return the placement with each constant correction set to its most probable value, where possible.

        Each clock is fitted again as if its partners' corrections were exact. Their uncertainty should widen the range of
        possible offsets, but should not shift the estimate.
        """
        exact = {
            clock: [segment._replace(at_least_ns=0, at_most_ns=0) for segment in segments]
            for clock, segments in placed.items()
        }
        found = placed.copy()
        for clock, segments in placed.items():
            if len(segments) != 1 or segments[0].slope:
                continue
            # First try without the margin for clock resolution, because that margin is asymmetric and biases the estimate.
            for lenient in (False, True):
                best = fits.fitted(*self.seen(clock, exact, lenient=lenient))
                if len(best) == 1 and not best[0].slope:
                    found[clock] = [segments[0]._replace(by_ns=best[0].by_ns)]
                    break
        return found

    def waits(self, known: Placed) -> float:
        """Score a placement by the corrected latencies of the sampled calls. A lower score is more plausible.

        Each call with a response adds the absolute values of its request and response latencies to the score. The latencies
        include the margins that ``seen`` adds for clock resolution and for uncertain corrections.
        """
        total = 0.0
        for clock, segments in known.items():
            # Pass one partner at a time, because ``seen`` may otherwise omit the corrected partners.
            for partner in self.partners[clock] & known.keys():
                for at, request, response in self.seen(clock, {partner: known[partner]})[0]:
                    if response is not None:
                        total += min(
                            abs(request + by_ns) + abs(response - by_ns) for by_ns in _candidates(segments, at)
                        )
        return total

    def fastest_messages(self, known: Placed) -> float:
        """Score a placement by the corrected latencies of its fastest one-way messages. A lower score is more plausible.

        Each (sender, receiver) pair of clocks adds the absolute value of its lowest latency to the score. The latencies include
        the error margins from ``seen``. A pair is skipped if the sample has fewer than ``MIN_CALLS`` of its messages, or if the
        two clocks also exchange calls with responses.
        """
        total = 0.0
        for clock, segments in known.items():
            for partner in self.partners[clock] & known.keys() - self.answered[clock]:
                messages = self.seen(clock, {partner: known[partner]})[0]
                if len(messages) >= MIN_CALLS:
                    total += abs(min(request + max(_candidates(segments, at)) for at, request, _ in messages))
        return total

    def is_blamed(self, clock: str, placed: Placed) -> bool:
        """Return whether a clock's partners accept its correction. They vote on each segment with ``fits.is_blamed``.

        A vote is needed because a single partner may be wrong itself. A partner may also be a mixture of several clocks, if its
        replicas cannot be told apart.
        """
        partners = self.partners[clock] & placed.keys()
        calls = [fits.allowed(*self.seen(clock, {partner: placed[partner]}), shown=True) for partner in partners]
        return all(fits.is_blamed(segment, calls) for segment in placed[clock])

    def solutions(self, clocks: set[str]) -> list[Placed]:
        """Return the best placements, preferring those that pass ``is_blamed``, and then those with the fewest corrections.

        Each placement covers one group of connected clocks: the group that contains the best-connected clock in ``clocks``.
        """
        placements = sorted(self._placements(clocks), key=_count_corrections)
        equal = [[*group] for _, group in groupby(placements, _count_corrections)]
        likely = ([each for each in group if all(self.is_blamed(clock, each) for clock in each)] for group in equal)
        found = next(filter(None, likely), equal[0])
        if len(found) > 1:
            found = self._with_fastest_calls(found)
        return self._with_right_roots(found) if len(found[0]) == 2 else found

    def _placements(self, clocks: set[str]) -> list[Placed]:
        """Return candidate placements (sets of corrections). Each assumes that a different clock is right.

        The first placement trusts the clock in ``clocks`` with the most partners, counting only calls that have a response. Each
        further placement trusts one of the clocks that the first placement corrects.
        """

        def weight(clock: str) -> tuple[int, int, str]:
            return len(self.answered[clock]), self.roots[clock], clock

        found = [self.placed({max(clocks, key=weight)})]
        left = set(corrected(found[0]))
        most = 2 * len(left) + 1
        for _ in range(MAX_PLACEMENTS):
            if not left:
                break
            right = max(left, key=weight)
            placed = self.placed({right}, most)
            left -= {right, *(placed.keys() - corrected(placed).keys())}
            if placed:
                found.append(placed)
        return found

    def _with_fastest_calls(self, placements: list[Placed]) -> list[Placed]:
        """Break a tie between placements with equally many corrections, by preferring low call latencies."""
        best, *_ = ordered = sorted(placements, key=self.waits)
        if all(fits.is_probable(segments, *self.seen(clock, best)) for clock, segments in corrected(best).items()):
            return self._with_fastest_messages(
                [placed for placed in ordered if self.waits(placed) <= 2 * self.waits(best)]
            )
        return ordered

    def _with_fastest_messages(self, placements: list[Placed]) -> list[Placed]:
        """Keep the placements in which the fastest one-way messages have low latencies.

        Low latencies suggest that a placement is right, because they are unlikely to arise by chance. For example, a message that
        took 5 s seems fast only if the placement happens to be wrong by about 5 s.
        """
        best = min(map(self.fastest_messages, placements)) + fits.CLUSTER_NS
        return [placed for placed in placements if self.fastest_messages(placed) <= MESSAGE_RATIO * best]

    def _with_right_roots(self, placements: list[Placed]) -> list[Placed]:
        """Choose between placements of exactly two clocks, by trusting the clock with more root spans."""
        ordered = sorted(placements, key=lambda placed: sum(self.roots[clock] for clock in corrected(placed)))
        return ordered[:1] if len({*map(self.roots.get, ordered[0])}) == 2 else ordered

    def may_be_right(self, same: Placed, placed: Placed) -> bool:
        """Return whether the clocks in ``same`` are so numerous that they may be right, although ``placed`` corrects them.

        ``same`` is a group of clocks with a common offset. Even a minority can be right, because the majority may be containers
        on one machine that were counted as separate clocks.

        Normally the group's size must exceed half the number of uncorrected clocks. The threshold falls to a quarter if the group
        has several clocks, and starts more traces than the uncorrected clocks do.
        """
        right = [clock for clock, segments in placed.items() if not segments]
        starts_most = sum(self.roots[clock] for clock in same) > sum(self.roots[clock] for clock in right)
        return len(same) * (4 if starts_most and len(same) > 1 else 2) > len(right)

    def assumption(self, placed: Placed) -> Iterator[str]:
        """If there are exactly two clocks and one is corrected, yield a note that the other is only assumed to be right."""
        wrong = [clock for clock, segments in placed.items() if segments]
        if len(placed) == 2 and wrong:
            (right,) = placed.keys() - wrong
            why = ", which starts more traces" if self.roots[right] > self.roots[wrong[0]] else ""
            yield f"{ASSUMPTION} {right} is right{why}: otherwise use --reference {shlex.quote(wrong[0])}"


def clocks_of(evidence: Evidence) -> dict[str, str]:
    """Map each process to its clock. A clock is named after the first process that reads it.

    Processes on one host normally share a clock. But if the requests between two of them show clock skew, the host name is
    unreliable, and each process of that host gets a separate clock. See ``_has_early_requests`` for the test.

    Responses and one-way messages are not enough evidence, because they can be out of order even with a single clock. A worker
    may finish after its client, and a polling consumer may start before its producer.
    """
    names = {process: "" for pair in evidence.edges for process in pair}
    names |= {process: counters.clock for process, counters in evidence.processes.items()}
    for (a, b), edges in evidence.edges.items():
        if names[a] and names[a] == names[b] and _has_early_requests(evidence, a, b, edges):
            names.update({process: "" for process, name in names.items() if name == names[a]})
    first: dict[str, str] = {}
    return {process: first.setdefault(name, process) if name else process for process, name in names.items()}


def _has_early_requests(evidence: Evidence, client: str, server: str, edges: dict[Sampled, int]) -> bool:
    """Return whether the server's clock is behind the client's clock, judging only by calls with responses."""
    calls = {edge: hashed for edge, hashed in sampled(edges).items() if edge[2] is not None}
    least_ns = -fits.REQUEST_TOLERANCE_NS - evidence.processes[server].early_ns
    if sum(request_ns < least_ns for _, request_ns, _ in calls) < MIN_CALLS:
        return False
    both = {process: evidence.processes[process] for process in (client, server)}
    clocks = Clocks(Evidence(both, {(client, server): calls}), {client: client, server: server})
    return bool(fits.fitted(*clocks.seen(server, {client: []})))
