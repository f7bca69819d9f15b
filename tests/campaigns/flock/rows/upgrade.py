"""A rolling upgrade from another version to this version, and a rolling downgrade at the full slew."""

from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.cluster import TestCluster
from tests.campaigns.flock.compared import add_synchronised
from tests.campaigns.flock.rollout import Rollout

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.campaigns.flock.options import Options

__all__ = ["upgrade"]

SIZES = (3, 4, 5)
#: The flock's time minus its OS clocks, seconds. A flock that is more than 2 s off waits for an hour before it slews.
AHEAD_S = (0.0, 1.5, -1.5)
#: Just below the limit of the slew, and the longest wait for it.
FULL_SLEW_PPM, FULL_SLEW_ROUNDS = 495.0, 600
#: A synchronised member is within a millisecond of the flock, so two of them are within two.
MAX_SKEW_US = 2000.0
#: About 3 s. A member of this version joins a running flock in short rounds, whatever the length of normal rounds.
MAX_READY_S = 3.5


@dataclass(frozen=True, slots=True)
class Result:
    """A finished rollout. ``slew_ppm`` is the slowest member's slew when the downgrade began, ``slew_s`` the wait for it."""

    size: int
    ahead_s: float
    rollout: Rollout
    slew_ppm: float
    slew_s: float


def upgrade(options: Options, sizes: Sequence[int] = SIZES, ahead_s: Sequence[float] = AHEAD_S) -> Table:
    """Rolling upgrade from --other-python and downgrade to it, also of flocks that are 1.5 s off. Not part of 'all'."""
    if not options.other_python:
        raise HarnessError("this row needs --other-python, an interpreter with another version of flocktime")
    table = Table("upgrade", "rolling upgrade and downgrade", options.settings("settle_s", "pause_s", "seconds"))
    variants = list(product(sizes, ahead_s))
    with ThreadPoolExecutor(len(variants)) as pool:
        running = [pool.submit(_run, options, size, ahead) for size, ahead in variants]
    results = [one.result() for one in running]
    for result in results:
        _add(table, result)
    for phase, most in (("upgrade", MAX_READY_S), ("downgrade", None)):
        ready_s = [seconds for result in results for seconds in result.rollout.phases[phase].ready_s]
        table.add(f"{phase}: ready() returns after, p50", quantile(ready_s, 50), "s")
        table.add(f"{phase}: ready() returns after, max", quantile(ready_s, 100), "s", most=most)
    table.add("timestamps issued", sum(result.rollout.timestamps for result in results))
    return table


def _run(options: Options, size: int, ahead_s: float) -> Result:
    with TestCluster() as cluster:
        rollout = Rollout(cluster, options)

        def slew_ppm() -> float:
            return min(abs(float(status["utc_slew_ppm"])) for status in rollout.statuses.values())

        rollout.start(size, ahead_s, options.other_python)
        rollout.begin("before")
        rollout.watch(options.settle_s)
        rollout.begin("upgrade")
        rollout.replace_all(sys.executable)
        rollout.begin("upgraded")
        begin = time.monotonic()
        if ahead_s:
            rollout.watch(FULL_SLEW_ROUNDS * options.round_s, until=lambda: slew_ppm() >= FULL_SLEW_PPM)
        slew_s = time.monotonic() - begin
        rollout.watch(options.settle_s)
        result = Result(size, ahead_s, rollout, slew_ppm(), slew_s)
        rollout.begin("downgrade")
        rollout.replace_all(options.other_python)
        rollout.watch(options.seconds)
        for name in list(cluster.members):
            rollout.stop(name)
    return result


def _add(table: Table, result: Result) -> None:
    rollout = result.rollout
    where = f"{result.size} members, {result.ahead_s:+g} s: "
    if result.ahead_s:
        table.add(f"{where}slew before the downgrade", result.slew_ppm, "ppm", least=FULL_SLEW_PPM)
        table.add(f"{where}wait for that slew", result.slew_s, "s")
    for phase, observed in rollout.phases.items():
        table.add(f"{where}largest skew, {phase}", observed.skew_ns / 1e3, "us", most=MAX_SKEW_US)
        if observed.stuck is not None:
            table.remarks.append(f"{where}{phase}: stopped, because {observed.stuck}")
        if observed.accusations:
            table.remarks.append(f"{where}{phase}: {', '.join(sorted(observed.accusations))}")
        if observed.unsynchronised:
            table.remarks.append(f"{where}{phase}: lost synchronisation: {', '.join(sorted(observed.unsynchronised))}")
    phases = rollout.phases.values()
    table.add(f"{where}members that never became ready", sum(one.stuck is not None for one in phases), most=0)
    table.add(f"{where}accusations", sum(len(one.accusations) for one in phases), most=0)
    table.add(f"{where}members that lost synchronisation", sum(len(one.unsynchronised) for one in phases))
    table.add(f"{where}timestamps or clocks that go back", rollout.backward, most=0)
    add_synchronised(table, (status["state"] for status in rollout.statuses.values()), result.size, where)
