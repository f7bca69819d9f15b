"""Checks that the intervals of a flock's clocks contain the true time."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.oscillator import raw_ns

if TYPE_CHECKING:
    from tests.campaigns.flock.cluster import MemberConfig
    from tests.campaigns.flock.options import Options

__all__ = ["intervals"]

#: Number of honest anchors, their largest offset at the start, and their rate error.
ANCHORS, ANCHOR_S, ANCHOR_PPM = 4, 0.004, 5.0
#: The offset of one more anchor, and the smaller error bound that it states.
FAULTY_S, FAULTY_BOUND_S = 0.05, 0.001
#: Allowed drift of the machine's OS clock against its oscillator, and the longest time to start all members.
OS_DRIFT_S, START_S = 0.002, 120.0
#: Readings a second of each member.
MIN_READINGS = 50
MAX_INTERRUPTED_PERCENT = 1.0


def intervals(options: Options) -> Table:
    """All intervals contain the true time, although clocks are wrong and one anchor states a false error bound."""
    settings = options.settings("members", "settle_s", "seconds")
    table = Table("intervals", "intervals of clocks compared with the true time", settings)
    bound_s = ANCHOR_S + ANCHOR_PPM * 1e-6 * (options.settle_s + options.seconds + START_S) + OS_DRIFT_S
    utc_ns = _utc_ns()
    with TestCluster() as cluster:
        cluster.start(*_configs(options, bound_s))
        cluster.connect()
        cluster.ask_all("ready", timeout=55.0)
        cluster.ask_all("check_intervals", utc_ns=utc_ns)
        pause(options.settle_s)
        early = cluster.ask_all("interval_counts")
        pause(options.seconds)
        late = cluster.ask_all("interval_counts")
    failures = [f"{name}: {one['failure']}" for name, one in late.items() if one["failure"] is not None]
    table.remarks += failures
    readings = {name: sum(one["statuses"].values()) for name, one in late.items()}
    known = Counter[str]()
    for name, one in late.items():
        known += Counter(one["statuses"]) - Counter(early[name]["statuses"])
    widths = Counter[int]()
    for one in late.values():
        widths += Counter({int(width): times for width, times in one["widths_us"].items()})
    table.add("readings", sum(readings.values()))
    table.add("  of the member with the fewest, a second", min(readings.values()) / (options.seconds + options.settle_s),
              "", least=MIN_READINGS)  # fmt: skip
    table.add("readings without the true time", sum(one["outside"] for one in late.values()), "", most=0)
    interrupted = sum(one["interrupted"] for one in late.values())
    table.add(
        "  interrupted, with a weaker check",
        100 * interrupted / sum(readings.values()),
        "%",
        most=MAX_INTERRUPTED_PERCENT,
    )
    table.add("known after settling", 100 * (1 - known["unknown"] / known.total()), "%", least=100)
    table.add("  of them synchronised, not in holdover", 100 * known["synchronised"] / known.total(), "%")
    table.add(
        "least distance of the true time to an end", min(_closest(one["closest_us"]) for one in late.values()), "us"
    )
    spread = sorted(widths.elements())
    for what, percent in (("p50", 50), ("p99", 99), ("max", 100)):
        table.add(f"width, {what}", quantile(spread, percent) / 1e3, "ms")
    table.add("error bound of the anchors", bound_s * 1e3, "ms")
    table.add(
        "drift of the OS clock against the oscillator", abs(_utc_ns() - utc_ns) / 1e6, "ms", most=OS_DRIFT_S * 1e3
    )
    table.add("members that failed", len(failures), "", most=0)
    return table


def _configs(options: Options, bound_s: float) -> list[MemberConfig]:
    """Return configurations of which the last are anchors, one of them faulty."""
    configs = member_configs(options.members, options.random(), round=options.round_s)
    for place in range(ANCHORS):
        side = 1 - 2 * (place % 2)
        honest = {"offset_s": side * ANCHOR_S, "ppm": side * ANCHOR_PPM, "anchor_s": bound_s}
        configs[-1 - place] = replace(configs[-1 - place], **honest)
    faulty = -1 - ANCHORS
    configs[faulty] = replace(configs[faulty], offset_s=FAULTY_S, ppm=0.0, anchor_s=FAULTY_BOUND_S)
    return configs


def _utc_ns() -> int:
    """Return the offset of the OS clock to the raw counter, from the shortest of several readings."""
    readings = []
    for _ in range(20):
        before, now_ns, after = raw_ns(), time.time_ns(), raw_ns()
        readings.append((after - before, now_ns - (before + after) // 2))
    return min(readings)[1]


def _closest(us: float | None) -> float:
    return float("nan") if us is None else us
