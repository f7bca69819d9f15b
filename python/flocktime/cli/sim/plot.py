"""The plot of ``flocktime sim``: skew over true time, and the states of the members."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import matplotlib as mpl
from matplotlib.figure import Figure

from flocktime._common.quoting import printable
from flocktime.simulation import Outcome, Sample

#: More would be closer than pixels.
_MAX_POINTS: Final = 2_000
#: The logarithmic axis cannot show zero.
_MIN_US: Final = 0.1
#: Of all charts that commands draw.
STYLE: Final[Any] = {
    "axes.spines.right": False,
    "axes.spines.top": False,
    "font.size": 9.0,
    "svg.hashsalt": "flocktime",  # makes the file reproducible
}
_STATES: Final = {"synchronised": "#1f6f8b", "joining": "#d9d9d9", "undecided": "#e0b040", "degraded": "#b0552b"}


def draw(outcomes: Sequence[Outcome], scenario: Mapping[str, Any], path: Path) -> None:
    """Write the plot: the first run in full, and the skew of the others."""
    first = outcomes[0]
    with mpl.rc_context(STYLE):
        figure = Figure(figsize=(9, 5), layout="constrained")
        upper, lower = figure.subplots(2, 1, sharex=True, height_ratios=[3, 1])
        _draw_skew(upper, outcomes)
        _draw_states(lower, _thinned(first.series))
        for fault in (*scenario.get("partitions", ()), *scenario.get("faults", ())):
            begin, end = fault.get("from_s", 0.0), fault.get("to_s")
            if begin > 0 or end is not None:
                for axes in (upper, lower):
                    axes.axvspan(begin, min(end or first.seconds, first.seconds), color="#c22f2f", alpha=0.07, lw=0)
        title = f"{printable(first.name) or 'flock'}: {first.nodes} members, seed {first.seed}"
        upper.set_title(title, loc="left", parse_math=False)
        lower.set_xlabel("true time, seconds")
        lower.set_xlim(0, first.seconds)
        metadata: dict[str, Any] = {"Date": None} if path.suffix.lower() == ".svg" else {}
        figure.savefig(path, dpi=160, metadata=metadata)


def _draw_skew(axes: Any, outcomes: Sequence[Outcome]) -> None:
    for other in outcomes[1:]:
        _line(axes, other.series, lambda sample: sample.skew_ns, color="#1f6f8b", alpha=0.25, lw=0.6)
    series = outcomes[0].series
    _line(axes, series, lambda sample: sample.all_skew_ns, color="0.7", lw=1, label="all honest members")
    _line(axes, series, _timestamp_skew_ns, color="#b0552b", lw=0.8, ls=":", label="their timestamps")
    _line(axes, series, lambda sample: sample.skew_ns, color="#1f6f8b", lw=1.4, label="synchronised members")
    _line(axes, series, lambda sample: sample.p50_ns, color="#7fb3c4", lw=1, label="median of their pairs")
    axes.set_yscale("log")
    axes.set_ylabel("skew, µs")
    axes.grid(axis="y", color="0.92", lw=0.6)
    axes.legend(loc="upper right", ncols=2, frameon=False)


def _timestamp_skew_ns(sample: Sample) -> float | None:
    return None if sample.timestamp_skew_us is None else sample.timestamp_skew_us * 1e3


def _line(axes: Any, series: Sequence[Sample], number: Callable[[Sample], float | None], **style: Any) -> None:
    samples = _thinned(series)
    numbers = [number(sample) for sample in samples]
    if any(value is not None for value in numbers):
        # NaN interrupts the line.
        values = [math.nan if value is None else max(value / 1e3, _MIN_US) for value in numbers]
        axes.plot([sample.t_s for sample in samples], values, **style)


def _draw_states(axes: Any, series: Sequence[Sample]) -> None:
    layers = []
    for sample in series:
        known = min(sample.synchronised, sample.alive), sample.undecided, sample.degraded
        layers.append((known[0], max(0, sample.alive - sum(known)), *known[1:]))
    seconds = [sample.t_s for sample in series]
    axes.stackplot(seconds, *zip(*layers, strict=True), colors=list(_STATES.values()), labels=list(_STATES), lw=0)
    axes.set_ylabel("honest members")
    axes.legend(loc="lower right", ncols=len(_STATES), frameon=True, framealpha=0.8, fontsize="x-small")


def _thinned(series: Sequence[Sample]) -> Sequence[Sample]:
    return series[:: max(1, len(series) // _MAX_POINTS)]
