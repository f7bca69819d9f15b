"""Skew during and after a partition into two halves, and of a single member."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.namespaces import Hosts
from tests.campaigns.flock.rows.faults import add_ticks, recovery_s
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from tests.campaigns.flock.options import Options

__all__ = ["partitions"]

MEMBERS = 8
PORT = 7711
MAX_GAP_US, MAX_AFTER_US = 400.0, 100.0


def partitions(options: Options) -> Table:
    """Eight members in network namespaces: partitioned into halves, then one disconnected."""
    table = Table("partitions", "a partitioned network", options.settings("settle_s", "pause_s"))
    timeout_s = 60.0 * max(1.0, options.round_s)
    with Hosts(MEMBERS) as hosts, TestCluster() as cluster:
        configs = member_configs(MEMBERS, options.random(), round=options.round_s, ticking=True)
        cluster.start(
            *(
                replace(one, listen=f"{hosts.address(at)}:{PORT}", prefix=hosts.prefix(at))
                for at, one in enumerate(configs)
            )
        )
        cluster.connect()
        settled(cluster, options.settle_s)
        cluster.ask_all("ready", timeout=55.0)
        names = list(cluster.members)
        hosts.cut()
        gap_ns = _widest(cluster, options.pause_s)
        hosts.join()
        _add(
            table,
            cluster,
            "two halves",
            options,
            gap_ns=gap_ns,
            back_s=recovery_s(cluster, names, timeout_s),
        )
        hosts.unplug(0)
        gap_ns = _widest(cluster, options.pause_s)
        hosts.plug(0)
        _add(table, cluster, "one disconnected", options, gap_ns=gap_ns, back_s=recovery_s(cluster, names, timeout_s))
        add_ticks(table, cluster)
    return table


def _add(table: Table, cluster: TestCluster, what: str, options: Options, *, gap_ns: float, back_s: float) -> None:
    scale = max(1.0, options.round_s)
    table.add(f"{what}: largest skew meanwhile", gap_ns / 1e3, "us", most=MAX_GAP_US)
    table.add(f"{what}: synchronised again after", back_s, "s", most=30.0 * scale)
    begin = time.monotonic()
    after_ns = cluster.sample().max_skew_ns()
    while after_ns > MAX_AFTER_US * 1e3 and time.monotonic() - begin < 30.0 * scale:
        pause(0.2)
        after_ns = cluster.sample().max_skew_ns()
    table.add(f"{what}: largest skew then", after_ns / 1e3, "us", most=MAX_AFTER_US)


def _widest(cluster: TestCluster, seconds: float) -> float:
    """Return the largest skew within this time, including members that are not synchronised."""
    worst, end = 0, time.monotonic() + seconds
    while True:
        worst = max(worst, cluster.sample().max_skew_ns())
        if time.monotonic() >= end:
            return worst
        pause(0.2)
