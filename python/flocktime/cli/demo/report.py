"""The report: one HTML file with the summary and two charts, which loads nothing from elsewhere."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from io import StringIO
from pathlib import Path
from typing import Any, Final

import matplotlib as mpl
from matplotlib.figure import Figure
from rich.console import Console

from flocktime import __version__
from flocktime.cli.demo.running import Run
from flocktime.cli.demo.skew import middle, moments, spread, synchronised
from flocktime.cli.demo.summary import EXAMPLE_TITLE, show_tables, show_verdict
from flocktime.cli.demo.verdict import Order
from flocktime.cli.sim.plot import STYLE

PAGE: Final = """\
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>flocktime demo</title>
<style>
  body {{ font: 16px/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; color: #1d2326; }}
  pre {{ font: 13px/1.35 ui-monospace, monospace; overflow-x: auto; }}
  img {{ width: 100%; }}
</style>
<h1>Five services, each with its own wrong clock</h1>
{verdict}
{charts}
{tables}
<p>flocktime {version}</p>
</html>
"""

#: The vertical axis of the skew chart, in microseconds.
MIN_US, MAX_US = 0.5, 2e10
TICKS: Final = {1.0: "1 µs", 1e2: "100 µs", 1e4: "10 ms", 1e6: "1 s", 1e8: "100 s", 1e10: "3 h"}
#: The share of the time axis that a label needs. A label moves to the right if it would cover the previous label.
LABEL_WIDTH: Final = 0.02

_WRONG, _RIGHT = "#c22f2f", "#1f6f8b"


def write_report(run: Run, order: Order, path: Path) -> None:
    """Write the report to ``path``, replacing an existing file."""
    charts = _chart(
        "Clock skew during the run",
        "Each thin line is the offset of one service's clock from the median clock. Skew is the largest difference between "
        "two clocks. All services share the host's monotonic clock, so the measurement is accurate to a few microseconds.",
        lambda figure: _draw_skew(figure, run),
        4.6,
    )
    if example := order.example():
        charts += _chart(
            EXAMPLE_TITLE,
            "Each line is a service, and each arrow is a message. A red arrow points backwards: in the merged logs, that "
            "message appears to arrive before it was sent.",
            lambda figure: _draw_request(figure, order, example),
            3.2,
        )
    verdict, tables = (_html(show, run, order) for show in (show_verdict, show_tables))
    path.write_text(PAGE.format(verdict=verdict, charts=charts, tables=tables, version=__version__), encoding="utf-8")


def _html(show: Callable[[Run, Order, Console], None], run: Run, order: Order) -> str:
    """A part of the summary as it looks on a terminal."""
    console = Console(record=True, file=StringIO(), width=130, highlight=False)
    show(run, order, console)
    return console.export_html(inline_styles=True, code_format="<pre>{code}</pre>")


def _chart(title: str, text: str, draw: Callable[[Figure], None], height: float) -> str:
    """A chart as an image within the page, where its ids cannot clash with others."""
    with mpl.rc_context(STYLE):
        figure = Figure(figsize=(9, height), layout="constrained")
        draw(figure)
        svg = StringIO()
        figure.savefig(svg, format="svg", metadata={"Date": None})
    image = b64encode(svg.getvalue().encode()).decode()
    return f'<h2>{title}</h2>\n<p>{text}</p>\n<img alt="{title}" src="data:image/svg+xml;base64,{image}">\n'


def _draw_skew(figure: Figure, run: Run) -> None:
    """The distance of each service's clock from the others, and the farthest two synchronised ones."""
    axes = figure.subplots()
    found = moments(run.services.samples)

    def line(values: Sequence[float | None], **style: Any) -> None:
        shown = [float("nan") if value is None else min(max(value, MIN_US), MAX_US) for value in values]
        axes.plot(seconds, shown, **style)

    seconds = [(next(iter(moment.values())).at - run.began_ns) / 1e9 for moment in found]
    for name in run.services.samples:
        line([abs(m[name].ahead_us - middle(m)) if name in m else None for m in found], lw=1, alpha=0.8, label=name)
    right = run.services.samples.keys() - {run.plan.runaway, run.plan.behind}
    walls = [spread([sample.wall_us for name, sample in moment.items() if name in right]) for moment in found]
    line(walls, color="#b0552b", lw=1.5, ls="--", label="skew of the wall clocks, without the two outliers")
    together = [spread(synchronised(moment, run.plan.runaway, run.jumped_ns)) for moment in found]
    line(together, color="black", lw=2, label="skew of the synchronised clocks")
    label_s = float("-inf")
    for mark in run.marks[1:-1]:
        at_s = (mark.at - run.began_ns) / 1e9
        axes.axvline(at_s, color="0.6", lw=0.8)
        label_s = max(at_s, label_s + LABEL_WIDTH * (seconds[-1] - seconds[0]))
        label = axes.text(
            label_s, 0.98, f" {mark.text}", transform=axes.get_xaxis_transform(), va="top", size="x-small", rotation=90
        )
        label.set_bbox({"facecolor": "white", "edgecolor": "none", "pad": 0})  # Lines would cross the text.
    axes.set_yscale("log")
    axes.set_ylim(MIN_US, MAX_US)
    axes.set_yticks(list(TICKS), list(TICKS.values()))
    axes.set_xlabel("seconds since requests began")
    axes.set_ylabel("offset or skew")
    figure.legend(loc="outside upper center", ncols=4, frameon=False, fontsize="small")


def _draw_request(figure: Figure, order: Order, example: Mapping[str, Sequence[int]]) -> None:
    """The events of a request by wall clock and by timestamp: a line for each service, an arrow for each message."""
    events = [order.events[position] for position in example["sorted by flocktime"]]
    lanes = {name: lane for lane, name in enumerate(dict.fromkeys(event.service for event in events))}
    for axes, (title, positions) in zip(figure.subplots(1, 2, sharey=True), example.items(), strict=True):
        points = {
            position: (place, lanes[order.events[position].service]) for place, position in enumerate(positions, 1)
        }
        for lane in lanes.values():
            axes.axhline(lane, color="0.8", lw=1, zorder=0)
        for edge in order.messages:
            if edge.cause in points:
                colour = _WRONG if points[edge.effect] < points[edge.cause] else _RIGHT
                arrow = {"arrowstyle": "-|>", "color": colour, "shrinkA": 2, "shrinkB": 2}
                axes.annotate("", xy=points[edge.effect], xytext=points[edge.cause], arrowprops=arrow)
        axes.scatter(*zip(*points.values(), strict=True), s=12, color="black", zorder=3)
        axes.set_yticks(list(lanes.values()), list(lanes))
        axes.set_ylim(len(lanes) - 0.5, -0.5)
        axes.set_xlabel("position in the merged logs")
        axes.set_title(title, loc="left")
