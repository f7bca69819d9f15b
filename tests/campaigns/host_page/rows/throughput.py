"""Measures processes that issue timestamps on one page at full rate."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.host_page.group import ProcessGroup
from tests.campaigns.host_page.journal import CAPACITY
from tests.campaigns.host_page.judging import Verdict
from tests.campaigns.host_page.workloads import BEGUN, ENDED

if TYPE_CHECKING:
    from tests.campaigns.host_page.options import Options

__all__ = ["throughput"]

#: The time for all processes to open the page.
AHEAD_S = 1.0


def throughput(options: Options) -> Table:
    """processes issue and merge timestamps on one page at full rate: all are unique and increase"""
    table = Table("throughput", "processes on one page at full rate", options.settings("processes", "stamps"))
    verdict = Verdict()
    alone = _stamp(options, 1, verdict)
    together = _stamp(options, options.processes, verdict)
    verdict.add_to(table)
    table.add("timestamps a second, one process", alone)
    table.add(f"timestamps a second, {options.processes} processes together", together)
    table.add("  relative to one process", together / alone)
    table.remarks.append(
        "each timestamp is recorded in a file; one in 32 calls merges the latest timestamp of another process"
    )
    return table


def _stamp(options: Options, processes: int, verdict: Verdict) -> float:
    """Timestamps a second, from the start of the first process to the end of the last one."""
    capacity = max(CAPACITY, options.stamps)
    with ProcessGroup(options.directory) as group:
        journals = [group.journal(capacity) for _ in range(processes)]
        begin_ns = time.monotonic_ns() + int(AHEAD_S * 1e9)
        for mine in journals:
            others = [str(one.path) for one in journals if one is not mine]
            group.start("fixed_count", mine, peers=others, stamps=options.stamps, begin_ns=begin_ns)
        group.join()
        ended = group.take_dead()
        seconds = (max(one.journal[ENDED] for one in ended) - min(one.journal[BEGUN] for one in ended)) / 1e9
        verdict.judge([one.journal.stamps() for one in ended])
        return processes * options.stamps / seconds
