"""Drift and skew of a flock on links with jitter, beside chrony's clients on the same hosts and links."""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import combinations
from math import nan
from statistics import fmean, linear_regression
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.flock.chronyd import Chronyd
from tests.campaigns.flock.cluster import MemberConfig, TestCluster, pause
from tests.campaigns.flock.compared import MAX_LEFT_OUT_PERCENT
from tests.campaigns.flock.daemons import Daemons, require
from tests.campaigns.flock.namespaces import Hosts
from tests.campaigns.flock.oscillator import read_clock

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.campaigns.flock.options import Options

__all__ = ["chrony"]

PROGRAMS = ("chronyd", "chronyc", "vde_switch", "wirefilter", "chrt", "setpriv")
MEMBERS = 4
#: The host of chrony's server. Its link is delayed too, so that NTP packets cross two links, as the flock's packets do.
SERVER = MEMBERS
PORT = 7711
#: Of each link, in each direction.
DELAY_MS, JITTER_MS = 2.0, 1.0
EVERY_S = 2.0
#: The options of the ``server`` directive. The first line is chrony's default polling, and sets the bars.
POLLING = {"chrony, poll 64 s or more": "iburst", "chrony, poll 1 s": "iburst minpoll 0 maxpoll 0"}
#: Over 20 minutes, this is 1.2 ms, which is about the jitter of a link.
MAX_TREND_PPM = 1.0


@dataclass
class Group:
    """Four clocks that should agree. ``read`` returns the offset of each synchronised clock from the OS clock, nanoseconds."""

    read: Callable[[], list[int]]
    samples: list[tuple[float, list[int]]] = field(default_factory=list)

    def since(self, begin_s: float) -> list[tuple[float, list[int]]]:
        return [(at_s, offsets) for at_s, offsets in self.samples if at_s >= begin_s]

    def skew_us(self, begin_s: float, percent: float) -> float:
        skews = [abs(a - b) for _, offsets in self.since(begin_s) for a, b in combinations(offsets, 2)]
        return quantile(skews, percent) / 1e3

    def distance_us(self, begin_s: float) -> float:
        return max((abs(one) for _, offsets in self.since(begin_s) for one in offsets), default=nan) / 1e3

    def trend_ppm(self, begin_s: float) -> float:
        """Return the least-squares slope of the mean offset."""
        means_us = {at_s: fmean(offsets) / 1e3 for at_s, offsets in self.since(begin_s) if offsets}
        return linear_regression(list(means_us), list(means_us.values())).slope if len(means_us) > 1 else nan

    def left_out_percent(self, begin_s: float) -> float:
        counts = [len(offsets) for _, offsets in self.since(begin_s)]
        return 100 * (1 - fmean(counts) / MEMBERS) if counts else nan


def chrony(options: Options) -> Table:
    """Four members in network namespaces with jitter for 30 minutes, beside chrony. Not part of 'all'."""
    require(*PROGRAMS)
    title = f"real members beside chrony, each link {DELAY_MS:g} ms +- {JITTER_MS:g} ms each way"
    table = Table("chrony", title, options.settings("settle_s", "seconds"))
    pythons = {"flock": sys.executable} | ({"other version": options.other_python} if options.other_python else {})
    with Hosts(MEMBERS + 1) as hosts, Daemons() as daemons, ExitStack() as stack:
        for host in range(hosts.count):
            hosts.delay(host, DELAY_MS, JITTER_MS, daemons)
        clusters = {name: stack.enter_context(TestCluster()) for name in pythons}
        for port, (name, python) in enumerate(pythons.items(), PORT):
            _start_flock(clusters[name], hosts, port, python, options.round_s)
        groups = {name: Group(partial(_flock_offsets_ns, cluster)) for name, cluster in clusters.items()}
        groups |= _start_chrony(hosts, daemons)
        rng, begin = options.random(), time.monotonic()
        while time.monotonic() - begin < options.settle_s + options.seconds:
            daemons.check()
            for group in groups.values():
                group.samples.append((time.monotonic() - begin, group.read()))
            pause(EVERY_S * options.round_s * rng.uniform(0.5, 1.5))
        table.add("least round trip between members", 2 * min(clusters["flock"].half_delays_us(), default=nan), "us")
    for name, group in groups.items():
        _add(table, name, group, options.settle_s, rival=groups[next(iter(POLLING))] if name == "flock" else None)
    return table


def _start_flock(cluster: TestCluster, hosts: Hosts, port: int, python: str, round_s: float) -> None:
    for host in range(MEMBERS):
        listen = f"{hosts.address(host)}:{port}"
        cluster.start(MemberConfig(f"m{host}", round=round_s, listen=listen, prefix=hosts.prefix(host), python=python))
    cluster.connect()


def _start_chrony(hosts: Hosts, daemons: Daemons) -> dict[str, Group]:
    """Start the server, and on each other host a client for each polling interval."""
    allowed = [f"allow {hosts.address(host)}" for host in range(MEMBERS)]
    Chronyd("server", hosts.prefix(SERVER), ["local stratum 1", *allowed], daemons)
    groups = {}
    for number, (name, polling) in enumerate(POLLING.items()):
        directives = [f"server {hosts.address(SERVER)} {polling}", "port 0"]
        clients = [Chronyd(f"client-{number}-{at}", hosts.prefix(at), directives, daemons) for at in range(MEMBERS)]
        groups[name] = Group(partial(_chrony_offsets_ns, clients))
    return groups


def _flock_offsets_ns(cluster: TestCluster) -> list[int]:
    instant = cluster.sample()
    os_clock = read_clock(time.time_ns)
    os_ns = os_clock.wall_ns - (os_clock.raw_ns - instant.raw_ns)
    return [time_ns - os_ns for name, time_ns in instant.time_ns.items() if instant.states[name] == "synchronised"]


def _chrony_offsets_ns(clients: Sequence[Chronyd]) -> list[int]:
    return [offset for client in clients if (offset := client.offset_ns()) is not None]


def _add(table: Table, name: str, group: Group, settle_s: float, rival: Group | None) -> None:
    """Add the figures of a group. They have bars only if the group has a rival, whose skew is the limit."""
    limit = None if rival is None else MAX_TREND_PPM
    table.add(f"{name}: trend", group.trend_ppm(settle_s), "ppm", most=limit, least=None if limit is None else -limit)
    table.add(f"{name}: largest distance from the OS clock, whole run", group.distance_us(0.0), "us")
    table.add(f"{name}: largest distance after settling", group.distance_us(settle_s), "us")
    for label, percent in (("p50", 50), ("p99", 99)):
        most = None if rival is None else round(rival.skew_us(settle_s, percent), 1)
        table.add(f"{name}: skew, {label}", group.skew_us(settle_s, percent), "us", most=most)
    table.add(f"{name}: skew, max", group.skew_us(settle_s, 100), "us")
    most = None if rival is None else MAX_LEFT_OUT_PERCENT
    table.add(f"{name}: left out, not synchronised", group.left_out_percent(settle_s), "%", most=most)
