"""The flock's reference, which is real time according to the anchors or the OS clocks, and the steps that lead there."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal

#: Beyond this distance from its reference, a flock warns and can be moved. It slews over a smaller distance within ten minutes.
FAR_US: Final = 256_000.0


@dataclass(frozen=True, slots=True)
class ReferenceStatus:
    """What a member knows about its reference. ``FlockStatus.reference_us`` is the distance to the reference.

    Attributes:
        anchors: ``"followed"``: the anchors' estimate of UTC is the reference. Otherwise the OS clocks are, because anchors
            are ``"absent"``, ``"contradictory"`` (their error bounds do not overlap) or ``"outvoted"`` (by OS clocks that a
            time service keeps).
        os_median_us: the median of the OS clocks minus the flock's time, microseconds.
        clocks: the number of OS clocks that this member hears, its own included. Members on one host share a clock.
        agreeing: how many of them are within 256 ms of the median.
        confirming: how many members' OS clocks are within 128 ms of the flock's time, or within half the distance to
            most OS clocks. The anchors' estimate counts as one more. One such clock forbids an automatic step.
        hold: why this member does not follow the reference; ``None`` if it does. ``"unsteady"``: the reference is far, and
            has been there for less than 60 rounds; ``"cut"``: the member has lately lost many peers; ``"minority"``: they
            are still missing, and the reference is far; ``"anchors_lost"``: the OS clocks are no
            replacement for the anchors that the flock followed within the last day; ``"implausible"``: the reference is more
            than a week away.
        older_members: whether members of an earlier version take part. The flock then slews by at most 25 ppm, and does not step.
        rounds_until_step: in how many rounds this member proposes a step forward; ``None`` unless it is waiting for that.

    >>> from flocktime import Flock
    >>> with Flock(name="billing") as flock:  # a member without peers has no flock to compare
    ...     print(flock.status().reference)
    None
    """

    anchors: Literal["followed", "absent", "contradictory", "outvoted"]
    os_median_us: float
    clocks: int
    agreeing: int
    confirming: int
    hold: Literal["unsteady", "cut", "minority", "anchors_lost", "implausible"] | None = None
    older_members: bool = False
    rounds_until_step: int | None = None


@dataclass(frozen=True, slots=True)
class JointStep:
    """A step of the flock's time that all members make at the same instant.

    Attributes:
        at_us: the flock's time just before the step, microseconds since 1970.
        by_us: the size of the step, microseconds. A step back is negative.
        is_ordered: whether an operator has ordered it. Otherwise the flock has decided on it.
        is_agreed: whether more than two thirds of the members announce it.

    >>> JointStep(at_us=1_795_399_074_000_000, by_us=-3_000_000, is_ordered=True).begins_epoch
    True
    """

    at_us: int
    by_us: int
    is_ordered: bool
    is_agreed: bool = False

    @property
    def begins_epoch(self) -> bool:
        """Whether the step begins a new epoch. A step back does, so that timestamps keep ascending."""
        return self.by_us < 0
