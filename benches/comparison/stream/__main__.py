"""Other stream engines, beside stream windows: speed, lost events, differences between replays.

Each engine counts the events of 100 keys per second, at 1,000 events a second that arrive up to 2 s late. Then one event has a
time that is far ahead, and the others that are missing in the counts are lost. At last, the same log is replayed three times.

Takes 2 min. Needs the engines in benches/comparison/README.md.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from math import isclose
from random import Random
from statistics import median
from time import time

from benches.common import command
from benches.comparison import bytewax_process
from benches.comparison.bytewax_process import BytewaxProcess
from benches.comparison.pins import check_engines
from benches.comparison.stream import percentiles, rankings
from benches.comparison.stream.contestants import CONTESTANTS
from benches.comparison.stream.workload import DELAY_MS, SECOND_MS, Counts, Event, milliseconds
from benches.comparison.timing import timed
from tests.campaigns.common.figures import Table

#: Takes the events and the size of a batch, and returns the counts and the CPU seconds.
Engine = Callable[[list[Event], int], tuple[Counts, float]]

ON_BYTEWAX = "benches.comparison.stream.on_bytewax"
ON_LOOP = "benches.comparison.stream.on_loop"
KEYS = 100
#: How many events an engine reads at once if it can choose.
BATCH = 1000
LEADS_S = (0, 30, 290)
REPLAYED_BATCHES = (1000, 100, 10)
#: When the replayed log began: 14 November 2023.
LONG_AGO_MS = 1_700_000_000_000


def main(arguments: Sequence[str] | None = None) -> int:
    """Run all experiments on each engine. Returns the exit code."""
    return command.run("comparison.stream", __doc__, measure, arguments, events=50_000, turns=3, seed=1)


def measure(events: int, turns: int, seed: int) -> Table:
    """Measure each engine's speed, its lost events, and the differences between its replays."""
    check_engines()
    table = Table("stream", "stream engines in one process", {"events": events, "turns": turns, "seed": seed})
    with bytewax_process.started() as bytewax:
        engines: dict[str, Engine] = {name: partial(timed, run) for name, run in CONTESTANTS.items()}
        engines["Bytewax"] = partial(bytewax.timed, f"{ON_BYTEWAX}:counts")
        engines["plain loop on Bytewax's Python"] = partial(bytewax.timed, f"{ON_LOOP}:plain_loop")
        add_counts(table, engines, events, turns, seed)
        p95_ratio = percentile_ratio(bytewax, events, turns, seed)
        table.add("p95 per minute: flocktime relative to Bytewax", p95_ratio, "x")
        top_ratio = ranking_ratio(bytewax, events, turns, seed)
        table.add("sliding top 3: flocktime relative to Bytewax", top_ratio, "x", most=0.75)
    return table


def add_counts(table: Table, engines: dict[str, Engine], events: int, turns: int, seed: int) -> None:
    """Add each engine's figures for the first job."""
    for run in engines.values():
        run(make_events(KEYS, seed, upcoming_ms()), BATCH)  # import the engine
    for name, (event_us, relative) in speeds(engines, events, turns, seed).items():
        run = engines[name]
        table.add(name, event_us, "us")
        table.add("  relative to the plain loop", relative, "x")
        for lead_s in LEADS_S:
            table.add(f"  events lost if one is {lead_s} s ahead", lost_by_one(run, events, seed, lead_s))
        differing, total = differences(run, events // 5, seed)
        table.add("  results that differ between replays", 100 * differing / total, "%")


def upcoming_ms() -> int:
    """The begin of a log that no engine can finish before its events are due: Faust closes windows by the wall clock."""
    return (round(time()) + 3600) * SECOND_MS


def make_events(count: int, seed: int, start_ms: int) -> list[Event]:
    """The events in the order of their arrival, one each millisecond."""
    random = Random(seed)
    return [
        {
            "at": datetime.fromtimestamp((now - random.randrange(DELAY_MS)) / 1000, UTC),
            "received": datetime.fromtimestamp(now / 1000, UTC),
            "key": f"key-{random.randrange(KEYS)}",
            "ms": random.lognormvariate(3, 1),
        }
        for now in range(start_ms, start_ms + count)
    ]


def truth(events: Sequence[Event]) -> Counts:
    return Counter((event["key"], milliseconds(event["at"]) // SECOND_MS * SECOND_MS) for event in events)


def missing(events: Sequence[Event], counts: Counts) -> int:
    """How many events are not in the counts."""
    return sum(max(0, n - counts.get(window, 0)) for window, n in truth(events).items())


def speeds(engines: dict[str, Engine], count: int, turns: int, seed: int) -> dict[str, tuple[float, float]]:
    """The processor time of an event in µs, and relative to the plain loop of the same turn, for each engine."""
    times: dict[str, list[float]] = {name: [] for name in engines}
    for _ in range(turns):
        for name, run in engines.items():
            _, seconds = run(make_events(count, seed, upcoming_ms()), BATCH)
            times[name].append(seconds)
    plain = times["plain loop"]
    return {
        name: (median(taken) / count * 1e6, median(each / least for each, least in zip(taken, plain, strict=True)))
        for name, taken in times.items()
    }


def percentile_ratio(bytewax: BytewaxProcess, count: int, turns: int, seed: int) -> float:
    """The processor time of flocktime for the second job, relative to Bytewax. Both must get the same results."""
    events, ratios = make_events(count, seed, upcoming_ms()), []
    for _ in range(turns):
        ours, ours_s = timed(percentiles.flocktime, events)
        theirs, theirs_s = bytewax.timed(f"{ON_BYTEWAX}:percentiles", events, BATCH)
        ratios.append(ours_s / theirs_s)
        if ours.keys() != theirs.keys() or not all(isclose(ours[window], theirs[window]) for window in ours):
            raise RuntimeError("the percentiles differ. Bytewax drops events if the machine is too busy")
    return median(ratios)


def ranking_ratio(bytewax: BytewaxProcess, count: int, turns: int, seed: int) -> float:
    """The processor time of flocktime for the third job, relative to Bytewax. Both must get the same results."""
    events, ratios = make_events(count, seed, upcoming_ms()), []
    for _ in range(turns):
        ours, ours_s = timed(rankings.flocktime, events)
        theirs, theirs_s = bytewax.timed(f"{ON_BYTEWAX}:rankings", events, BATCH)
        ratios.append(ours_s / theirs_s)
        if ours != theirs:
            raise RuntimeError("the rankings differ")
    return median(ratios)


def lost_by_one(run: Engine, count: int, seed: int, lead_s: int) -> int:
    """How many events are lost because one of them, after a tenth of all, has a time that is too far ahead."""
    events = make_events(count, seed, upcoming_ms())
    fast = events.pop(count // 10)
    ahead = fast | {"at": fast["received"] + timedelta(seconds=lead_s)}
    counts, _ = run([*events[: count // 10], ahead, *events[count // 10 :]], BATCH)
    return missing(events, counts)


def differences(run: Engine, count: int, seed: int) -> tuple[int, int]:
    """How many counts are not the same in three replays of an old log, and how many there are."""
    events = make_events(count, seed, LONG_AGO_MS)
    replays = [run(events, batch)[0] for batch in REPLAYED_BATCHES]
    windows = set().union(*replays)
    return sum(len({replay.get(window) for replay in replays}) > 1 for window in windows), len(windows)


if __name__ == "__main__":
    sys.exit(main())
