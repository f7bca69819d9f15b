"""Time until a member is synchronised again after it was killed, stopped or frozen, or its OS clock was set."""

from __future__ import annotations

import signal
import time
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.campaigns.flock.options import Options

__all__ = ["add_ticks", "faults", "recovery_s"]

#: A member has recovered if its time source is this close to the median of all…
MAX_OFFSET_NS = 1_000_000.0
#: … in this number of consecutive samples…
SAMPLES = 5
#: … after this number of rounds.
ROUNDS = 3
MEMBERS = 8
HOUR_S = 3600.0
#: The time source may go back by 1 us for a decreasing slope and 1 us for the calibration of the processor's counter.
MAX_STEP_BACK_NS = 2000
#: The source uses the processor's counter for up to a millisecond before it notices that the oscillator is frozen.
MAX_FROZEN_STEP_BACK_NS = 1_100_000
#: The minimum number of checks a second of each ticker. An idle machine makes fifty times as many, but members are stopped for
#: a while, or started late, and share the processor.
MIN_TIMESTAMPS, MIN_READINGS, MIN_DISCIPLINED = 150.0, 150.0, 3.0


def faults(options: Options) -> Table:
    """kill -9 and restart, SIGSTOP, a frozen oscillator, a set OS clock: synchronised again within 30 s."""
    table = Table("faults", "faults of single members in a flock of eight", options.settings("settle_s", "pause_s"))
    with TestCluster() as cluster:
        cluster.start(*member_configs(MEMBERS, options.random(), round=options.round_s, ticking=True))
        cluster.connect()
        settled(cluster, options.settle_s)
        cluster.ask_all("ready", timeout=55.0)
        for what, fault in _FAULTS.items():
            back_s, worst_others_ns = fault(cluster, options)
            table.add(f"{what}: synchronised again after", back_s, "s", most=30.0 * max(1.0, options.round_s))
            table.add(f"{what}: largest offset of the others to their median", worst_others_ns / 1e3, "us", most=1000.0)
        add_ticks(table, cluster, frozen=["m2"])
    return table


def recovery_s(cluster: TestCluster, names: Sequence[str], timeout_s: float) -> float:
    """Return the seconds until these members have recovered, or NaN. Requires some rounds, so that no old state counts."""
    begin = time.monotonic()
    since: float | None = None
    samples = 0
    rounds: dict[str, int] = {}
    while time.monotonic() - begin < timeout_s:
        offsets, answers = cluster.offsets_ns()
        rounds = rounds or {one: answers[one]["round"] for one in names}
        good = all(
            abs(offsets[one]) < MAX_OFFSET_NS
            and answers[one]["state"] == "synchronised"
            and answers[one]["round"] >= rounds[one] + ROUNDS
            for one in names
        )
        if not good:
            since, samples = None, 0
        else:
            since = time.monotonic() - begin if since is None else since
            samples += 1
            if samples >= SAMPLES:
                return since
        pause(0.1)
    return float("nan")


def add_ticks(table: Table, cluster: TestCluster, frozen: Sequence[str] = ()) -> None:
    """Add the results of the tickers. ``frozen``: members whose oscillator was frozen.

    The processor's counter cannot be frozen with the oscillator, as it is in a paused virtual machine. So the time source of
    those members may go back by more than a millisecond.
    """
    by_name = cluster.ask_all("ticks")
    ticks = list(by_name.values())
    table.remarks += [f"a ticker failed: {one['failure']}" for one in ticks if one["failure"] is not None]
    table.add("tickers that failed", sum(one["failure"] is not None for one in ticks), "", most=0)
    _add_rate(table, "timestamps", [(one["timestamps"], one["seconds"]) for one in ticks], MIN_TIMESTAMPS)
    table.add("timestamps that do not rise", sum(one["backward_timestamps"] for one in ticks), "", most=0)
    disciplined = [(one["disciplined"], one["seconds"]) for one in ticks]
    _add_rate(table, "readings of disciplined clocks", disciplined, MIN_DISCIPLINED)
    table.add("disciplined clocks that go back", sum(one["backward_disciplined"] for one in ticks), "", most=0)
    _add_rate(table, "readings of time sources", [(one["readings"], one["seconds"]) for one in ticks], MIN_READINGS)
    worst = {name: one["worst_reading_ns"] for name, one in by_name.items()}
    running = max((ns for name, ns in worst.items() if name not in frozen), default=float("nan"))
    table.add("time source: largest step back", running, "ns", most=MAX_STEP_BACK_NS)
    for name in frozen:
        table.add("  the same after a frozen oscillator", worst[name], "ns", most=MAX_FROZEN_STEP_BACK_NS)
    table.remarks.append(
        "timestamps and disciplined clocks must not go back; a time source reads the processor's counter, which is exact to "
        "2 us and cannot be frozen with the oscillator"
    )


def _add_rate(table: Table, what: str, checks: Sequence[tuple[int, float]], least: float) -> None:
    """Add the total of pairs ``(count, seconds)``, and the lowest rate, which must be high enough to find errors."""
    table.add(what, sum(count for count, _ in checks))
    lowest = min((count / seconds for count, seconds in checks), default=float("nan"))
    table.add("  a second, of the member with the fewest", lowest, "/s", least=least)


def _worst_offset(cluster: TestCluster, names: Sequence[str], seconds: float) -> float:
    """Return the largest offset of the other members to their median within this time."""
    chosen = [name for name in cluster.members if name not in names]
    worst, end = 0.0, time.monotonic() + seconds
    while True:
        offsets, _ = cluster.offsets_ns(chosen)
        worst = max(worst, *map(abs, offsets.values()))
        if time.monotonic() >= end:
            return worst
        pause(0.1)


def _killed(cluster: TestCluster, options: Options) -> tuple[float, float]:
    """Kill a member and start it again with the same name and address, and a wrong clock."""
    name = "m0"
    cluster.kill(name)
    worst = _worst_offset(cluster, [name], 2 * options.round_s)
    begin = time.monotonic()
    cluster.start(replace(cluster.configs[name], listen=cluster.addresses[name]))
    cluster.connect([name])
    started_s = time.monotonic() - begin
    return started_s + recovery_s(cluster, [name], 60.0 * max(1.0, options.round_s)), worst


def _stopped(cluster: TestCluster, options: Options) -> tuple[float, float]:
    """Stop a member for a while. Its raw counter continues."""
    name = "m1"
    cluster.members[name].send_signal(signal.SIGSTOP)
    worst = _worst_offset(cluster, [name], options.pause_s)
    cluster.members[name].send_signal(signal.SIGCONT)
    return recovery_s(cluster, [name], 60.0 * max(1.0, options.round_s)), worst


def _frozen(cluster: TestCluster, options: Options) -> tuple[float, float]:
    """Freeze the oscillator and the OS clock for a while, as in a paused virtual machine."""
    name = "m2"
    cluster.ask(name, "freeze")
    worst = _worst_offset(cluster, [name], options.pause_s)
    cluster.ask(name, "thaw")
    return recovery_s(cluster, [name], 90.0 * max(1.0, options.round_s)), worst


def _set(by_s: float, name: str) -> Callable[[TestCluster, Options], tuple[float, float]]:
    """Set the OS clock of a synchronised member, which no longer follows it."""

    def fault(cluster: TestCluster, options: Options) -> tuple[float, float]:
        cluster.ask(name, "set_wall", seconds=by_s)
        worst = _worst_offset(cluster, [], 5 * options.round_s)  # of all members, because no clock may move
        return recovery_s(cluster, [name], 60.0 * max(1.0, options.round_s)), worst

    return fault


_FAULTS: dict[str, Callable[[TestCluster, Options], tuple[float, float]]] = {
    "kill -9 and restart": _killed,
    "SIGSTOP": _stopped,
    "frozen oscillator": _frozen,
    "OS clock set an hour ahead": _set(HOUR_S, "m3"),
    "OS clock set an hour back": _set(-HOUR_S, "m4"),
}
