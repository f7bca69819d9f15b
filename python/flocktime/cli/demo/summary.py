"""A run on a terminal, while it lasts and at its end, and its outcome as JSON."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import asdict
from itertools import groupby
from typing import Any, Final

from rich import box
from rich.console import Console, Group
from rich.live import Live
from rich.table import Table
from rich.text import Text

from flocktime import Timestamp
from flocktime.cli._shared.status_text import COLOURS
from flocktime.cli.demo.plan import JUMP_YEAR
from flocktime.cli.demo.running import Run
from flocktime.cli.demo.skew import SAMPLE_S, middle, spread
from flocktime.cli.demo.verdict import Order, failures, typical_skew_us
from flocktime.replay import EdgeKind, Verdict
from flocktime.web._clocks import duration

EXAMPLE_TITLE: Final = "The events of one request, sorted in two ways"


def show_latest(console: Console, run: Run) -> None:
    """Print what has just happened."""
    mark = run.marks[-1]
    line = f"[{(mark.at - run.marks[0].at) / 1e9:5.1f} s] {mark.text}"
    console.print(line, markup=False, highlight=False, soft_wrap=True)


async def watch(console: Console, run: Run) -> None:
    """Keep a table of all clocks up to date, if the console is a terminal."""
    if not console.is_terminal:
        return
    with Live(console=console, transient=True, auto_refresh=False) as live:
        while True:
            live.update(Group(_clocks(run), Text(f"{run.requests:,} requests", "dim")), refresh=True)
            await asyncio.sleep(SAMPLE_S)


def _clocks(run: Run) -> Table:
    table = _table("", "service", "wall clock", "flock", "offset", "reports as wrong")
    latest = run.services.latest
    for name in run.services.ports:
        if name not in latest:
            table.add_row(name, "", Text("not running", "dim"))
            continue
        sample = latest[name]
        wall = Timestamp(int(sample.at / 1e3 + sample.wall_us)).to_datetime()
        table.add_row(
            name,
            f"{wall:%Y-%m-%d %H:%M:%S.%f}"[:-5],
            Text(sample.state, COLOURS.get(sample.state, "dim")),
            duration(abs(sample.ahead_us - middle(latest))),
            Text(", ".join(run.services.nodes[node] for node in sample.wrong), "yellow"),
        )
    return table


def show_tables(run: Run, order: Order, console: Console) -> None:
    """Print the services, and the events of one request in both orders."""
    console.print(_services(run, order))
    if example := order.example():
        table = _table(f"\n{EXAMPLE_TITLE}", *example)
        for row in zip(*(_told(order, positions) for positions in example.values()), strict=True):
            table.add_row(*row)
        table.caption = "x appears to arrive before it was sent\n"
        table.caption_justify = "left"
        console.print(table)


def show_verdict(run: Run, order: Order, console: Console) -> None:
    """Print the results in sentences."""
    plan, wall = run.plan, order.by_wall_clock
    first = {name: series[0].wall_us for name, series in run.services.samples.items()}
    others = [wall_us for name, wall_us in first.items() if name != plan.behind]
    inverted = [edge for edge in order.by_timestamp.inverted if edge.kind is EdgeKind.MESSAGE]
    lines = [
        f"Clock skew was {duration(spread(list(first.values())))} at the start ({duration(spread(others))} without "
        f"{plan.behind}), and {duration(typical_skew_us(run))} after synchronisation (p95).",
        f"The clock of {plan.runaway} jumped to {JUMP_YEAR}. Its peers reported the wrong clock, and rejected "
        f"{sum(order.refused.values()):,} of its timestamps.",
        f"Sorted by wall clock, {len(wall.inverted):,} of {len(order.messages):,} messages appear to arrive before they were "
        f"sent, by up to {duration(wall.largest_us)}.",
        f"Sorted by flocktime timestamp, {len(inverted):,} of {len(order.messages):,} messages appear to arrive before they "
        "were sent.",
        "Messages with a rejected timestamp are not included.",
    ]
    for line in lines:
        console.print(Text(line))
    broken = failures(run, order)
    for failure in broken:
        console.print(Text(f"FAILED: {failure}", "bold red"))
    if not broken:
        console.print(Text("No timestamp contradicts causality.", "bold green"))


def _table(title: str, *headings: str) -> Table:
    table = Table(
        title=title,
        title_justify="left",
        title_style="bold",
        box=box.SIMPLE_HEAD,
        show_edge=False,
        padding=(0, 1, 0, 0),
        pad_edge=False,
    )
    for heading in headings:
        table.add_column(heading)
    return table


def _services(run: Run, order: Order) -> Table:
    plan = run.plan
    table = _table("Services", "service", "wall clock", "flock", "reported by", "timestamps rejected by")
    for service in plan.services:
        name = service.name
        clock = duration(service.offset_us, sign=True).replace("\N{MINUS SIGN}", "-")  # Pipes on Windows lack it.
        table.add_row(
            Text(name, "yellow" if name in (plan.runaway, plan.behind) else ""),
            clock + (f", then {JUMP_YEAR}" if name == plan.runaway else ""),
            states(run, name)[-1],
            _listed(run.services.accusers[name], len(plan.services) - 1),
            _listed({receiver for sender, receiver, _ in order.refused if sender == name}, len(plan.services) - 1),
        )
    return table


def _listed(names: set[str], others: int) -> str:
    return "all peers" if len(names) == others else ", ".join(sorted(names)) or "-"


def states(run: Run, name: str) -> list[str]:
    """The states that a flock member went through."""
    return [state for state, _ in groupby(sample.state for sample in run.services.samples[name])]


def _told(order: Order, positions: Sequence[int]) -> list[Text]:
    """The events in this order, with a mark at each effect that comes before its cause."""
    place = {position: place for place, position in enumerate(positions)}
    early = {edge.effect for edge in order.messages if edge.effect in place and place[edge.effect] < place[edge.cause]}
    events = order.events
    indent = "  " if early else ""
    return [Text(f"x {events[at]}", "red") if at in early else Text(f"{indent}{events[at]}") for at in positions]


def _counts(judged: Verdict) -> dict[str, int]:
    return {"judged": judged.judged, "inverted": len(judged.inverted), "largest_us": judged.largest_us}


def as_dict(run: Run, order: Order) -> dict[str, Any]:
    """The outcome for programs. ``flocktime demo --help`` explains each field."""
    plan = run.plan
    return {
        **asdict(plan),
        "requests": run.requests,
        "events": len(order.events),
        "by_wall_clock": _counts(order.by_wall_clock),
        "by_timestamp": _counts(order.by_timestamp),
        "contradictions": order.contradictions,
        "refused": [
            {"sender": sender, "receiver": receiver, "error": error, "timestamps": number}
            for (sender, receiver, error), number in order.refused.items()
        ],
        "skew_us": typical_skew_us(run),
        "services": [
            asdict(service)
            | {"states": states(run, service.name), "called_wrong_by": sorted(run.services.accusers[service.name])}
            for service in plan.services
        ],
        "course": [{"seconds": (mark.at - run.marks[0].at) / 1e9, "text": mark.text} for mark in run.marks],
        "failures": failures(run, order),
    }
