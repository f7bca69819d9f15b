"""The arguments and the result of ``correction``, for both backends."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from flocktime._common.arguments import number
from flocktime._common.errors import short_repr

#: Microseconds in a hundred years. A longer offset is a mistake of units.
MAX_OFFSET_US = 3_155_760_000e6
#: A clock at twice the speed, or one that stands still.
MAX_RATE_PPM = 1e6


class Correction(NamedTuple):
    """The adjustment to apply to a clock until the next round, one second later.

    Attributes:
        offset_us: The flock's time minus this clock's time.
        jump_us: The step to add to the clock immediately, or 0.0 for no step.
        slew_ppm: How much faster to run until the next round, in order to remove the offset.
        rate_ppm: How much faster to run from now on, in order to match the flock's rate.
        median_us: The median of all clocks minus this clock's time.
        gate_us: The outlier threshold. Votes further than this from the median are discarded.
        error_us: The absolute offset plus the median error of the accepted votes.
        quorum: Whether there are at least three votes, and most clocks are within the drift limit of the median.
        undecided: Whether the clocks are too far apart to tell which are right. If so, nothing is corrected.
        outside: For each vote, whether it was discarded as an outlier.
    """

    offset_us: float
    jump_us: float
    slew_ppm: float
    rate_ppm: float
    median_us: float
    gate_us: float
    error_us: float
    quorum: bool
    undecided: bool
    outside: tuple[bool, ...]


Correction.__module__ = "flocktime.flock"


def checked_votes(votes: Iterable[Any]) -> list[tuple[float, float, float | None]]:
    """The votes with all numbers as floats. Raises ``TypeError`` or ``ValueError`` if one is wrong."""
    if isinstance(votes, str | bytes) or not isinstance(votes, Iterable):
        raise TypeError(f"votes must be an iterable of (offset_us, error_us, rate_ppm), not {type(votes).__name__}")
    checked = []
    for place, vote in enumerate(votes):
        if not isinstance(vote, tuple) or len(vote) != 3:
            raise TypeError(f"votes[{place}] must be a tuple (offset_us, error_us, rate_ppm), got {short_repr(vote)}")
        offset_us = checked_number(f"offset_us of votes[{place}]", vote[0], -MAX_OFFSET_US, MAX_OFFSET_US)
        error_us = checked_number(f"error_us of votes[{place}]", vote[1], 0.0, MAX_OFFSET_US)
        rate_ppm = vote[2]
        if rate_ppm is not None:
            rate_ppm = checked_number(f"rate_ppm of votes[{place}]", rate_ppm, -MAX_RATE_PPM, MAX_RATE_PPM)
        checked.append((offset_us, error_us, rate_ppm))
    return checked


def checked_number(name: str, value: Any, least: float, most: float) -> float:
    """A number within these limits as a float."""
    found = number(name, value)
    if not least <= found <= most:  # also true of NaN
        raise ValueError(
            f"{name} must be from {least:g} to {most:g}, got {short_repr(value)}. Leave out unknown values."
        )
    return found
