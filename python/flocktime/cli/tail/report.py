"""The results of ``flocktime tail`` as a table and as JSON."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final

from flocktime.cli.console import wide_console
from flocktime.replay import LogError
from flocktime.replay._tail.cost import Caller, Costs, Service, quantile
from flocktime.replay.recording import MAX_QUOTED, printable

#: The number of rows that are shown. ``--json`` has all.
MAX_ROWS: Final = 40
#: The number of callers and services that a sentence names.
MAX_NAMED: Final = 3
#: Slow calls are hidden if they cost less than this part of what they would cost if the caller waited for nothing else.
HIDDEN: Final = 0.1
#: Calls are slow together if the slowest takes less than this part of what independent calls would take. With fewer
#: measurements, that may be an accident.
TOGETHER: Final = 0.5
ENOUGH: Final = 100

_LEGEND: Final = """\
Times are in ms. slowest: the slowest of the calls that run at once, on average.
expected: what slowest would be if these calls were independent.
cost: how much less a request would wait if no call took longer than p50."""
_REMARKS: Final = {
    "hidden": "Slow calls from {} cost nothing: the caller waits for another service at the same time.",
    "slow together": "Calls from {} are slow together: look for a cause that they share.",
}


def _row(caller: Caller, service: Service) -> dict[str, Any]:
    """What is shown of a caller and a service. Times are in microseconds, costs for each request of the caller."""
    measured_us, expected_us = service.mean_slowest_us(), service.expected_slowest_us()
    remark = ""
    if service.cost_us < HIDDEN * service.cost_alone_us:
        remark = "hidden"
    elif measured_us < TOGETHER * expected_us and service.at_once.total() >= ENOUGH:
        remark = "slow together"
    return {
        "caller": caller.name,
        "service": service.name,
        "calls": len(service.durations_us),
        "p50_us": service.median_us,
        "p99_us": quantile(service.durations_us, 0.99),
        "p999_us": quantile(service.durations_us, 0.999),
        "at_once": len(service.durations_us) / service.at_once.total(),
        "slowest_us": measured_us,
        "expected_slowest_us": expected_us,
        "cost_us": service.cost_us / caller.requests,
        "remark": remark,
    }


def _rows(callers: Sequence[Caller]) -> list[dict[str, Any]]:
    """A row for each caller and service. The callers that wait longest come first, with the services that cost most."""
    return [
        _row(caller, service)
        for caller in sorted(callers, key=lambda caller: -caller.waited_us)
        for service in sorted(caller.services.values(), key=lambda service: -service.cost_us)
    ]


def _costliest(costs: Costs) -> dict[str, Any] | None:
    """The service whose slow calls cost most: for each request from outside, and as part of the time that these wait.

    ``None`` if no slow call costs anything.
    """
    name, saved_us = max(costs.saved_us.items(), key=lambda item: item[1], default=("", 0))
    if not saved_us:
        return None
    return {"service": name, "cost_us": saved_us / costs.requests, "part": saved_us / costs.waited_us}


def show(costs: Costs, notes: Sequence[str]) -> None:
    """Print a table, remarks, and last the service whose slow calls cost most."""
    from rich.table import Table
    from rich.text import Text

    rows = _rows(costs.callers)
    console = wide_console()
    gap = 2 if console.width >= 100 else 1
    table = Table(box=None, pad_edge=False, header_style="bold", padding=(0, gap, 0, 0))
    for heading in ("caller", "service"):
        table.add_column(heading, overflow="fold")
    for heading in ("calls", "p50", "p99", "p99.9", "at once", "slowest", "expected", "cost"):
        table.add_column(heading, justify="right", no_wrap=True)
    for row in rows[:MAX_ROWS]:
        quantiles = (_milliseconds(row[name]) for name in ("p50_us", "p99_us", "p999_us"))
        others = (_milliseconds(row[name]) for name in ("slowest_us", "expected_slowest_us", "cost_us"))
        names = _shortened(row["caller"]), _shortened(row["service"])
        cells = *names, f"{row['calls']:,}", *quantiles, f"{row['at_once']:.3g}", *others
        table.add_row(*map(Text, cells))
    lines = [f"and {len(rows) - MAX_ROWS} more: see --json"] if len(rows) > MAX_ROWS else []
    for remark, sentence in _REMARKS.items():
        pairs = [
            f"{_shortened(row['caller'])} to {_shortened(row['service'])}" for row in rows if row["remark"] == remark
        ]
        if pairs:
            more = f" and {len(pairs) - MAX_NAMED} more" if len(pairs) > MAX_NAMED else ""
            lines.append(sentence.format(", ".join(pairs[:MAX_NAMED]) + more))
    lines += [f"note: {note}" for note in notes]
    if rows:
        console.print(table)
        console.print(_LEGEND)
    for line in (*lines, _conclusion(rows, _costliest(costs))):
        console.print(printable(line), markup=False, soft_wrap=True)


def _shortened(name: str) -> str:
    return printable(name if len(name) <= MAX_QUOTED else name[: MAX_QUOTED - 3] + "...")


def _milliseconds(us: float | None) -> str:
    return "-" if us is None else f"{us / 1000:,.2f}"


def _conclusion(rows: Sequence[dict[str, Any]], costliest: dict[str, Any] | None) -> str:
    if not rows:
        return "The traces have no calls: no span has the kind CLIENT and a duration."
    if costliest is None:
        return "Slow calls cost requests from outside no time."
    name, ms = _shortened(costliest["service"]), _milliseconds(costliest["cost_us"])
    part = f"{costliest['part'] * 100:.0f} % of the time that it waits for calls"
    return f"{name} costs most: {ms} ms for each request from outside, {part}."


def as_json(costs: Costs, notes: Sequence[str], errors: Sequence[LogError], exit_code: int) -> str:
    """All results as one JSON document."""
    document = {
        "calls": _rows(costs.callers),
        "costs_most": _costliest(costs),
        "notes": notes,
        "malformed": [{"file": error.file, "line": error.line, "reason": error.reason} for error in errors],
        "exit_code": exit_code,
    }
    return json.dumps(document, indent=2)
