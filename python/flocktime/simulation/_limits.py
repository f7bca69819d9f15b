"""Numbers of a run that scenarios limit, and the limits that several scenarios share."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Final

from flocktime.simulation._scenario import Limit, Measure, Run
from flocktime.simulation.outcome import MemberOutcome, Sample


def number(path: str, scale: float = 1.0) -> Measure:
    """A field of the outcome, for example ``"summary.skew_max_ns"``, divided by ``scale``."""
    read = attrgetter(path)

    def measure(run: Run) -> float | None:
        value = read(run.outcome)
        return None if value is None else value / scale

    return measure


def ratio(path: str) -> Measure:
    """A field of the outcome divided by that of the baseline."""
    read = attrgetter(path)

    def measure(run: Run) -> float | None:
        value, other = read(run.outcome), run.baseline and read(run.baseline)
        return None if value is None or not other else value / other

    return measure


def members_with(condition: Callable[[MemberOutcome], bool]) -> Measure:
    """The number of members for which a condition holds at the end."""
    return lambda run: float(sum(map(condition, run.outcome.members)))


def undetected(run: Run) -> float:
    """Members with a fault that no other member considers wrong at the end."""
    accused = {each.member for each in run.outcome.accused if each.accusers}
    return float(sum(each.condition != "honest" and each.member not in accused for each in run.outcome.members))


def unaware(run: Run) -> float:
    """Honest members that have not considered a member with a fault wrong, for the member that the fewest did."""
    accusers = {each.member: each.max_accusers for each in run.outcome.accused}
    fewest = min(accusers.get(each.member, 0) for each in run.outcome.members if each.condition != "honest")
    return float(sum(each.condition == "honest" for each in run.outcome.members) - fewest)


def _honest_accused(run: Run) -> float:
    """Honest members that were considered wrong at any time."""
    return float(sum(each.condition == "honest" for each in run.outcome.accused))


def rate_outside_ppm(run: Run) -> float | None:
    """How far the flock's rate is outside the range of the honest oscillators."""
    summary = run.outcome.summary
    if summary.common_rate_ppm is None or summary.slowest_ppm is None or summary.fastest_ppm is None:
        return None
    return max(0.0, summary.slowest_ppm - summary.common_rate_ppm, summary.common_rate_ppm - summary.fastest_ppm)


def utc_error_ms(run: Run) -> float | None:
    """The distance of the flock from true time at the end."""
    offset_ns = run.outcome.series[-1].offset_ns
    return None if offset_ns is None else abs(offset_ns) / 1e6


def timestamp_error_over_skew(run: Run) -> float | None:
    """The largest distance of a timestamp from the flock's time, divided by the skew."""
    summary = run.outcome.summary
    if summary.timestamp_error_max_us is None or not summary.skew_max_ns:
        return None
    return summary.timestamp_error_max_us * 1e3 / summary.skew_max_ns


def timestamps_ahead_ms(run: Run) -> float | None:
    """How far a timestamp was ahead of its own member's clock, after the first minute."""
    return max((each.timestamps_ahead_us / 1e3 for each in run.outcome.series if each.t_s >= 60), default=None)


def timestamps_moved_us(run: Run) -> float | None:
    """The largest difference between an honest member's latest timestamp and the same one in the baseline."""
    if run.baseline is None:
        return None
    moved = [0]
    for member, without in zip(run.outcome.members, run.baseline.members, strict=True):
        if member.condition == "honest":
            if member.timestamp_offset_us is None or without.timestamp_offset_us is None:
                return None
            moved.append(abs(member.timestamp_offset_us - without.timestamp_offset_us))
    return float(max(moved))


def gap_us(from_s: float, to_s: float) -> Measure:
    """The largest gap between both sides of a partition in this time."""

    def measure(run: Run) -> float | None:
        gaps = [each.gap_ns for each in run.outcome.series if from_s <= each.t_s <= to_s and each.gap_ns is not None]
        return max(gaps) / 1e3 if gaps else None

    return measure


def settled_after(event_s: float, is_settled: Callable[[Sample], bool]) -> Measure:
    """Seconds from an event until all further samples fulfil a condition."""

    def measure(run: Run) -> float | None:
        since: float | None = None
        for sample in reversed(run.outcome.series):
            if sample.t_s < event_s or not is_settled(sample):
                break
            since = sample.t_s - event_s
        return since

    return measure


def synchronised_within(members: int, limit_us: float) -> Callable[[Sample], bool]:
    """A condition: so many members are synchronised, and their skew is below the limit."""
    return lambda sample: (
        sample.synchronised >= members and sample.skew_ns is not None and sample.skew_ns < limit_us * 1e3
    )


def gap_below(limit_us: float) -> Callable[[Sample], bool]:
    """A condition: the gap between both sides of a partition is below the limit."""
    return lambda sample: sample.gap_ns is not None and sample.gap_ns < limit_us * 1e3


# How much of the spread of clocks one round leaves. The formulas assume synchronous rounds and exact measurements, so they are
# compared with the correction step alone. Real members keep their peers for a while and also use older measurements.

_GAIN: Final = 0.3


def contraction_of_random_peers(peers: int) -> float:
    """The share that a round leaves if each of very many members asks so many random peers."""
    kept, taken = 1 - _GAIN * peers / (peers + 1), _GAIN / (peers + 1)
    return math.sqrt(kept**2 + peers * taken**2)


def contraction_of_ring(nodes: int, strides: Sequence[int]) -> float:
    """The share that a round leaves, after many rounds, on a ring whose members ask peers at these distances: 1 - gain · λ2.

    λ2 is the smallest positive eigenvalue of the ring's Laplacian, divided by the number of votes. The eigenvectors of a
    ring are waves.
    """
    votes = 2 * len(strides) + 1

    def eigenvalue(wave: int) -> float:
        return sum(2 - 2 * math.cos(2 * math.pi * wave * stride / nodes) for stride in strides) / votes

    return 1 - _GAIN * min(eigenvalue(wave) for wave in range(1, nodes))


def spread_left(from_round: int, to_round: int) -> Measure:
    """The share that a round leaves: the geometric mean of these rounds."""

    def measure(run: Run) -> float | None:
        series = run.outcome.series
        if to_round > len(series):
            return None
        before, after = series[from_round - 1].all_sd_ns, series[to_round - 1].all_sd_ns
        return (after / before) ** (1 / (to_round - from_round)) if before and after else None

    return measure


def count(name: str, path: str, maximum: float | None = None) -> Limit:
    """Return a limit for the counter at ``path`` in the ``Outcome``, such as ``"totals.jumps"``."""
    return Limit(name, "", number(path), maximum)


def skew(limit_us: float | None) -> Limit:
    """A limit for the largest skew in the last quarter of a run."""
    return Limit("skew", "µs", number("summary.skew_max_ns", 1e3), limit_us)


#: The skew of most scenarios.
SKEW: Final = skew(75)
#: What holds in every run, whatever the faults are.
SAFETY: Final = (
    count("clocks went back", "totals.clocks_backward", 0),
    count("timestamps went back", "totals.timestamps_backward", 0),
    count("timestamps failed", "totals.timestamps_failed", 0),
    count("timestamps beyond the drift limit", "totals.timestamps_beyond_limit", 0),
    Limit("largest datagram", "bytes", number("totals.largest"), 256),
)
#: What holds in every run in which the honest members can synchronise.
EVERYWHERE: Final = (
    count("members never synchronised", "summary.never_joined", 0),
    Limit("honest members considered wrong", "", _honest_accused, 0),
    *SAFETY,
)
