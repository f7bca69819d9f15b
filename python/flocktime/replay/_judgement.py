"""Compare an order of events with known causality: which effects does it sort before their causes?

The causal edges come from messages, span parents or vector clocks, never from the times that are judged.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from flocktime._backend import Timestamp
from flocktime.replay._recording import Edge


@dataclass(slots=True, repr=False)
class Verdict:
    """The result of checking an order of events against their causal edges.

    Attributes:
        judged: The number of edges checked. An edge is checked only if both of its events have a time.
        inverted: The edges whose effect sorts before its cause.
        largest_us: The largest interval by which an effect precedes its cause, in microseconds.
    """

    judged: int = 0
    inverted: list[Edge] = field(default_factory=list)
    largest_us: int = 0

    def __repr__(self) -> str:
        return f"<Verdict: {len(self.inverted)} of {self.judged} effects are sorted before their causes>"


def judge_wall_times(edges: Iterable[Edge], wall_us: Sequence[int | None]) -> Verdict:
    """Find the edges whose effect has an earlier wall-clock time than its cause. Equal times are not an inversion.

    Args:
        edges: The causal edges to check.
        wall_us: The time of each event in microseconds, or ``None`` if it is unknown. The edges index this sequence.
    """
    verdict = Verdict()
    for edge in edges:
        cause_us, effect_us = wall_us[edge.cause], wall_us[edge.effect]
        if cause_us is None or effect_us is None:
            continue
        verdict.judged += 1
        if effect_us < cause_us:
            verdict.inverted.append(edge)
            verdict.largest_us = max(verdict.largest_us, cause_us - effect_us)
    return verdict


def judge_timestamps(edges: Iterable[Edge], timestamps: Sequence[Timestamp]) -> Verdict:
    """Find the edges whose effect does not have a strictly greater timestamp than its cause. A correct clock produces none.

    Args:
        edges: The causal edges to check.
        timestamps: The timestamp of each event. The edges index this sequence.
    """
    verdict = Verdict()
    for edge in edges:
        cause, effect = timestamps[edge.cause], timestamps[edge.effect]
        verdict.judged += 1
        if effect <= cause:
            verdict.inverted.append(edge)
            verdict.largest_us = max(verdict.largest_us, cause.physical_us - effect.physical_us)
    return verdict


def resolution_us(times_us: Iterable[int]) -> int:
    """Return a clock's resolution in microseconds: the largest of 1 s, 1 ms and 1 us that divides all of its times.

    The result is 1 s only if there are at least three different times, because fewer can be whole seconds by chance.
    """
    times = set(times_us)
    for unit_us, least in ((1_000_000, 3), (1_000, 1)):
        if len(times) >= least and not any(time % unit_us for time in times):
            return unit_us
    return 1
