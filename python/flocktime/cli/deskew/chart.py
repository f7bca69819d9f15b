"""The chart of ``flocktime deskew``: the apparent latencies between each pair of machines, before and after the correction.

With right clocks, all latencies lie just above zero. A wrong clock moves requests one way, and responses the other.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from io import BytesIO
from textwrap import wrap
from typing import Any, Final

import matplotlib as mpl
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from flocktime._common.quoting import printable
from flocktime.cli.sim.plot import STYLE
from flocktime.replay._skew.clocks import clocks_of
from flocktime.replay._skew.messages import NO_RESPONSE
from flocktime.replay._skew.order import shift_ns
from flocktime.replay.deskew import Correction

#: More would not be seen at a glance.
MAX_PAIRS: Final = 12
MAX_POINTS: Final = 1_500
#: The vertical axis leaves out this part of the slowest calls, or waits in a queue would hide everything else.
SLOWEST: Final = 0.1
_COLOURS: Final = ("#1f6f8b", "#d9822b")
#: So many characters of the legend's monospace font fit across the chart.
_LINE_LENGTH: Final = 120
#: A longer name loses its middle. A service and a host with the longest DNS names still fit.
_MAX_NAME_LENGTH: Final = 512
_LINE_INCHES: Final = 0.16
_PANEL_INCHES: Final = 1.3


@dataclass
class _Panel:
    """The latencies from one machine to another and back, each as seconds and milliseconds, before and after."""

    before: tuple[list[tuple[float, float]], ...] = field(default_factory=lambda: ([], []))
    after: tuple[list[tuple[float, float]], ...] = field(default_factory=lambda: ([], []))

    def negative(self) -> float:
        """The part of the recorded latencies that is negative."""
        latencies = [ms for points in self.before for _, ms in points]
        return sum(ms < 0 for ms in latencies) / len(latencies)


def draw(correction: Correction, file_type: str) -> bytes:
    """The chart as a file of the type ``png`` or ``svg``."""
    panels = _panels(correction)
    shown = sorted(panels, key=lambda pair: (-round(panels[pair].negative(), 1), pair))[:MAX_PAIRS]
    start_s = min((at_s for pair in shown for points in panels[pair].before for at_s, _ in points), default=0)
    with mpl.rc_context({**STYLE, "text.parse_math": False}):
        figure = Figure(figsize=(10, 0.9), layout="constrained")
        if shown:
            _draw_rows(figure, {pair: panels[pair] for pair in shown}, start_s)
        title = "Apparent latencies of requests and responses. Below zero, an effect precedes its cause."
        more = f" {len(shown)} of {len(panels)} pairs are shown." if len(panels) > len(shown) else ""
        figure.suptitle(title + more if shown else "No call connects two machines.", x=0.01, ha="left", fontsize=10)
        file = BytesIO()
        figure.savefig(file, format=file_type, dpi=130, metadata={"Date": None} if file_type == "svg" else {})
    return file.getvalue()


def _panels(correction: Correction) -> dict[tuple[str, str], _Panel]:
    """A sample of the calls between each pair of machines, over the corrected time."""
    messages, offsets = correction._messages, correction.offsets
    machines = _machines(correction)
    pairs: dict[tuple[str, str], list[tuple[str, str]]] = defaultdict(list)
    for cause, effect in messages.by_pair:
        one, other = sorted((machines[cause], machines[effect]))
        if one != other:
            pairs[one, other].append((cause, effect))
    panels = {pair: _Panel() for pair in pairs}
    for (one, other), processes in pairs.items():
        panel, step = panels[one, other], sum(map(messages.count, processes)) // MAX_POINTS + 1
        for pair in processes:
            way = 0 if machines[pair[0]] == one else 1
            for trace, cause_ns, request_ns, response_ns in messages.each(pair, step):
                at_s = (cause_ns + offsets.by_ns(pair[0], trace, cause_ns)) / 1e9
                shift = shift_ns(offsets, pair, trace, cause_ns, request_ns)
                for points, by_ns in ((panel.before, 0), (panel.after, shift)):
                    points[way].append((at_s, (request_ns + by_ns) / 1e6))
                    if response_ns != NO_RESPONSE:
                        points[1 - way].append((at_s, (response_ns - by_ns) / 1e6))
    return panels


def _machines(correction: Correction) -> dict[str, str]:
    """The name of the machine of each process: its node, its host if it shares that with others, or else its own name."""
    clock_of = clocks_of(correction.evidence)
    shared = {clock for process, clock in clock_of.items() if process != clock}
    return {
        process: correction.evidence.processes[clock].clock
        if clock in shared
        else correction.evidence.processes[clock].node or clock
        for process, clock in clock_of.items()
    }


def _draw_rows(figure: Figure, panels: dict[tuple[str, str], _Panel], start_s: float) -> None:
    """Draw two panels for each pair, below a legend that spans both. The figure grows to fit them."""
    heights: list[float] = []
    for pair in panels:
        lines = sum(len(_label(name).splitlines()) for name in pair)
        heights += lines * _LINE_INCHES, _PANEL_INCHES
    figure.set_figheight(figure.get_figheight() + sum(heights) + 0.4 * len(panels))
    grid = figure.add_gridspec(len(heights), 2, height_ratios=heights)
    axes = None
    for row, (pair, panel) in enumerate(panels.items()):
        _draw_legend(figure.add_subplot(grid[2 * row, :]), pair)
        for column, (when, ways) in enumerate((("recorded", panel.before), ("corrected", panel.after))):
            axes = figure.add_subplot(grid[2 * row + 1, column], sharex=axes)
            _draw_panel(axes, ways, start_s, when)
            if column == 0:
                axes.set_ylabel("ms")
            if row == len(panels) - 1:
                axes.set_xlabel("seconds")
            else:
                axes.tick_params(labelbottom=False)


def _label(machine: str) -> str:
    """The legend's text for what a machine sent. The end of the name is kept, because nodes of one pool differ only there."""
    name = printable(machine)
    if len(name) > _MAX_NAME_LENGTH:
        half = _MAX_NAME_LENGTH // 2
        name = f"{name[:half]}…{name[-half:]}"
    return "\n".join(wrap(f"from {name}", _LINE_LENGTH))


def _draw_legend(axes: Any, pair: tuple[str, str]) -> None:
    """Name both machines, even if messages travel in only one direction."""
    dots = [Line2D([], [], color=colour, marker="o", markersize=4, linestyle="") for colour in _COLOURS]
    labels = [_label(name) for name in pair]
    font = {"family": "monospace", "size": 8}
    legend = axes.legend(dots, labels, loc="upper left", frameon=False, prop=font, borderpad=0, handlelength=0.5)
    legend.set_in_layout(False)
    axes.set_axis_off()


def _draw_panel(axes: Any, ways: tuple[list[tuple[float, float]], ...], start_s: float, when: str) -> None:
    top = bottom = 0.0
    for points, colour in zip(ways, _COLOURS, strict=True):
        if points:
            latencies = [ms for _, ms in points]
            size = 4 if len(points) > 50 else 16
            axes.scatter([at_s - start_s for at_s, _ in points], latencies, s=size, color=colour, lw=0)
            top, bottom = max(top, sorted(latencies)[int(len(points) * (1 - SLOWEST))]), min(bottom, *latencies)
    margin = max(top - bottom, 0.1) * 0.12
    axes.set_ylim(bottom - margin, top + margin)
    axes.axhspan(bottom - margin, 0, color="#c22f2f", alpha=0.07, lw=0)
    axes.axhline(0, color="0.4", lw=0.6)
    axes.set_title(when, loc="right", fontsize=8, color="0.4")
