"""Kills processes at random times, and restarts them with a different OS clock."""

from __future__ import annotations

import time
from collections import Counter
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.host_page import power
from tests.campaigns.host_page.group import ProcessGroup
from tests.campaigns.host_page.journal import STARTED
from tests.campaigns.host_page.judging import Verdict
from tests.campaigns.host_page.records import blocks
from tests.campaigns.host_page.workloads import PAGE_STATE, PAGE_STATES, QUEUED_NS

if TYPE_CHECKING:
    import random

    from tests.campaigns.host_page.group import PageProcess
    from tests.campaigns.host_page.options import Options

__all__ = ["START_MS", "kills", "reboots"]

#: The limit from opening the page to the first timestamp, in milliseconds.
START_MS = 50.0
#: The shortest lease: with frequent renewals, more kills hit one.
LEASE_S = 0.1
#: How far the OS clock is set back at most, and how far it advances from kill to kill.
BACK_S, STEP_S = 3600.0, 0.5
PATTERNS = ("all at once", "one at random", "the writer")


class Campaign:
    """Starts and kills processes, and collects the results."""

    def __init__(self, group: ProcessGroup, options: Options) -> None:
        self.group, self.options, self.chance = group, options, options.random()
        self.verdict, self.done = Verdict(), Counter[str]()
        self.start_ms, self.own_ms = list[float](), list[float]()

    def start(self) -> None:
        """Start the missing processes. For half of them the OS clock is set back."""
        while len(self.group.alive) < self.options.processes:
            self.done["starts"] += 1
            back_s = self.chance.choice((0.0, self.chance.uniform(0.0, BACK_S)))
            offset_s = STEP_S * self.done["kills"] - back_s
            self.group.start("until_killed", peers=self.group.peers(), offset_s=offset_s, lease_s=LEASE_S,
                            seed=self.chance.getrandbits(32))  # fmt: skip

    def kill(self, pattern: str, aimed: bool = False) -> dict[int, bytes]:
        """Kill processes at a random time. In half of the rounds all have started before, in the others a kill may hit a start.

        With ``aimed`` the kill waits for the next renewal. Returns the records before that renewal.
        """
        if self.done["kills"] // 2 % 2 == 0:  # pairs of rounds, because every other round may be aimed
            self.group.wait_until_started(self.group.alive)
        time.sleep(self.chance.uniform(0.0, self.options.life_s))
        earlier = self._wait_for_a_record() if aimed else {}
        writer = self.group.writer() if pattern == "the writer" else None
        if writer is not None:
            self.done["of the writer"] += 1
        victims = self.group.alive if pattern == "all at once" else [writer or self.chance.choice(self.group.alive)]
        self.done["killed"] += len(victims)
        self.done["kills"] += 1
        self.group.kill(victims)
        if not self.group.alive:
            self.judge()
        return earlier

    def _wait_for_a_record(self) -> dict[int, bytes]:
        """Wait for a new record, which is probably not durable yet, for at most two leases. Returns the records before it."""
        deadline = time.monotonic() + 2 * LEASE_S
        before = blocks(self.group.page) if self.group.page.exists() else {}
        while before and time.monotonic() < deadline and blocks(self.group.page) == before:
            pass
        return before

    def judge(self) -> None:
        """Check the timestamps of all processes, which have ended."""
        lives = self.group.take_dead()
        self.verdict.judge([one.journal.stamps() for one in lives], [one.floor for one in lives])
        for one in lives:
            self._record_start(one)

    def _record_start(self, life: PageProcess) -> None:
        if life.journal[STARTED]:
            self.start_ms.append(life.journal[STARTED] / 1e6)
            self.own_ms.append(max(0, life.journal[STARTED] - life.journal[QUEUED_NS]) / 1e6)
            if life.journal[PAGE_STATE]:
                self.done[PAGE_STATES[life.journal[PAGE_STATE] - 1]] += 1
        else:
            self.done["before the first stamp"] += 1
        life.journal.close()

    def table(self, row: str, title: str) -> Table:
        table = Table(row, title, self.options.settings("kills", "processes"))
        done = self.done
        table.add("kills", done["kills"], least=self.options.kills)
        table.add("processes killed", done["killed"])
        table.add("  before their first timestamp", done["before the first stamp"])
        table.add("  that renewed the lease last", done["of the writer"])
        for found in PAGE_STATES:
            table.add(f"starts that found the page {found}", done[found])
        self.verdict.add_to(table)
        table.add("not above one recorded before the start", self.verdict.below, most=0)
        table.add("starts measured", len(self.start_ms), least=done["starts"] / 4)
        table.add("start, median", quantile(self.start_ms, 50), "ms", most=START_MS)
        table.add("start, p99", quantile(self.start_ms, 99), "ms")
        table.add("start, max", quantile(self.start_ms, 100), "ms", most=START_MS)
        table.add("  less the time without a processor, max", quantile(self.own_ms, 100), "ms", most=START_MS)
        return table


def kills(options: Options) -> Table:
    """processes killed at random times, the OS clock set back by up to 1 h: timestamps stay unique and increase"""
    with ProcessGroup(options.directory) as group:
        campaign = Campaign(group, options)
        patterns = _evenly(options.kills, campaign.chance)
        for pattern in patterns:
            campaign.start()
            campaign.kill(pattern)
        campaign.group.kill(group.alive)
        campaign.judge()
    return campaign.table("kills", "killed at random times, the OS clock set back by up to 1 h between runs")


def _evenly(count: int, chance: random.Random) -> list[str]:
    """Equal shares of all patterns, in random order."""
    patterns = [PATTERNS[number % len(PATTERNS)] for number in range(count)]
    chance.shuffle(patterns)
    return patterns


def reboots(options: Options) -> Table:
    """the same after power failures, which lose the shared memory and perhaps the last write"""
    unconfirmed = Counter[str]()
    with ProcessGroup(options.directory) as group:
        campaign = Campaign(group, options)
        for number in range(options.kills):
            campaign.start()
            earlier = campaign.kill("all at once", aimed=number % 2 == 1)
            if group.page.exists():
                unconfirmed[power.fail(group.page, earlier, campaign.chance) or "none"] += 1
    table = campaign.table("reboots", "killed at random times by power failures")
    for what in power.TORN:
        table.add(f"unconfirmed records: {what}", unconfirmed[what], least=options.kills // 50)
    return table
