"""Functions of worker processes, which import this module."""

from __future__ import annotations

from flocktime import Clock

#: Forked workers inherit this clock. Spawned workers create their own when they import this module.
clock = Clock()


def issue(count: int) -> list[bytes]:
    """Timestamps of this process."""
    return [clock.now().to_bytes() for _ in range(count)]


def issue_with(given: Clock) -> bytes:
    """Never runs, because a clock cannot be sent to another process."""
    return given.now().to_bytes()
