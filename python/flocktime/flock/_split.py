"""Detects a split: members that hear each other, but issue timestamps that are far apart."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from flocktime.flock.status import FlockStatus, Suspect

#: Synchronised members reject timestamps beyond this distance, which is the default ``min_drift``.
_APART_US: Final = 100_000.0
#: A monitoring member is not expected to follow the flock, and the timestamps of a degraded member follow the quorum.
_ON_NO_SIDE: Final = ("monitoring", "degraded")


@dataclass(frozen=True, slots=True)
class Split:
    """A split, as one member sees it.

    Attributes:
        width_us: the distance between the earliest and the latest member.
        distant: the peers that are far from this member or, if this member is on no side, from the median member.
        is_deep: whether at least a third of the members are distant. The others then cannot agree on a joint step.
        to_restart: the names of the members that are far from the OS clocks. Empty unless all OS clocks agree.
    """

    width_us: float
    distant: tuple[Suspect, ...]
    is_deep: bool
    to_restart: tuple[str, ...]


class _Member(NamedTuple):
    """A member's clock and OS clock, relative to the clock of the member that reports them."""

    name: str
    node: int
    offset_us: float
    error_us: float
    os_clock_us: float | None


def find_split(status: FlockStatus) -> Split | None:
    """The split that this status shows. It may be brief, for example while a member with a wrong OS clock joins."""
    members = [
        _Member(peer.name, peer.node, peer.offset_us, peer.error_us or 0.0, peer.os_clock_us)
        for peer in status.peers
        if peer.is_heard and peer.node is not None and peer.offset_us is not None and peer.state not in _ON_NO_SIDE
    ]
    if not members or status.state in ("alone", "stopped", "failed"):
        return None
    if status.state in _ON_NO_SIDE:
        centre = sorted(members, key=lambda member: member.offset_us)[(len(members) - 1) // 2]
    else:
        centre = _Member("this member", status.node, 0.0, 0.0, status.os_offset_us)
        members.insert(0, centre)
    limit_us = far_limit_us(status)
    distant = _far_from(centre.offset_us, members, limit_us + centre.error_us)
    if not distant:
        return None
    offsets = [member.offset_us for member in members]
    return Split(
        width_us=max(offsets) - min(offsets),
        distant=tuple(Suspect(member.name, member.node, member.offset_us - centre.offset_us) for member in distant),
        is_deep=3 * len(distant) >= len(members),
        to_restart=_to_restart(members, limit_us),
    )


def has_left_os_clock(status: FlockStatus, offset_us: float, os_clock_us: float | None) -> bool:
    """Whether a member's OS clock is near the flock, and its own clock is further away. Offsets are relative to this member."""
    if os_clock_us is None or status.offset_us is None:
        return False
    os_distance_us = abs(os_clock_us - status.offset_us)
    return os_distance_us <= far_limit_us(status) and os_distance_us < abs(offset_us - status.offset_us)


def has_common_time(status: FlockStatus) -> bool:
    """Whether this member knows a time that deserves to be called the flock's."""
    if status.state == "undecided" or not (status.steering or status.state == "monitoring"):
        return False
    if status.state == "synchronised" and status.quorum:
        return True
    split = find_split(status)
    return split is None or not split.is_deep


def far_limit_us(status: FlockStatus) -> float:
    """The distance in microseconds beyond which two clocks are far apart."""
    return min(status.max_drift_us, _APART_US)


def _far_from(time_us: float, members: list[_Member], limit_us: float) -> list[_Member]:
    return [member for member in members if abs(member.offset_us - time_us) - member.error_us > limit_us]


def _to_restart(members: list[_Member], limit_us: float) -> tuple[str, ...]:
    os_clocks = sorted(member.os_clock_us for member in members if member.os_clock_us is not None)
    if len(os_clocks) < len(members) or os_clocks[-1] - os_clocks[0] > limit_us:
        return ()
    return tuple(member.name for member in _far_from(os_clocks[len(os_clocks) // 2], members, limit_us))
