"""Find the clocks that are wrong, and by how much, from the order of causes and effects alone.

If one clock were right, how wrong would all others be? ``solve`` answers this for one clock after the other: it places its
partners by their calls with it, then theirs by their calls with all that are placed. Most clocks are right in reality, so the
answer with the fewest corrections is the true one. If there are several, it is the one in which calls take no time.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import groupby
from math import inf
from operator import itemgetter
from typing import Final, TypeAlias

from flocktime._common.arguments import similar
from flocktime.replay._skew import fits
from flocktime.replay._skew.evidence import Evidence, Sampled, sampled
from flocktime.replay._skew.fits import ENOUGH, FOREVER, LATE, Call, Piece

__all__ = ["FOREVER", "NEAR", "Offsets", "Piece", "clocks_of", "milliseconds", "solve"]

#: So near to the moment at which a clock was set, each trace decides for itself.
NEAR: Final = 2_000_000_000
#: So many calls from one clock to another are enough, or so many from all of its partners together.
CALLS: Final = 256
ALL_CALLS: Final = 1024
#: So many clocks are taken as right, one after the other, to find out which of them are.
TRIES: Final = 8

#: The corrections of clocks by their names; none for those that are right.
Placed: TypeAlias = dict[str, list[Piece]]


@dataclass(slots=True)
class Offsets:
    """The corrections of all clocks of a recording.

    When a clock was set is not known exactly, and one that was set back has shown some times twice. There each trace decides
    by its own edges: if ``was_set``, pass all edges to ``settle`` before you call ``by_ns``.

    Attributes:
        moves: the pieces of each process whose clock is wrong, by recorded time.
        notes: what was found but not decided, and what was assumed.
        doubtful: the pieces of processes whose clock may be wrong, but the evidence does not decide.
        traces: by process and trace, the times of its edges near a change, and how badly each piece fits to them.
    """

    moves: dict[str, list[Piece]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    doubtful: dict[str, list[Piece]] = field(default_factory=dict)
    traces: dict[tuple[str, str], dict[int, list[int]]] = field(default_factory=dict)

    @property
    def was_set(self) -> bool:
        """Whether any clock was set while recording."""
        return any(len(pieces) > 1 for pieces in self.moves.values())

    def settle(self, trace: str, cause: str, effect: str, edge: Sampled) -> None:
        """Let an edge of a trace, as in ``Evidence.edges``, say which pieces fit. Only edges near a change count."""
        cause_ns, there_ns, back_ns = edge
        effect_ns = cause_ns + there_ns
        for process, at_ns, other, other_ns in (
            (cause, cause_ns, effect, effect_ns),
            (effect, effect_ns, cause, cause_ns),
        ):
            pieces = self.moves.get(process, [])
            if sum(piece.distance_ns(at_ns) <= NEAR for piece in pieces) < 2:
                continue
            by_ns = self.by_ns(other, trace, other_ns)
            costs = self.traces.setdefault((process, trace), {}).setdefault(at_ns, [0] * len(pieces))
            for number, piece in enumerate(pieces):
                moved_ns = (piece.at(at_ns) - by_ns) * (1 if process == effect else -1)
                costs[number] += abs(there_ns + moved_ns) + (0 if back_ns is None else abs(back_ns - moved_ns))

    def by_ns(self, process: str, trace: str, start_ns: int) -> int:
        """The time by which a span must be moved, in nanoseconds; 0 if it stays."""
        pieces = self.moves.get(process)
        if not pieces:
            return 0
        times = self.traces.get((process, trace), {})
        costs = times[min(times, key=lambda at_ns: abs(at_ns - start_ns))] if times else [0] * len(pieces)

        def fit(number: int) -> tuple[int, int, int]:
            distance_ns = pieces[number].distance_ns(start_ns)
            return max(distance_ns - NEAR, 0) if times else distance_ns, costs[number], abs(pieces[number].by_ns)

        return pieces[min(range(len(pieces)), key=fit)].at(start_ns)


def milliseconds(us: int) -> str:
    """A duration for people, in milliseconds, or in seconds from one second."""
    return f"{us / 1_000_000:.3f} s" if abs(us) >= 1_000_000 else f"{us / 1000:.3f} ms"


def _moved_by(pieces: list[Piece], time_ns: int) -> int | None:
    """The correction of a clock at a recorded time; ``None`` if the clock has shown it twice."""
    if len(pieces) < 2:
        return pieces[0].at(time_ns) if pieces else 0
    nearest, second = sorted(pieces, key=lambda piece: piece.distance_ns(time_ns))[:2]
    return nearest.at(time_ns) if second.distance_ns(time_ns) else None


class _Clocks:
    """The clocks of a recording, each by the name of a process that reads it, and the calls between them."""

    def __init__(self, evidence: Evidence, clock_of: dict[str, str]) -> None:
        self.calls: dict[tuple[str, str], list[Sampled]] = defaultdict(list)
        self.partners: dict[str, set[str]] = {clock: set() for clock in clock_of.values()}
        self.answered: dict[str, set[str]] = defaultdict(set)  # partners with calls that were answered
        self.unit: dict[str, int] = defaultdict(int)  # minus one
        self.roots: dict[str, int] = defaultdict(int)
        for process, counters in evidence.processes.items():
            clock = clock_of[process]
            self.unit[clock] = max(self.unit[clock], counters.early_ns)
            self.roots[clock] += counters.roots
        between = [(clock_of[a], clock_of[b], sampled(edges)) for (a, b), edges in evidence.edges.items()]
        between = [(a, b, sample) for a, b, sample in between if a != b]
        for a, b, sample in between:
            self.partners[a].add(b)
            self.partners[b].add(a)
            if any(call[2] is not None for call in sample):
                self.answered[a].add(b)
                self.answered[b].add(a)
        for a, b, sample in between:
            partners = min(len(self.partners[a]), len(self.partners[b]))
            enough = max(ENOUGH, min(CALLS, ALL_CALLS // partners))
            last = sorted(sample.values())[:enough][-1]  # a hash: those below it are a fair choice
            self.calls[a, b] += [call for call, hashed in sample.items() if hashed <= last]

    def seen(self, clock: str, known: Placed) -> tuple[list[Call], list[Call]]:
        """The calls from known clocks, and those to them, by the right time."""
        to: list[Call] = []
        by: list[Call] = []
        near = self.partners[clock] & known.keys()
        right = {partner for partner in near if not known[partner]}  # these are better witnesses than corrected ones
        for partner in right if self.answered[clock] & right else near:
            pieces = known[partner]
            doubt = max(map(fits.uncertainty, pieces), default=0)
            for one, other, sign, found in ((partner, clock, 1, to), (clock, partner, -1, by)):
                late, early = self.unit[other] + doubt, 2 * self.unit[one] + doubt
                for cause_ns, there, back in self.calls.get((one, other), ()):
                    at = cause_ns if one == partner else cause_ns + there
                    moved = _moved_by(pieces, at) if pieces else 0
                    if moved is not None:
                        sooner = None if back is None else back + sign * moved + early
                        found.append((at + moved, there - sign * moved + late, sooner))
        to.sort(key=itemgetter(0))
        by.sort(key=itemgetter(0))
        return to, by

    def placed(self, right: str, most: float = inf) -> Placed:
        """The corrections of all clocks that can be compared with one that is right; nothing if there are too many."""
        known: Placed = {}
        near = [(0, 0, right)]
        corrected = 0
        while near:
            *_, clock = heappop(near)
            if clock not in known:
                known[clock] = fits.fitted(*self.seen(clock, known))
                corrected += bool(known[clock])
                if corrected > most:
                    return {}
                for partner in self.partners[clock] - known.keys():
                    answered, partners = (len(each[partner] & known.keys()) for each in (self.answered, self.partners))
                    heappush(near, (-answered, -partners, partner))
        for clock in [clock for clock, pieces in known.items() if pieces]:  # once more, now that all others are known
            known[clock] = fits.fitted(*self.seen(clock, known))
        return known

    def centred(self, placed: Placed) -> Placed:
        """The same with the most probable offsets: the doubt about a partner widens a range, but must not shift its middle."""
        exact = {
            clock: [piece._replace(at_least_ns=0, at_most_ns=0) for piece in pieces] for clock, pieces in placed.items()
        }
        found = placed.copy()
        for clock, pieces in placed.items():
            best = fits.fitted(*self.seen(clock, exact)) if len(pieces) == 1 and not pieces[0].slope else []
            if len(best) == 1 and not best[0].slope:
                found[clock] = [pieces[0]._replace(by_ns=best[0].by_ns)]
        return found

    def waits(self, known: Placed) -> float:
        """How long all requests and answers took if the corrections are right."""
        total = 0.0
        for clock, pieces in known.items():
            for partner in self.partners[clock] & known.keys():  # one by one, so that all calls count
                for at, there, back in self.seen(clock, {partner: known[partner]})[0]:
                    if back is not None:
                        by_ns = fits.correction(pieces, at)
                        total += abs(there + by_ns) + abs(back - by_ns)
        return total

    def is_blamed(self, clock: str, placed: Placed) -> bool:
        """Whether most partners say that a clock is wrong while it shows the times that are corrected.

        If one alone says so, that one may be wrong. If nothing names the replicas of a partner, it may be several clocks.
        """
        partners = self.partners[clock] & placed.keys()
        calls = [fits.allowed(*self.seen(clock, {partner: placed[partner]}), shown=True) for partner in partners]
        return all(fits.is_blamed(piece, calls) for piece in placed[clock])

    def solutions(self, clocks: set[str]) -> list[Placed]:
        """The placements with the fewest corrections, of the most evident of these clocks and all that it can reach."""

        def weight(clock: str) -> tuple[int, int, str]:
            return len(self.answered[clock]), self.roots[clock], clock

        def corrections(placed: Placed) -> int:
            return sum(map(len, placed.values()))

        found = [self.placed(max(clocks, key=weight))]
        left = {clock for clock, pieces in found[0].items() if pieces}
        most = 2 * len(left) + 1
        for _ in range(TRIES):
            if left:
                right = max(left, key=weight)
                placed = self.placed(right, most)
                left -= {right, *(clock for clock, pieces in placed.items() if not pieces)}
                found += [placed] if placed else []
        equal = [[*group] for _, group in groupby(sorted(found, key=corrections), corrections)]
        likely = ([each for each in group if all(self.is_blamed(clock, each) for clock in each)] for group in equal)
        found = next(filter(None, likely), equal[0])
        if len(found) > 1:
            found.sort(key=self.waits)
            best = found[0]
            if all(fits.is_probable(pieces, *self.seen(clock, best)) for clock, pieces in best.items() if pieces):
                found = [placed for placed in found if self.waits(placed) <= 2 * self.waits(best)]
        if len(found[0]) == 2:  # of two clocks, that of more roots is right
            found.sort(key=lambda placed: sum(self.roots[clock] for clock, pieces in placed.items() if pieces))
            if len({*map(self.roots.get, found[0])}) == 2:
                del found[1:]
        return found

    def may_be_right(self, same: Placed, placed: Placed) -> bool:
        """Whether clocks that are wrong by the same time may be the right ones, since they are many.

        A virtual machine that has slept can hold most services. So a few clocks that agree with each other are not outvoted if
        they start most traces.
        """
        right = [clock for clock, pieces in placed.items() if not pieces]
        starts_most = sum(self.roots[clock] for clock in same) > sum(self.roots[clock] for clock in right)
        return len(same) * (4 if starts_most and len(same) > 1 else 2) > len(right)

    def assumption(self, placed: Placed) -> Iterator[str]:
        """What to say if one of two clocks was corrected: nothing proves that the other one is right."""
        wrong = [clock for clock, pieces in placed.items() if pieces]
        if len(placed) == 2 and wrong:
            (right,) = placed.keys() - wrong
            why = ", which starts more traces" if self.roots[right] > self.roots[wrong[0]] else ""
            yield f"this assumes that {right} is right{why}: otherwise use --reference {wrong[0]}"


def solve(evidence: Evidence, reference: str | None = None) -> Offsets:
    """Find the clocks that are wrong.

    Args:
        evidence: what a recording says about its clocks.
        reference: a process, or the name of its clock, that is right. Otherwise most clocks are.

    Raises:
        ValueError: the recording has no such reference.

    >>> evidence = Evidence()
    >>> for second in range(10):
    ...     for shop, stock in (("shop", "stock"), ("shop", "pay"), ("pay", "stock")):
    ...         ahead = 40_000_000 * ((stock == "stock") - (shop == "stock"))
    ...         edge = evidence.add(shop, stock, second * 10**9, 300_000 + ahead, 400_000 - ahead)
    >>> solve(evidence).by_ns("stock", "any trace", 5 * 10**9)
    -39950000
    """
    clock_of = clocks_of(evidence)
    reference = None if reference is None else clock_of[_reader(evidence, reference)]
    clocks = _Clocks(evidence, clock_of)
    found = Offsets()
    left = set(clocks.partners)
    while left:
        placed, *rivals = [clocks.placed(reference)] if reference in left else clocks.solutions(left)
        left -= placed.keys()
        wrong = {clock: pieces for clock, pieces in placed.items() if pieces}
        doubtful: Placed = {}
        for rival in rivals:
            corrected = {clock: pieces for clock, pieces in rival.items() if pieces}
            others = {clock: pieces for clock, pieces in corrected.items() if clock not in wrong}
            cleared = {clock: pieces for clock, pieces in wrong.items() if not rival[clock]}
            found.notes += _notes(cleared, _names(others or corrected))
            doubtful |= others | cleared
        if reference not in placed and len(placed) > 2:
            for clock in sorted(wrong.keys() - doubtful.keys()):
                # Those that are wrong by the same time may be right, and all others wrong.
                same = {other: pieces for other, pieces in wrong.items() if _is_same(wrong[clock], pieces)}
                if clocks.may_be_right(same, placed) and clock not in doubtful:
                    found.notes += _notes(same, "the others")
                    doubtful |= wrong  # all other corrections depend on which group is right
        unchecked = wrong.keys() - doubtful.keys()
        while unchecked:
            clock = min(unchecked)
            unchecked.remove(clock)
            if not clocks.is_blamed(clock, placed) or not fits.is_probable(wrong[clock], *clocks.seen(clock, placed)):
                largest_us = round(max(abs(piece.by_ns) for piece in wrong[clock]) / 1000)
                by = f" by {milliseconds(largest_us)}" if largest_us else ""
                found.notes.append(
                    f"{clock} or a partner may be wrong{by}, but the calls do not decide: its times stay"
                )
                doubtful[clock] = placed.pop(clock)
                if len(clocks.partners[clock]) > 1:  # else all that is known of it comes from its partner
                    placed[clock] = []
                unchecked |= clocks.partners[clock] & wrong.keys() - doubtful.keys()  # this was evidence against them
        found.notes += () if doubtful or reference in placed else clocks.assumption(placed)
        placed = clocks.centred(placed)
        for process, clock in clock_of.items():
            if clock in doubtful:
                found.doubtful[process] = doubtful[clock]
            elif placed.get(clock):
                found.moves[process] = placed[clock]
    return found


def _reader(evidence: Evidence, name: str) -> str:
    """The first process that has this name, or whose clock has it. Raises ``ValueError`` if there is none."""
    for process, counters in evidence.processes.items():
        if name in (process, counters.clock):
            return process
    names = {each for process, counters in evidence.processes.items() for each in (process, counters.clock)}
    raise ValueError(f"no process or clock of the recording has the name {name!r}{similar(name, names)}")


def _is_same(one: list[Piece], other: list[Piece]) -> bool:
    """Whether two clocks may be wrong by the same time, which does not change."""
    both = [*one, *other]
    gap_ns = max(piece.at_least_ns for piece in both) - min(piece.at_most_ns for piece in both)
    return len(both) == 2 and (gap_ns <= LATE or one is other)


def _names(clocks: Iterable[str]) -> str:
    *others, last = sorted(clocks)
    return f"{', '.join(others)} and {last}" if others else last


def _notes(doubtful: Placed, others: str) -> Iterator[str]:
    """What to say of clocks that are wrong, or others are."""
    amounts = sorted((max((-piece.by_ns for piece in pieces), key=abs) for pieces in doubtful.values()), key=abs)
    if amounts:
        words = dict.fromkeys(milliseconds(round(abs(ns) / 1000)) for ns in (amounts[0], amounts[-1]))
        by = f"{' to '.join(words)} {'ahead' if amounts[0] > 0 else 'behind'}" if amounts[-1] else "wrong at some times"
        yield f"{_names(doubtful)} may be {by}, or {others} wrong: all times stay"


def clocks_of(evidence: Evidence) -> dict[str, str]:
    """The clock of each process, by the name of the first one that reads it.

    If two processes of a host contradict each other, the name of the host is wrong, and each has a clock of its own.
    """
    names = {process: "" for pair in evidence.edges for process in pair}
    names |= {process: counters.clock for process, counters in evidence.processes.items()}
    for (a, b), edges in evidence.edges.items():
        if names[a] and names[a] == names[b]:
            both = {process: evidence.processes[process] for process in (a, b)}
            if fits.fitted(*_Clocks(Evidence(both, {(a, b): edges}), {a: a, b: b}).seen(b, {a: []})):
                names.update({process: "" for process, name in names.items() if name == names[a]})
    first: dict[str, str] = {}
    return {process: first.setdefault(name, process) if name else process for process, name in names.items()}
