"""Compares the speed of a clock on a page and of one in memory."""

from __future__ import annotations

import tempfile
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from flocktime import Clock
from tests.campaigns.common import timing
from tests.campaigns.common.figures import Table
from tests.campaigns.common.timing import Subject

if TYPE_CHECKING:
    from tests.campaigns.host_page.options import Options

__all__ = ["speed"]

ON_PAGE, IN_MEMORY = "a page", "memory"
MOST = 1.25
BUDGET_S = 60.0


def speed(options: Options) -> Table:
    """now() and update() of a clock on a page, relative to a clock in memory, in interleaved blocks"""
    table = Table("speed", "a clock on a page, relative to one in memory", options.settings("blocks"))
    with tempfile.TemporaryDirectory(dir=options.directory or None) as directory:
        remote = Clock().now() + timedelta(seconds=-10)  # of another node, and in the past
        clocks = {ON_PAGE: Clock.open(Path(directory, "page")), IN_MEMORY: Clock()}
        subjects = {
            (operation, place): Subject(operation, place, timing.loop_of(statement, clock=clock, remote=remote))
            for place, clock in clocks.items()
            for operation, statement in (("now", "clock.now()"), ("update", "clock.update(remote)"))
        }
        measured = timing.measure(list(subjects.values()), blocks=options.blocks, budget_s=BUDGET_S, seed=options.seed)
    for subject in subjects.values():
        table.add(subject.label, measured.ns(subject).median, "ns")
    for operation in ("now", "update"):
        ratio = measured.ratio(subjects[operation, ON_PAGE], subjects[operation, IN_MEMORY])
        table.add(f"{operation}: on a page, relative to memory", ratio.median, most=MOST)
        table.add("  quartiles, lower", ratio.lower)
        table.add("  quartiles, upper", ratio.upper)
    table.remarks.append(
        f"{measured.blocks} interleaved blocks, loops of {measured.loop_s * 1e3:.2f} ms, {timing.TIMED_BY}; all figures include "
        f"{measured.ns(timing.EMPTY).median:.1f} ns for the empty loop"
    )
    return table
