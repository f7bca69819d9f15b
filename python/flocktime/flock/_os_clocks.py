"""Compares the hosts' OS clocks with the flock. A member corrects its own clock, but never its OS clock."""

from __future__ import annotations

from flocktime.flock._split import far_limit_us, has_common_time
from flocktime.flock.status import FlockStatus


def os_clock_offsets(status: FlockStatus) -> dict[str, float]:
    """Return each known OS clock minus the flock's time, in microseconds, by peer name. This member's key is empty."""
    if status.offset_us is None or not has_common_time(status):
        return {}
    clocks = {"": status.os_offset_us} | {peer.name: peer.os_clock_us for peer in status.peers if peer.is_heard}
    return {key: os_us - status.offset_us for key, os_us in clocks.items() if os_us is not None}


def distant_os_clocks(status: FlockStatus) -> dict[str, float]:
    """Return the offsets of the OS clocks that are far from both the flock and most OS clocks.

    The limit is lower than the limit for the verdict ``"wrong"``, which also takes ten rounds.
    """
    errors_us = {peer.name: peer.error_us for peer in status.peers}
    distant = {}
    for key, os_us in os_clock_offsets(status).items():
        distance_us = min(abs(os_us), abs(os_us - status._os_median_us))
        if distance_us - (errors_us.get(key) or 0.0) > far_limit_us(status):
            distant[key] = os_us
    return distant
