"""The ratio of two timings without the cost of their loop."""

from __future__ import annotations

from flocktime.cli.bench.timer import EMPTY, Measurement, Subject

__all__ = ["net_ratio"]


def net_ratio(measured: Measurement, subject: Subject, against: Subject) -> float | None:
    """The ratio without the loop, from medians; ``None`` if the other one is not slower than an empty loop."""
    above, below = (measured.ns(one).median - measured.ns(EMPTY).median / one.results for one in (subject, against))
    return above / below if below > 0 else None
