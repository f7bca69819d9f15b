"""The report that ``flocktime deskew`` prints: which clocks were wrong, or why nothing was moved."""

from __future__ import annotations

from collections.abc import Sequence

from flocktime.replay._skew.clocks import clocks_of
from flocktime.replay._skew.evidence import Evidence
from flocktime.replay._skew.fits import FOREVER, Segment
from flocktime.replay._skew.offsets import Offsets


def report_of(offsets: Offsets, evidence: Evidence, moved: int) -> list[str]:
    """The lines of the report. ``moved`` is the number of spans in the processes whose clocks are corrected."""
    if offsets.moves:
        found = _moved_in_words(offsets, evidence, moved)
    else:
        found = [f"{_why_nothing_moved(offsets, evidence)}: nothing was changed"]
    (before, after), calls = offsets.out_of_order, offsets.calls
    if before:
        found.append(f"calls out of order: {before:,} of {calls:,} before, {after:,} after")
    return [*found, *offsets.notes]


def _moved_in_words(offsets: Offsets, evidence: Evidence, moved: int) -> list[str]:
    amounts: dict[str, list[str]] = {}
    for process, segments in sorted(offsets.moves.items()):
        amounts.setdefault(" then ".join(map(_in_words, segments[:4])), []).append(process)
    found = []
    for how, processes in amounts.items():
        names = _with_nodes(processes, evidence)
        found.append(f"{', '.join(names)} {'was' if len(names) == 1 else 'were'} {how}")
    total = sum(process.spans for process in evidence.processes.values())
    count = f"up to {moved:,}" if offsets.was_set else f"{moved:,}"
    return [*found, f"{count} of {total:,} spans moved"]


def _why_nothing_moved(offsets: Offsets, evidence: Evidence) -> str:
    if not evidence.edges:
        return "nothing was compared, because no call or message connects two processes"
    if offsets.doubtful:
        return "the clocks seem to differ, but it is not evident which is wrong"
    clock_of = clocks_of(evidence)
    if all(clock_of[cause] == clock_of[effect] for cause, effect in evidence.edges):
        return "nothing was compared, because all calls stay on one machine"
    return "all clocks agree, as far as the calls show"


def _with_nodes(processes: Sequence[str], evidence: Evidence) -> list[str]:
    """Return the labels of the processes for the report.

    The processes on a Kubernetes node share one label, which lists up to three names: ``node (a, b, c and 2 more)``.
    """
    by_node: dict[str, list[str]] = {}
    for process in processes:
        by_node.setdefault(evidence.processes[process].node, []).append(process)
    names = by_node.pop("", [])
    for node, pods in by_node.items():
        more = f" and {len(pods) - 3} more" if len(pods) > 3 else ""
        names.append(f"{node} ({', '.join(sorted(pods)[:3])}{more})")
    return names


def _in_words(segment: Segment) -> str:
    """Describe a clock's error during one period (``segment``). A positive correction means that the clock was behind."""
    amount = (
        f"{abs(segment.by_ns) / 1e6:,.3f} ms {'behind' if segment.by_ns > 0 else 'ahead'}" if segment.by_ns else "right"
    )
    if segment.slope:
        return f"{amount} at first, {'losing' if segment.slope > 0 else 'gaining'} {abs(segment.slope) * 1e6:.1f} ppm"
    low, high = sorted((abs(segment.at_least_ns), abs(segment.at_most_ns)))
    return f"{amount} ({low / 1e6:,.3f} to {high / 1e6:,.3f})" if segment.by_ns and high < FOREVER else amount
