"""Find the clocks that are wrong, and by how much, from the order of causes and effects alone."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from flocktime._common.arguments import similar
from flocktime.replay._skew import fits, steps
from flocktime.replay._skew.clocks import Clocks, Placed, clocks_of, corrected
from flocktime.replay._skew.evidence import Evidence, Sampled
from flocktime.replay._skew.fits import RESPONSE_TOLERANCE_NS, Segment
from flocktime.replay._skew.reference import placed_by_reference
from flocktime.replay._skew.witnesses import has_credible_witness, was_right_at_times

#: Within this distance of a clock step, a trace's own calls help to decide on which side of the step its spans lie.
NEAR_STEP_NS: Final = 2_000_000_000


@dataclass(slots=True)
class Offsets:
    """The corrections of all clocks of a recording.

    A correction has one segment for each period between clock steps. The exact time of a step is unknown, and a backward step
    makes some times occur twice. So near a step, each trace's own edges (calls and messages) determine which segment applies. If
    ``was_set`` is true, pass all edges to ``settle`` before you call ``by_ns``.

    Attributes:
        moves: the segments of each process whose clock is wrong, by recorded time.
        notes: messages about inconclusive findings and about assumptions.
        doubtful: the segments of processes whose clock may be wrong, but for which the evidence is inconclusive.
        traces: how well each segment fits the edges near a step. ``traces[process, trace][edge_time]`` contains one cost per
            segment. A lower cost means a better fit.
        calls: the number of calls and messages between processes. It is 0 until ``OrderCheck.keep_order`` sets it.
        out_of_order: how many of them are out of order, before and after the correction.
    """

    moves: dict[str, list[Segment]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    doubtful: dict[str, list[Segment]] = field(default_factory=dict)
    traces: dict[tuple[str, str], dict[int, list[int]]] = field(default_factory=dict)
    calls: int = 0
    out_of_order: tuple[int, int] = (0, 0)

    @property
    def was_set(self) -> bool:
        """Whether any corrected clock was stepped during the recording."""
        return any(len(segments) > 1 for segments in self.moves.values())

    def settle(self, trace: str, cause: str, effect: str, edge: Sampled) -> None:
        """Record in ``traces`` how well a call or message fits each side of a clock step, if it is near a step."""
        cause_ns, request_ns, _ = edge
        effect_ns = cause_ns + request_ns
        for process, at_ns, other, other_ns in (
            (cause, cause_ns, effect, effect_ns),
            (effect, effect_ns, cause, cause_ns),
        ):
            segments = self.moves.get(process, [])
            if sum(segment.distance_ns(at_ns) <= NEAR_STEP_NS for segment in segments) < 2:
                continue
            weight = steps.LOCAL_WEIGHT if self.moves.get(other) is segments else 1
            by_ns = self.by_ns(other, trace, other_ns)
            sign = 1 if process == effect else -1
            costs = self._costs_of_clock(process, trace).setdefault(at_ns, [0] * len(segments))
            for number, segment in enumerate(segments):
                costs[number] += round(weight * steps.cost(edge, sign * (segment.at(at_ns) - by_ns)))

    def _costs_of_clock(self, process: str, trace: str) -> dict[int, list[int]]:
        """Return the entry in ``traces``, creating it if necessary. Processes that share a clock also share the entry."""
        if (process, trace) not in self.traces:
            shared: dict[int, list[int]] = {}
            for other, segments in self.moves.items():
                if segments is self.moves[process]:
                    self.traces[other, trace] = shared
        return self.traces[process, trace]

    def by_ns(self, process: str, trace: str, start_ns: int) -> int:
        """Return the nanoseconds to add to the times of a span, or 0 if the span needs no correction."""
        segments = self.moves.get(process)
        if not segments:
            return 0
        if len(segments) == 1:
            return segments[0].at(start_ns)
        times = self.traces.get((process, trace), {})
        costs = steps.pooled_costs(times, segments, start_ns) if times else [0] * len(segments)

        def fit(number: int) -> tuple[int, int, int]:
            distance_ns = segments[number].distance_ns(start_ns)
            return (
                max(distance_ns - NEAR_STEP_NS, 0) if times else distance_ns,
                costs[number],
                abs(segments[number].by_ns),
            )

        return segments[min(range(len(segments)), key=fit)].at(start_ns)


def milliseconds(us: int) -> str:
    """Format a duration in milliseconds, or in seconds if it is at least one second."""
    return f"{us / 1_000_000:.3f} s" if abs(us) >= 1_000_000 else f"{us / 1000:.3f} ms"


def solve(evidence: Evidence, reference: str | None = None) -> Offsets:
    """Find the clocks that are wrong.

    Args:
        evidence: the measurements from a recording.
        reference: a process, service, host or node whose clocks are right. By default, the majority of clocks is trusted.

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
    right = set() if reference is None else {clock_of[process] for process in named(evidence, reference)}
    clocks = Clocks(evidence, clock_of)
    sessions = {name for name, process in evidence.processes.items() if process.is_session}
    found = Offsets()
    found.notes += [
        f"{server} seems to run delayed jobs, for which {client} does not wait: their ends say nothing about clocks"
        for client, server in sorted(clocks.jobs)
    ]
    left = set(clocks.partners)
    while left:
        placed, *rivals = [placed_by_reference(clocks, right)] if right & left else clocks.solutions(left)
        left -= placed.keys()
        group = _Group(clocks, placed, found.notes)
        for rival in rivals:
            group.doubt_where_it_differs(rival)
        if right.isdisjoint(placed) and len(placed) > 2:
            group.doubt_large_minorities()
            group.doubt_sessions_against_servers(sessions & placed.keys())
        group.doubt_weak_corrections(right)
        doubtful = group.doubtful
        if not doubtful and right.isdisjoint(placed):
            found.notes += clocks.assumption(placed)
        placed = clocks.centred(placed)
        for process, clock in clock_of.items():
            if clock in doubtful:
                found.doubtful[process] = doubtful[clock]
            elif placed.get(clock):
                found.moves[process] = placed[clock]
    return found


class _Group:
    """A group of connected clocks. Each method applies one test, and marks the corrections that fail it as doubtful.

    Attributes:
        doubtful: the corrections that are not applied.
    """

    def __init__(self, clocks: Clocks, placed: Placed, notes: list[str]) -> None:
        self._clocks, self._placed, self._notes = clocks, placed, notes
        self._wrong = corrected(placed)
        self.doubtful: Placed = {}

    def doubt_where_it_differs(self, rival: Placed) -> None:
        """Compare our corrections with ``rival``, which is an equally good set of corrections.

        Mark a clock as doubtful if one set corrects it and the other set does not.
        """
        others = {clock: segments for clock, segments in corrected(rival).items() if clock not in self._wrong}
        cleared = {clock: segments for clock, segments in self._wrong.items() if not rival[clock]}
        self._notes += _notes(cleared, _names(others or corrected(rival)))
        self.doubtful |= others | cleared

    def doubt_large_minorities(self) -> None:
        """Mark all corrections as doubtful if a large minority of the clocks share the same offset.

        The minority may be right, and the majority wrong. A minority is ignored if all its clocks are already doubtful.
        """
        wrong = self._wrong
        for clock in sorted(wrong.keys() - self.doubtful.keys()):
            same = {other: segments for other, segments in wrong.items() if is_same(wrong[clock], segments)}
            if self._clocks.may_be_right(same, self._placed) and clock not in self.doubtful:
                self._notes += _notes(same, "the others")
                self.doubtful |= wrong  # all other corrections depend on which group is right

    def doubt_sessions_against_servers(self, sessions: set[str]) -> None:
        """Mark all corrections as doubtful if they rely on too few sessions of browsers or phones, whose clocks are often wrong.

        This test applies only if every server would be corrected to match the sessions.
        """
        servers = {clock: segments for clock, segments in self._placed.items() if clock not in sessions}
        if not (sessions and servers and all(servers.values())):
            return
        # Treat the servers' corrections as exact. With a large uncertainty, every session would seem to agree with them.
        exact = {
            clock: [segment._replace(at_least_ns=0, at_most_ns=0) for segment in segments]
            for clock, segments in servers.items()
        }
        agreeing = 0
        # Count the uncorrected sessions that agree with the corrected servers. An uncorrected session is not necessarily right,
        # because it may have made too few calls to be corrected.
        for session in sessions - self._wrong.keys():
            calls = fits.allowed(*self._clocks.seen(session, exact))
            if 2 * sum(least <= 0 <= most for _, least, most in calls) > len(calls):
                agreeing += 1
        # Most sessions must agree with the corrected servers. There must also be more agreeing sessions than segments in any
        # server's correction. For example, three segments could match three sessions with unrelated clocks, simply by assuming
        # that the server's clock was stepped before each new session.
        segment_count = max(map(len, servers.values()))
        if 2 * agreeing <= len(sessions) or agreeing <= segment_count:
            if self.doubtful.keys().isdisjoint(servers):
                self._notes += _notes(servers, "the sessions")
            self.doubtful |= self._wrong

    def doubt_weak_corrections(self, right: set[str]) -> None:
        """Mark a correction as doubtful if too few partners or calls support it, or too many contradict it.

        ``right`` contains the reference clocks.
        """
        clocks, placed, wrong = self._clocks, self._placed, self._wrong
        unchecked = wrong.keys() - self.doubtful.keys()
        while unchecked:
            clock = min(unchecked)
            unchecked.remove(clock)
            if (
                clocks.is_blamed(clock, placed)
                and fits.is_probable(wrong[clock], *clocks.seen(clock, placed))
                and has_credible_witness(clocks, clock, placed, right)
                and not was_right_at_times(clocks, clock, placed)
            ):
                continue
            largest_us = round(max(abs(segment.by_ns) for segment in wrong[clock]) / 1000)
            amount = f" by {milliseconds(largest_us)}" if largest_us else ""
            self._notes.append(
                f"{clock} or a partner may be wrong{amount}, but the calls do not decide: its times were not changed"
            )
            self.doubtful[clock] = placed.pop(clock)
            # If the clock has several partners, keep it in ``placed`` without a correction, so that its calls still count as
            # evidence. A clock with a single partner gives no independent evidence about that partner.
            if len(clocks.partners[clock]) > 1:
                placed[clock] = []
            # Check the partners again, because their corrections may have relied on the withdrawn correction.
            unchecked |= clocks.partners[clock] & wrong.keys() - self.doubtful.keys()


def named(evidence: Evidence, name: str) -> list[str]:
    """Return the processes whose name, clock or alias equals ``name``. Raise ``ValueError`` if there are none.

    The aliases of a process are its service, host, machine and session.
    """
    known = {process: (process, each.clock, *each.aliases) for process, each in evidence.processes.items()}
    if found := [process for process, names in known.items() if name and name in names]:
        return found
    names = {each for names in known.values() for each in names}
    raise ValueError(f"no process or clock of the recording has the name {name!r}{similar(name, names)}")


def is_same(one: list[Segment], other: list[Segment]) -> bool:
    """Return whether two corrections each have a single segment, and may describe the same offset."""
    both = [*one, *other]
    gap_ns = max(segment.at_least_ns for segment in both) - min(segment.at_most_ns for segment in both)
    return len(both) == 2 and (gap_ns <= RESPONSE_TOLERANCE_NS or one is other)


def _names(clocks: Iterable[str]) -> str:
    *others, last = sorted(clocks)
    return f"{', '.join(others)} and {last}" if others else last


def _notes(doubtful: Placed, others: str) -> Iterator[str]:
    """Yield a note that either the ``doubtful`` clocks or the clocks named in ``others`` are wrong."""
    amounts = sorted(
        (max((-segment.by_ns for segment in segments), key=abs) for segments in doubtful.values()), key=abs
    )
    if amounts:
        words = dict.fromkeys(milliseconds(round(abs(ns) / 1000)) for ns in (amounts[0], amounts[-1]))
        amount = (
            f"{' to '.join(words)} {'ahead' if amounts[0] > 0 else 'behind'}" if amounts[-1] else "wrong at some times"
        )
        yield f"{_names(doubtful)} may be {amount}, or {others} may be wrong: their times were not changed"
