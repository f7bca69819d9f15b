"""The effect of two faulty members on the others: one clock in 2051, and one that steps by an hour every ten seconds."""

from __future__ import annotations

import random
import threading
import time
from functools import partial
from itertools import cycle
from math import nan, sqrt
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.compared import EVERY_S, Compared, add_synchronised
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.campaigns.flock.options import Options

__all__ = ["liars"]

#: From the middle of the twenties to 2051.
TO_2051_S = 25 * 365.25 * 86_400.0
HOUR_S = 3600.0
#: Rounds between two steps.
STEP_ROUNDS = 10
#: Limit for the ratio of the skews with and without faulty members.
MAX_RATIO = 1.1
#: The measurement takes this many times ``seconds``. It is resampled by windows, because consecutive skews are correlated.
TIMES, WINDOWS, RESAMPLES = 3, 20, 300


def liars(options: Options) -> Table:
    """One of 16 clocks in 2051 and one that steps by +-1 h every 10 s: all others report both, and keep their skew."""
    title = "one member in 2051, one that steps by an hour either way, beside a flock without them"
    table = Table("liars", title, options.settings("members", "settle_s", "seconds"))
    rng = options.random()
    with TestCluster() as wrong, TestCluster() as plain:
        for cluster in (wrong, plain):
            cluster.start(*member_configs(options.members, rng, round=options.round_s))
            cluster.connect()
        for cluster in (wrong, plain):
            settled(cluster, options.settle_s)
        *honest, stepping, runaway = wrong.members
        wrong.ask(runaway, "step", seconds=TO_2051_S)
        with Stepping(wrong, stepping, STEP_ROUNDS * options.round_s) as steps:
            begin = time.monotonic()
            reported_s = _reported_s(wrong, honest, [runaway, stepping], 60.0 * max(1.0, options.round_s))
            pause(options.settle_s / 2 - (time.monotonic() - begin))
            during, without = _windows(wrong, plain, honest, options.seconds * TIMES, rng)
            reporting = sum(_reports(wrong, honest, [runaway, stepping]))
            states = {"without them": plain.sample(honest).states, "with them": wrong.sample(honest).states}
            steps.check()
    for name, windows in (("without them", without), ("with them", during)):
        # No pair may be left out: a single one can dominate the mean of squares.
        Compared.merge(windows).add_to(table, f"honest {name}: ", most_left_out=0.0)
        add_synchronised(table, states[name].values(), len(honest), f"honest {name}: ")
        table.add(f"honest pairwise skew {name}, rms", rms(_flat(windows)) / 1e3, "us")
        for label, percent in (("p50", 50), ("p99", 99), ("max", 100)):
            table.add(f"honest pairwise skew {name}, {label}", quantile(_flat(windows), percent) / 1e3, "us")
    for label, figure, bar in (("rms", rms, MAX_RATIO), ("p99", partial(quantile, percent=99), None)):
        ratio, low, high = _ratio(figure, during, without, rng)
        table.add(f"{label} with them, times without", ratio, "", most=bar)
        table.add("  the same, 5 % of resamples below", low)
        table.add("  the same, 5 % of resamples above", high)
    table.add("both reported by all honest members after", reported_s, "s", most=30.0 * max(1.0, options.round_s))
    table.add("honest members that report both at the end", reporting, "", least=len(honest), most=len(honest))
    table.remarks.append(
        "both flocks ran at the same time, and the same members of both were compared; the bar applies to the rms, because "
        "p99 and max of so few rounds are noise"
    )
    return table


class Stepping:
    """Steps a member's oscillator forth and back in a thread. No other thread may send commands to this member meanwhile."""

    def __init__(self, cluster: TestCluster, name: str, every_s: float) -> None:
        self._cluster, self._name, self._every_s = cluster, name, every_s
        self._stopping = threading.Event()
        self._failure: Exception | None = None
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Stepping:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()

    def check(self) -> None:
        if self._failure is not None:
            raise HarnessError(f"{self._name} could not be stepped: {self._failure}")

    def _run(self) -> None:
        for seconds in cycle((HOUR_S, -HOUR_S)):
            try:
                self._cluster.ask(self._name, "step", seconds=seconds)
            except Exception as error:  # raised by check
                self._failure = error
                return
            if self._stopping.wait(self._every_s):
                return


def _reported_s(cluster: TestCluster, honest: Sequence[str], wrong: Sequence[str], timeout_s: float) -> float:
    """Return the seconds until every honest member reports these members, or NaN after the time limit."""
    begin = time.monotonic()
    while not all(_reports(cluster, honest, wrong)):
        if time.monotonic() - begin > timeout_s:
            return float("nan")
        pause(0.1)
    return time.monotonic() - begin


def _reports(cluster: TestCluster, honest: Sequence[str], wrong: Sequence[str]) -> list[bool]:
    """Return for each honest member whether it reports exactly these members as wrong."""
    addresses = {cluster.addresses[name] for name in wrong}
    statuses = cluster.ask_all("status", honest)
    return [{suspect["name"] for suspect in one["wrong"]} == addresses for one in statuses.values()]


def _windows(
    wrong: TestCluster, plain: TestCluster, names: Sequence[str], seconds: float, rng: random.Random
) -> tuple[list[Compared], list[Compared]]:
    """Measure the skews of these members in both flocks at the same time."""
    during: list[Compared] = []
    without: list[Compared] = []
    for _ in range(WINDOWS):
        during.append(Compared.of(len(names), seconds / WINDOWS))
        without.append(Compared.of(len(names), seconds / WINDOWS))
        for instant in wrong.instants(seconds / WINDOWS, EVERY_S, rng, names):
            during[-1].add(instant, names)
            without[-1].add(plain.sample(names), names)
    return during, without


def _flat(windows: Sequence[Compared]) -> list[int]:
    return [skew for window in windows for skew in window.ns]


def rms(values: Sequence[float]) -> float:
    """Return the root of the mean square, or NaN without values."""
    return sqrt(sum(value * value for value in values) / len(values)) if values else nan


def _ratio(
    figure: Callable[[Sequence[float]], float],
    above: Sequence[Compared],
    below: Sequence[Compared],
    rng: random.Random,
) -> tuple[float, float, float]:
    """Return the ratio of a figure, and its 5th and 95th percentile when the windows of both flocks are resampled."""
    ratios = []
    for _ in range(RESAMPLES):
        places = rng.choices(range(len(above)), k=len(above))
        both = (figure(_flat([windows[at] for at in places])) for windows in (above, below))
        ratios.append(next(both) / next(both))
    return figure(_flat(above)) / figure(_flat(below)), quantile(ratios, 5), quantile(ratios, 95)
