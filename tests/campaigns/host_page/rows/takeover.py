"""Kills the process that renews the lease, while all processes issue timestamps at full rate."""

from __future__ import annotations

import time
from dataclasses import dataclass, field
from statistics import median
from time import monotonic_ns
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.host_page.group import TIMEOUT_S, ProcessGroup
from tests.campaigns.host_page.records import confirmed, latest
from tests.campaigns.host_page.workloads import BEYOND_BOUND, GAP_WORDS, GAPS, LAST_NS, REGRESSIONS, STAMPS

if TYPE_CHECKING:
    import random
    from collections.abc import Iterable

    from tests.campaigns.host_page.group import PageProcess
    from tests.campaigns.host_page.options import Options

__all__ = ["takeover"]

#: The default lease and the shortest one, which is renewed every 33 ms.
LEASES_S = (3.0, 0.1)
PAUSE_MS = 100.0
#: How long pauses are observed before a kill, and after it in addition to the lease.
QUIET_S, AFTER_S = 0.5, 0.5


@dataclass(slots=True)
class Found:
    """The results of all trials with one lease: in each trial, the longest pause and the longest wait of any process before and
    after the kill, and the time until another process renewed the lease.
    """

    quiet_ms: list[float] = field(default_factory=list)
    killed_ms: list[float] = field(default_factory=list)
    quiet_waits_ms: list[float] = field(default_factory=list)
    waits_ms: list[float] = field(default_factory=list)
    taken_over_ms: list[float] = field(default_factory=list)
    during_renewal: int = 0
    stamps: int = 0
    beyond_bound: int = 0
    regressions: int = 0


def takeover(options: Options) -> Table:
    """the process that renews the lease is killed under load: no process pauses for long or exceeds the durable bound"""
    table = Table("takeover", "lease writers killed under load", options.settings("processes", "trials"))
    chance = options.random()
    for lease_s in LEASES_S:
        _judge(table, lease_s, _trials(options, lease_s, chance), options.trials)
    table.remarks.append(
        "every timestamp is compared with the latest durable bound; if a pause is not a wait, the scheduler ran another process"
    )
    return table


def _judge(table: Table, lease_s: float, found: Found, trials: int) -> None:
    where = f"lease {lease_s:g} s: "
    table.add(f"{where}writers killed", len(found.killed_ms), least=trials)
    table.add("  in the middle of a renewal", found.during_renewal)
    table.add("  longest pause without a kill, median", median(found.quiet_ms), "ms")
    table.add("  longest pause without a kill, max", max(found.quiet_ms), "ms")
    table.add("    that was a wait", max(found.quiet_waits_ms), "ms")
    table.add("  longest pause after a kill, median", median(found.killed_ms), "ms")
    table.add("  longest pause after a kill, max", max(found.killed_ms), "ms", most=PAUSE_MS)
    table.add("    that was a wait", max(found.waits_ms), "ms", most=PAUSE_MS)
    table.add("  next renewal by another, median", median(found.taken_over_ms), "ms")
    table.add("  next renewal by another, max", max(found.taken_over_ms), "ms")
    table.add("  timestamps", found.stamps, least=1)
    table.add("  timestamps beyond the bound", found.beyond_bound, most=0)
    table.add("  regressions within a process", found.regressions, most=0)


def _trials(options: Options, lease_s: float, chance: random.Random) -> Found:
    found = Found()
    with ProcessGroup(options.directory) as group:
        for number in range(options.trials):
            while len(group.alive) < options.processes:
                group.start("at_full_rate", lease_s=lease_s)
            group.wait_until_started(group.alive)
            begun = monotonic_ns()
            time.sleep(QUIET_S + chance.uniform(0.0, lease_s / 3))
            if number % 2:
                _next_renewal(group)  # the new record is in the file, but not yet durable
            _kill(group, begun, lease_s, found)
        group.kill(group.alive)
        _count(group, found)
    return found


def _kill(group: ProcessGroup, begun: int, lease_s: float, found: Found) -> None:
    """Kill the writer, and measure the pauses before and after."""
    writer = group.writer()
    if writer is None:
        raise HarnessError("the process that wrote the lease record has already ended")
    killed = monotonic_ns()
    group.kill([writer])
    record, known = latest(group.page), confirmed(group.page) or 0
    found.during_renewal += record is not None and record.process == writer.pid and record.sequence > known
    quiet_ms, wait_ms = _longest_ms([*group.alive, writer], begun, killed)
    found.quiet_ms.append(quiet_ms)
    found.quiet_waits_ms.append(wait_ms)
    _next_renewal(group, of_others_than=writer.pid)
    found.taken_over_ms.append((monotonic_ns() - killed) / 1e6)
    time.sleep(lease_s + AFTER_S)
    killed_ms, wait_ms = _longest_ms(group.alive, killed, monotonic_ns())
    found.killed_ms.append(killed_ms)
    found.waits_ms.append(wait_ms)
    _count(group, found)


def _count(group: ProcessGroup, found: Found) -> None:
    """Add the counters of the ended processes."""
    for one in group.take_dead():
        found.stamps += one.journal[STAMPS]
        found.beyond_bound += one.journal[BEYOND_BOUND]
        found.regressions += one.journal[REGRESSIONS]
        one.journal.close()


def _longest_ms(processes: Iterable[PageProcess], since: int, until: int) -> tuple[float, float]:
    """The longest pause and the longest wait of any process, of those that ended in this time. A pause that continues at the end
    counts as a wait if it is above the limit.
    """
    longest = wait = 0
    for one in processes:
        journal = one.journal
        going_on = until - max(journal[LAST_NS], since)
        longest, wait = max(longest, going_on), max(wait, going_on if going_on > PAUSE_MS * 1e6 else 0)
        for word in GAP_WORDS[: journal[GAPS]]:
            if since < journal[word] <= until:
                longest = max(longest, journal[word + 1])
                wait = max(wait, journal[word + 1] if journal[word + 2] else 0)
    return longest / 1e6, wait / 1e6


def _next_renewal(group: ProcessGroup, of_others_than: int = 0) -> None:
    """Wait for the next lease record."""
    deadline, before = time.monotonic() + TIMEOUT_S, latest(group.page)
    while (record := latest(group.page)) is None or record == before or record.process == of_others_than:
        if time.monotonic() > deadline:
            raise HarnessError(f"the lease was not renewed in {TIMEOUT_S:g} s")
        time.sleep(0.0001)
