"""Find the process with the wrong wall clock, from effects whose recorded times precede their causes.

An edge from process A to process B says that B's event happened later. If B's wall time is earlier by ``x``, A's clock
is ahead of B's by more than ``x``. Edges in the other direction limit the offset from above. ``solve`` decides whose clock is
wrong. With only two clocks, either may be wrong, so the diagnosis names two processes as alternatives, or none.

A difference below the resolution of the log is no evidence: a service that reports whole milliseconds seems up to 1 ms early.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from flocktime.replay._recording import EdgeKind, Recording
from flocktime.replay._skew.clocks import clocks_of
from flocktime.replay._skew.evidence import Evidence, Process
from flocktime.replay._skew.fits import FOREVER, Segment
from flocktime.replay._skew.offsets import milliseconds, solve


class Pair(NamedTuple):
    """The process of an edge's cause, and the process of its effect."""

    cause: str
    effect: str

    def end(self, *, ahead: bool) -> str:
        """Return the process whose clock seems ahead in an inversion, or behind if ``ahead`` is false.

        In an inversion, the cause has a later wall time than its effect. So the cause's clock seems ahead.
        """
        return self.cause if ahead else self.effect


@dataclass(slots=True)
class Differences:
    """Statistics of the edges from one process to another.

    Attributes:
        smallest_us: the minimum of the effect's wall time minus the cause's wall time. A negative value is an inversion.
        edges: the number of edges that have a wall time at both ends.
        inverted: the number of inversions that exceed the resolution of the log. Within one process, every inversion counts.
        below: the number of remaining inversions, which the resolution of the log can explain.
        responses: how many of the ``inverted`` edges are responses.
    """

    smallest_us: int
    edges: int = 0
    inverted: int = 0
    below: int = 0
    responses: int = 0


@dataclass(frozen=True, slots=True)
class Suspect:
    """A process whose wall clock is probably ahead of or behind the other clocks.

    Attributes:
        process: The name of the process.
        ahead: ``True`` if its clock is ahead, ``False`` if it is behind.
        explained: The number of inversions between processes that this wrong clock explains.
        partner: The process whose clock differs most from the suspect's clock.
        at_least_us: The lower bound of the offset from ``partner``, in microseconds.
        at_most_us: The upper bound, or ``None`` if it is unknown, as when messages were recorded in only one direction.
        only_responses: Whether all evidence comes from responses. Such evidence is weaker, because a server that ends its
            span after sending the response produces the same inversions.
        node: The Kubernetes node on which the process runs. Empty if unknown.
    """

    process: str
    ahead: bool
    explained: int
    partner: str
    at_least_us: int
    at_most_us: int | None
    only_responses: bool
    node: str = ""

    def amount(self) -> str:
        """Return the offset as text, such as ``"by 60.000 to 65.000 ms"``."""
        by = f"by at least {milliseconds(self.at_least_us)}"
        if self.at_most_us is not None and self.at_most_us >= self.at_least_us:
            least, most = milliseconds(self.at_least_us), milliseconds(self.at_most_us)
            unit = " " + most.split()[1]
            by = f"by {most}" if least == most else f"by {least.removesuffix(unit)} to {most}"
        elif self.at_most_us is not None:
            by += " at one time (the offset changes within the log)"
        if _may_be_time_zone(self):
            by += " (perhaps a time zone: times without one are taken as UTC)"
        if self.only_responses:
            by += " (judged by responses alone, which some servers record late)"
        return by


@dataclass(slots=True)
class Diagnosis:
    """What the wall-clock times of a recording reveal about its clocks. ``str()`` returns a one-sentence summary.

    Attributes:
        has_times: Whether the recording contains wall-clock times.
        compared: The number of edges between processes that have a time at both ends. If it is 0, nothing is known.
        not_compared: The processes whose clocks could not be compared with any other clock.
        between: The number of inversions between processes that exceed the clock resolution.
        below_resolution: The number of smaller inversions between processes. They are not evidence of clock skew.
        within: The number of inversions within a single process. No clock offset explains them.
        pairs: The number of pairs of processes with inversions.
        suspects: The processes that probably have a wrong clock. Empty if no wrong clock is evident.
        largest: The process with the largest apparent offset, even if it is not in ``suspects``.
        is_either: Whether only one of the two suspects is wrong, and the recording does not show which.
        is_late: Whether spans that were recorded late explain the inversions, so that all clocks may be correct.
    """

    has_times: bool
    compared: int = 0
    not_compared: list[str] = field(default_factory=list)
    between: int = 0
    below_resolution: int = 0
    within: int = 0
    pairs: int = 0
    suspects: list[Suspect] = field(default_factory=list)
    largest: Suspect | None = None
    is_either: bool = False
    is_late: bool = False

    def __str__(self) -> str:
        if not self.has_times:
            return "the log has no wall times, so no clock can be judged"
        within = f"; {self.within} within one process, which no offset explains" if self.within else ""
        others = f"; {self.below_resolution} more not larger than the log's resolution" if self.below_resolution else ""
        others += within
        if not self.compared:
            return f"no clocks were compared: no message between processes has a wall time at both ends{within}"
        if self.largest is None:
            found = "no inversion between processes"
            if self.below_resolution:
                found = f"{_inversions(self.below_resolution)} between processes, not larger than the log's resolution"
            return f"no wrong clock is evident: {found}{within}{self._not_compared()}"
        if not self.suspects:
            found = f"{_inversions(self.between)} between {self.pairs} pair{'s' * (self.pairs > 1)} of processes, "
            found += f"by up to {milliseconds(self.largest.at_least_us)}"
            if self.is_late:
                right = "no clock is wrong by more than a few ms as far as the messages show"
                return f"{right}: {found}, look like spans that were recorded late{others}"
            # A few late responses are inconclusive, so suggest more traces.
            more = "; more traces may show one" if self.largest.only_responses else ""
            return f"no single wrong clock is evident: {found}{others}{more}"
        if self.is_either:
            one, other = self.suspects
            named = f"{_claim(one)}, or {_claim(other)}, {one.amount()}"
            explained = max(one.explained, other.explained)
        else:
            named = ", and ".join(f"{_claim(each)}, {each.amount()}" for each in self.suspects[:3])
            named += f", and {len(self.suspects) - 3} more" if len(self.suspects) > 3 else ""
            explained = min(self.between, sum(each.explained for each in self.suspects))
        return f"{named}: that explains {explained} of {_inversions(self.between)}{others}"

    def _not_compared(self) -> str:
        if not self.not_compared:
            return ""
        more = f" and {len(self.not_compared) - 3} more" if len(self.not_compared) > 3 else ""
        return f"; not compared with any other: {', '.join(self.not_compared[:3])}{more}"


def diagnose(recording: Recording) -> Diagnosis:
    """Find the processes whose clocks are wrong."""
    units = recording.resolutions_us
    evidence = recording.evidence
    has_spans = bool(evidence.edges)
    if not has_spans:  # Without evidence from spans, build the evidence from the recording's messages.
        evidence = Evidence({process: Process(unit_ns=us * 1000) for process, us in units.items()})
    offsets: dict[Pair, Differences] = {}
    for edge in recording.edges:
        cause, effect = recording.events[edge.cause], recording.events[edge.effect]
        if cause.wall_us is None or effect.wall_us is None:
            continue
        difference_us = effect.wall_us - cause.wall_us
        if edge.is_message and not has_spans:
            evidence.add(cause.process, effect.process, cause.wall_us * 1000, difference_us * 1000)
        edges = offsets.setdefault(Pair(cause.process, effect.process), Differences(difference_us))
        edges.edges += 1
        resolution_us = max(units.get(cause.process, 1), units.get(effect.process, 1))
        if difference_us < (0 if cause.process == effect.process else -resolution_us):
            edges.inverted += 1
            edges.responses += edge.kind is EdgeKind.RESPONSE
        elif difference_us < 0:
            edges.below += 1
        edges.smallest_us = min(edges.smallest_us, difference_us)
    return diagnose_pairs(offsets, recording.processes, evidence, has_times=recording.has_times)


def diagnose_pairs(
    offsets: dict[Pair, Differences], processes: Iterable[str], evidence: Evidence, *, has_times: bool = True
) -> Diagnosis:
    """Find the wrong clocks like ``diagnose``, from edges that have already been counted for each pair of processes."""
    found = Diagnosis(has_times)
    found.within = sum(edges.inverted for (cause, effect), edges in offsets.items() if cause == effect)
    between = {pair: edges for pair, edges in offsets.items() if pair.cause != pair.effect}
    found.compared = sum(edges.edges for edges in between.values())
    known = {process for pair in between for process in pair}
    found.not_compared = [process for process in processes if process not in known]
    found.below_resolution = sum(edges.below for edges in between.values())
    wrong = {pair: edges for pair, edges in between.items() if edges.inverted}
    found.between = sum(edges.inverted for edges in wrong.values())
    found.pairs = len(wrong)
    if wrong:
        _name_suspects(found, offsets, wrong, evidence)
    return found


def _name_suspects(
    found: Diagnosis, offsets: dict[Pair, Differences], wrong: dict[Pair, Differences], evidence: Evidence
) -> None:
    """Store in ``found`` the processes whose clocks explain the inversions in the ``wrong`` pairs.

    Even if ``solve`` corrects nothing, both processes of the pair with the largest inversion may be named as alternatives.
    """
    worst = min(wrong, key=lambda pair: (wrong[pair].smallest_us, pair))
    sides = [_suspect(worst.effect, False, offsets), _suspect(worst.cause, True, offsets)]
    largest = found.largest = max(sides, key=lambda suspect: suspect.explained)
    solved = solve(evidence)
    clocks = _count_clocks(offsets, evidence)
    is_pair = clocks <= 2
    moves = solved.moves or (solved.doubtful if is_pair or _are_rivals(solved.doubtful) else {})
    if not is_pair:
        found.suspects = _moved_suspects(moves, offsets, wrong)
    found.is_either = not solved.moves and len(found.suspects) == 2
    # If ``moves`` is empty, blaming a clock requires all of these conditions:
    # - ``solve`` has marked no clock as doubtful.
    # - Responses are not the only evidence against ``largest``. They prove nothing alone, as a server may close its span late.
    # - The processes use more than one clock.
    is_evident = moves or not (solved.doubtful or largest.only_responses or clocks == 1)
    if not found.suspects and is_evident and 2 * largest.explained > found.between:
        found.suspects, found.is_either = sides, True
    nodes = {process: counters.node for process, counters in evidence.processes.items()}
    found.suspects = [replace(suspect, node=nodes.get(suspect.process, "")) for suspect in found.suspects]
    # Spans that were closed late may explain the inversions if some, but not all, of a pair's edges are inverted responses.
    is_mixed = any(0 < edges.responses < edges.edges for edges in wrong.values())
    found.is_late = is_mixed and not (solved.moves or solved.doubtful)


def _count_clocks(pairs: Iterable[Pair], evidence: Evidence) -> int:
    """Return the number of clocks whose processes exchange messages."""
    clock_of = clocks_of(evidence)
    return len({clock_of.get(process, process) for pair in pairs if pair.cause != pair.effect for process in pair})


def _are_rivals(doubtful: dict[str, list[Segment]]) -> bool:
    """Return whether the doubtful processes are alternative explanations: at most one is ahead, and at most one is behind.

    Two clocks that are both ahead, or both behind, are not alternatives. Both may be right while all other clocks are wrong.
    """
    return len({segments[0].by_ns < 0 for segments in doubtful.values()}) == len(doubtful)


def _moved_suspects(
    moves: dict[str, list[Segment]], offsets: dict[Pair, Differences], wrong: dict[Pair, Differences]
) -> list[Suspect]:
    """Return the processes in ``moves`` whose clock error could explain an inversion. Those that explain the most come first.

    The segment with the largest correction decides whether a clock counts as ahead or behind.
    """
    suspects = []
    for process, segments in moves.items():
        segment = max(segments, key=lambda segment: abs(segment.by_ns))
        is_ahead = segment.by_ns < 0
        if any(pair.end(ahead=is_ahead) == process for pair in wrong):
            suspects.append(_as_moved(_suspect(process, is_ahead, offsets), segment))
    return sorted(suspects, key=lambda suspect: (-suspect.explained, -suspect.at_least_us, suspect.process))


def _suspect(process: str, ahead: bool, offsets: dict[Pair, Differences]) -> Suspect:
    """Create a ``Suspect`` from the inversions that show ``process`` to be ahead, or behind if ``ahead`` is false."""
    pairs = [pair for pair, edges in offsets.items() if pair.cause != pair.effect and pair.end(ahead=ahead) == process]
    worst = min(pairs, key=lambda pair: (offsets[pair].smallest_us, pair))
    back = offsets.get(Pair(worst.effect, worst.cause))
    explained = sum(offsets[pair].inverted for pair in pairs)
    return Suspect(
        process=process,
        ahead=ahead,
        explained=explained,
        partner=worst.end(ahead=not ahead),
        at_least_us=-offsets[worst].smallest_us,
        at_most_us=None if back is None else back.smallest_us,
        only_responses=explained == sum(offsets[pair].responses for pair in pairs),
    )


def _as_moved(suspect: Suspect, segment: Segment) -> Suspect:
    """Return the suspect, with the offset bounds of ``segment`` if the suspect's own bounds contradict each other.

    For example, ``at_least_us`` can exceed ``at_most_us`` after a clock step. If ``segment`` has no bounds, the suspect is
    returned unchanged.
    """
    if suspect.at_most_us is None or suspect.at_most_us >= suspect.at_least_us:
        return suspect
    least_ns, most_ns = sorted((abs(segment.at_least_ns), abs(segment.at_most_ns)))
    if least_ns >= FOREVER:  # The correction has no bounds, as in ``NO_SINGLE_CLOCK``.
        return suspect
    at_most_us = None if most_ns >= FOREVER else -(-most_ns // 1000)
    return replace(suspect, at_least_us=least_ns // 1000, at_most_us=at_most_us)


def _may_be_time_zone(suspect: Suspect) -> bool:
    """Return whether the suspect's offset looks like the difference between two time zones.

    That difference must be a multiple of 15 minutes, from 30 minutes to 26 hours.
    """
    quarters = -(-suspect.at_least_us // 900_000_000)
    at_most_us = suspect.at_least_us + 5_000_000 if suspect.at_most_us is None else suspect.at_most_us
    return quarters * 900_000_000 <= at_most_us < suspect.at_least_us + 60_000_000 and 1 < quarters <= 104


def _claim(suspect: Suspect) -> str:
    node = f" on {suspect.node}" if suspect.node else ""
    return f"{suspect.process}{node} is {'ahead of' if suspect.ahead else 'behind'} {suspect.partner}"


def _inversions(count: int) -> str:
    return f"{count} inversion{'s' * (count != 1)}"
