"""The outcome of a simulated run: the simulator's JSON with types. ``None`` means that there was nothing to measure.

Values compare the disciplined clocks of members, which their timestamps follow, unless they say otherwise.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any, Literal

from flocktime._common.former import add_keys, read_keys

__all__ = ["Accusation", "Condition", "MemberOutcome", "Outcome", "Sample", "Summary", "Totals"]

#: ``"honest"``: without a fault; ``"troubled"``: its process was stopped or its OS clock was wrong; ``"faulty"``: it sends wrong
#: times, or its oscillator is broken.
Condition = Literal["honest", "troubled", "faulty"]


@dataclass(frozen=True, slots=True)
class Sample:
    """The honest members at one instant."""

    t_s: float  #: true time since the start, seconds
    alive: int  #: honest members that run
    synchronised: int  #: honest and troubled members that are synchronised
    degraded: int  #: honest members in this state
    undecided: int  #: honest members in this state
    skew_ns: int | None  #: largest offset between two synchronised members
    p50_ns: int | None  #: median offset of all pairs
    p99_ns: int | None  #: 99th percentile of all pairs
    settled_skew_ns: int | None  #: skew of synchronised members that know the rates of their peers
    all_skew_ns: int | None  #: skew of all honest members, synchronised or not
    all_sd_ns: float | None  #: standard deviation of their clocks
    #: Largest difference of timestamps issued at this instant. Members that were synchronised for less than the drift limit do
    #: not count, because their OS clock may have been ahead, and timestamps never go back.
    timestamp_skew_us: int | None
    all_timestamp_skew_us: int | None  #: the same for all honest members
    timestamp_error_us: int | None  #: largest distance of a timestamp from the flock's time since the last sample
    timestamps_ahead_us: int  #: how far such a timestamp was ahead of its own member's clock
    common_rate_ppm: float | None  #: rate of the synchronised members against true time
    slowest_ppm: float  #: rate of the slowest honest oscillator
    fastest_ppm: float  #: rate of the fastest one
    offset_ns: int | None  #: median synchronised clock minus true time
    gap_ns: int | None  #: difference between the medians of both sides of the first partition
    accusers: int  #: synchronised members that consider a faulty one wrong
    honest_accused: int  #: honest members that a synchronised one considers wrong
    settled: int = 0  #: synchronised members that know the rates of their peers
    os_error_ns: int | None = None  #: largest distance of an OS clock from true time
    os_spread_ns: int | None = None  #: largest offset between two OS clocks
    intervals: int = 0  #: members that state an error bound against UTC
    intervals_missed: int = 0  #: those whose bound does not contain true time


@dataclass(frozen=True, slots=True)
class Summary:
    """A whole run. Skews, rates and errors are those of its last quarter."""

    skew_max_ns: int | None
    skew_median_ns: int | None
    settled_skew_max_ns: int | None  #: of members that know the rates of their peers
    p99_max_ns: int | None  #: largest 99th percentile of all pairs
    timestamp_error_max_us: int | None  #: largest distance of a timestamp from the flock's time
    timestamps_ahead_max_us: int  #: how far a timestamp was ahead of its own member's clock
    common_rate_ppm: float | None
    slowest_ppm: float | None
    fastest_ppm: float | None
    below_1ms_s: float | None  #: seconds until all honest members were within 1 ms for the first time
    below_100us_s: float | None
    join_max_s: float | None  #: longest time from the start of a member to its first synchronisation
    never_joined: int  #: honest members that ran for a minute without being synchronised
    timestamp_skew_max_us: int | None = None  #: largest difference of timestamps issued at the same instant
    join_median_s: float | None = None  #: median time from the start of a member to its first synchronisation
    honest_accused_max: int = 0  #: most honest members that a synchronised one considered wrong at the same instant


@dataclass(frozen=True, slots=True)
class Totals:
    """Counts over the whole run; of honest members, unless they say otherwise."""

    events: int  #: steps of the simulation
    datagrams: int  #: sent by all members
    delivered: int
    unreachable: int  #: sent to members that had ended
    overflowed: int  #: lost because the receiver was stopped and its buffer full
    bytes: int  #: in all datagrams
    largest: int  #: bytes of the largest datagram
    messages: int  #: application messages of all members
    #: how often a clock went back after the first synchronisation, unless an operator moved it: must be 0
    clocks_backward: int
    clocks_backward_faulty: int  #: the same for faulty members
    timestamps: int  #: timestamps issued
    timestamps_backward: int  #: timestamps that were not above the previous one: must be 0
    timestamps_beyond_limit: int  #: timestamps ahead of their own member's clock by more than the drift limit
    timestamps_failed: int  #: errors other than those for drift
    refused_honest: int  #: messages between synchronised honest members that were refused for drift
    jumps: int  #: steps of clocks
    jumps_joined: int  #: steps after the first synchronisation
    rejected: int  #: datagrams that were not accepted
    replaced: int  #: members replaced by churn
    rounds: int = 0  #: of all members that run at the end
    samples: int = 0  #: completed measurements of a peer's oscillator
    refused_joining: int = 0  #: like ``refused_honest``, from members that had not yet been synchronised
    refused_troubled: int = 0  #: the same from troubled members
    refused_faulty: int = 0  #: the same from faulty members
    refused_gossip: int = 0  #: timestamps in datagrams that were refused for drift
    joint_steps: int = 0  #: most steps that a member made together with the whole flock
    orders_refused: int = 0  #: orders to move the flock that the ordered member refused


@dataclass(frozen=True, slots=True)
class Accusation:
    """A member that others considered wrong."""

    member: int
    condition: Condition
    accusers: int  #: honest synchronised members that consider it wrong at the end
    max_accusers: int  #: the most at any time
    first_sample: int = 0  #: position in ``series`` of the first sample in which it had accusers


@dataclass(frozen=True, slots=True)
class MemberOutcome:
    """A member at the end of a run."""

    member: int
    condition: Condition
    state: str  #: as in ``FlockStatus``, or ``"down"`` if its process does not run
    offset_ns: int | None  #: its clock minus the flock's median
    suspects_itself: bool
    distant_members: tuple[int, ...]  #: members beyond its drift limit
    timestamp_offset_us: int | None  #: its latest timestamp minus true time
    jumps: int
    joined_s: float | None = None  #: seconds from the start of its process to its first synchronisation
    clock_suspects_itself: bool = False  #: because its clock has refused the timestamps of many others
    accuses: tuple[int, ...] = ()  #: members that it considers wrong
    epoch: int = 0  #: of its clock


@dataclass(frozen=True, slots=True)
class Outcome:
    """The outcome of one run, which a scenario and a seed determine."""

    name: str
    nodes: int  #: members at the start
    seconds: float
    seed: int
    trace: str  #: hash of all packets and steps: equal for identical runs
    summary: Summary
    totals: Totals
    accused: tuple[Accusation, ...]  #: the 64 members with the most accusers
    #: All members; of a large flock up to 256 that are not honest or not synchronised.
    members: tuple[MemberOutcome, ...]
    series: tuple[Sample, ...]

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Outcome:
        """Create an outcome from the JSON of the simulator or of ``as_dict``. Missing and unknown fields raise ``TypeError``."""

        def read(key: str, kind: Any, part: Any) -> Any:
            if isinstance(part, list | tuple):
                return tuple(read(key, kind, each) for each in part)
            fields = read_keys(f"Outcome.{key}", part)
            return kind(**{name: tuple(value) if isinstance(value, list) else value for name, value in fields.items()})

        found = read_keys("Outcome", data)
        kinds = {
            "summary": Summary,
            "totals": Totals,
            "accused": Accusation,
            "members": MemberOutcome,
            "series": Sample,
        }
        return cls(**found | {key: read(key, kind, found[key]) for key, kind in kinds.items()})

    def as_dict(self) -> dict[str, Any]:
        """The outcome as dictionaries, lists and numbers."""
        return add_keys("Outcome", asdict(self))
