"""The distance between the services' clocks, seen from outside.

All processes of a host share its monotonic clock. Each service samples its clocks beside it, ten times a second and at
the same moments as the others, so samples of one moment can be compared. Their clocks run at almost the same rate, so a
sample that comes late is wrong by a few microseconds at most.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Final

#: Seconds between two samples of a service.
SAMPLE_S: Final = 0.1


@dataclass(frozen=True, slots=True)
class Sample:
    """The clocks of one service at one moment."""

    at: int  #: the host's monotonic clock, in nanoseconds
    ahead_us: float  #: the flock's time according to this service, minus the monotonic clock
    wall_us: float  #: its wall clock, minus the monotonic clock
    state: str  #: ``FlockStatus.state``
    wrong: Sequence[str]  #: the node ids that it considers wrong, in hexadecimal
    suspects_itself: bool


Moment = dict[str, Sample]  # the sample of each service at one moment


def moments(samples: Mapping[str, Iterable[Sample]]) -> list[Moment]:
    """The samples of all services, grouped by moment."""
    found: dict[int, Moment] = {}
    for name, series in samples.items():
        for sample in series:
            found.setdefault(round(sample.at / (SAMPLE_S * 1e9)), {})[name] = sample
    return [found[number] for number in sorted(found)]


def synchronised(moment: Moment, runaway: str, jumped_ns: int) -> list[float]:
    """The flock's time according to each synchronised service.

    The runaway does not count after its jump at ``jumped_ns``, since it needs a round or two to notice.
    """
    return [
        sample.ahead_us
        for name, sample in moment.items()
        if sample.state == "synchronised" and (name != runaway or sample.at < jumped_ns)
    ]


def spread(values: Sequence[float]) -> float | None:
    """The largest distance between two values; ``None`` for fewer than two."""
    return max(values) - min(values) if len(values) > 1 else None


def middle(moment: Moment) -> float:
    """The median of the flock's time over all services."""
    return median(sample.ahead_us for sample in moment.values())
