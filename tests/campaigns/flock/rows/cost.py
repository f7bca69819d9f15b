"""Processor time and traffic of a member, by the number of its peers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import THREAD, cpu_ns, gather
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.campaigns.flock.options import Options

__all__ = ["cost"]

PEERS = (4, 16, 64)
MAX_CORE_PERCENT, MAX_BYTES = 0.2, 2500.0
#: The largest ratio between the costs in the largest and the smallest flock.
MAX_GROWTH = 1.25


def cost(options: Options, sizes: Sequence[int] = PEERS) -> Table:
    """Processor time and traffic of a member with 4, 16 and 64 peers, four requests a second."""
    table = Table("cost", "a member with four requests a second", options.settings("settle_s", "seconds"))
    thread, sent = {}, {}
    for peers in sizes:
        thread[peers], sent[peers] = _with_peers(options, table, peers)
    first, last = sizes[0], sizes[-1]
    if thread[first]:
        table.add(f"core, {last} peers times {first}", thread[last] / thread[first], "", most=MAX_GROWTH)
    table.add(f"sent, {last} peers times {first}", sent[last] / sent[first], "", most=MAX_GROWTH)
    return table


def _with_peers(options: Options, table: Table, peers: int) -> tuple[float, float]:
    with TestCluster() as cluster:
        cluster.start(*member_configs(peers + 1, options.random(), round=options.round_s))
        cluster.connect()
        settled(cluster, options.settle_s)
        members = list(cluster.members.values())
        before = gather(members, "usage")
        spent = [(cpu_ns(one.pid, THREAD), cpu_ns(one.pid)) for one in members]
        pause(options.seconds)
        after = gather(members, "usage")
        later = [(cpu_ns(one.pid, THREAD), cpu_ns(one.pid)) for one in members]
    # Between the readings of the raw counter passes the same time as between those of processor time, to some milliseconds.
    seconds = [(b["raw_ns"] - a["raw_ns"]) / 1e9 for a, b in zip(before, after, strict=True)]
    whole = _mean([((b[1] or 0) - (a[1] or 0)) / s / 1e7 for a, b, s in zip(spent, later, seconds, strict=True)])
    known = [
        (b[0] - a[0]) / s / 1e7
        for a, b, s in zip(spent, later, seconds, strict=True)
        if a[0] is not None and b[0] is not None
    ]
    io = [(a["io"], b["io"], s) for a, b, s in zip(before, after, seconds, strict=True)]
    sent = _mean([(b["bytes_sent"] - a["bytes_sent"]) / s for a, b, s in io])
    core = _mean(known) if known else 0.0
    often = 1.0 / options.round_s  # shorter rounds cost proportionally more
    if known:
        table.add(f"{peers} peers: core, the member's thread, mean", core, "%", most=often * MAX_CORE_PERCENT)
        table.add(f"{peers} peers: core, the member's thread, max", max(known), "%")
    table.add(
        f"{peers} peers: core, the whole idle process", whole, "%", most=None if known else often * MAX_CORE_PERCENT
    )
    table.add(f"{peers} peers: sent", sent, "B/s", most=often * MAX_BYTES)
    table.add(
        f"{peers} peers: datagrams sent",
        _mean([(b["datagrams_sent"] - a["datagrams_sent"]) / s for a, b, s in io]),
        "/s",
    )
    return core, sent


def _mean(values: list[float]) -> float:
    return sum(values) / len(values)
