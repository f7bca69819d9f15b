"""The speed of a flock's clock, beside a plain one.

This process joins a flock of real processes. Its clock, a plain ``Clock`` and ``time.time_ns`` are timed in interleaved blocks.

Takes 20 s.
"""

from __future__ import annotations

import random
import sys
from datetime import timedelta
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common import timing
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.common.timing import TIME_NS, Subject
from tests.campaigns.flock.cluster import TestCluster, member_configs

from flocktime import Clock, NotReady
from flocktime.flock import Flock

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["speed"]

FLOCK, PLAIN = "flock's clock", "plain Clock"
OPERATIONS = ("now", "update")
PEERS = 4
#: Maximum ratio of the times of the flock's clock and of these.
BARS = {PLAIN: 1.15, TIME_NS.owner: 1.0}
BLOCKS, BUDGET_S = 60, 60.0


def speed(*, seed: int, round_s: float = 1.0, blocks: int = BLOCKS) -> Table:
    """Compare ``now()`` and ``update()`` of a synchronised member's clock with a plain clock and ``time.time_ns``."""
    table = Table("now", "a flock's clock beside a plain one", {"blocks": blocks, "round_s": round_s, "seed": seed})
    with TestCluster() as cluster:
        cluster.start(*member_configs(PEERS, random.Random(seed), round=round_s))
        cluster.connect()
        peers = list(cluster.addresses.values())
        with Flock("127.0.0.1:0", peers=peers, key=cluster.key, name="timed", anchor=False, round=round_s) as flock:
            try:
                flock.ready(120.0)
            except NotReady as refused:
                raise HarnessError(str(refused)) from None
            timed = _subjects(flock.clock)
            measured = timing.measure(timed, blocks=blocks, budget_s=BUDGET_S, seed=seed)
            table.add("synchronised at the end", flock.state == "synchronised", "", least=1)
    for subject in timed:
        table.add(subject.label, measured.ns(subject).median, "ns")
    for operation in OPERATIONS:
        ours = _one(timed, operation, FLOCK)
        for owner, limit in BARS.items():
            other = TIME_NS if owner == TIME_NS.owner else _one(timed, operation, owner)
            ratio = measured.ratio(ours, other)
            table.add(f"{operation}: {FLOCK} times {owner}", ratio.median, "", most=limit)
            table.add("  quartiles, lower", ratio.lower)
            table.add("  quartiles, upper", ratio.upper)
    table.remarks.append(
        f"{measured.blocks} interleaved blocks, loops of {measured.loop_s * 1e3:.2f} ms, {timing.TIMED_BY}; the empty loop, "
        f"{measured.ns(timing.EMPTY).median:.1f} ns, is contained in every figure"
    )
    return table


def _subjects(clock: Clock) -> list[Subject]:
    """Return the same calls for both clocks. They merge an old remote timestamp."""
    plain = Clock()
    remote = Clock().now() + timedelta(seconds=-10)
    subjects = [TIME_NS]
    for owner, one in ((FLOCK, clock), (PLAIN, plain)):
        subjects.append(Subject("now", owner, timing.loop_of("clock.now()", clock=one)))
        subjects.append(Subject("update", owner, timing.loop_of("clock.update(remote)", clock=one, remote=remote)))
    return subjects


def _one(timed: Sequence[Subject], operation: str, owner: str) -> Subject:
    return next(one for one in timed if (one.operation, one.owner) == (operation, owner))


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run(
        "flock_speed",
        __doc__,
        lambda round, **others: speed(round_s=round, **others),
        arguments,
        blocks=BLOCKS,
        round=1.0,
        seed=1,
    )


if __name__ == "__main__":
    sys.exit(main())
