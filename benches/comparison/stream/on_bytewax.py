"""The three jobs on Bytewax. Each function takes the events, and how many Bytewax reads at once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import bytewax.operators as op
from benches.comparison.stream.workload import (
    DELAY_MS,
    RANKING_S,
    SECOND_MS,
    Counts,
    Event,
    Percentiles,
    Ranking,
    Totals,
    ranked,
)
from bytewax.dataflow import Dataflow
from bytewax.operators.windowing import (
    EventClock,
    SlidingWindower,
    TumblingWindower,
    collect_window,
    count_window,
    fold_window,
)
from bytewax.testing import TestingSink, TestingSource, run_main

#: Bytewax takes a snapshot per epoch, by default every ten seconds. flocktime takes none, so no epoch may end during a run.
EPOCH = timedelta(days=1)


def counts(events: Sequence[Event], batch: int) -> Counts:
    flow = Dataflow("counts")
    clock = EventClock(lambda event: event["at"], timedelta(milliseconds=DELAY_MS))
    windower = TumblingWindower(length=timedelta(seconds=1), align_to=datetime.fromtimestamp(0, UTC))
    source = op.input("events", flow, TestingSource(events, batch_size=batch))
    windows = count_window("count", source, clock, windower, lambda event: event["key"])
    panes: list[tuple[str, tuple[int, int]]] = []
    op.output("counts", windows.down, TestingSink(panes))
    run_main(flow, epoch_interval=EPOCH)
    return {(key, second * SECOND_MS): n for key, (second, n) in panes}


def percentiles(events: Sequence[Event], batch: int) -> Percentiles:
    flow = Dataflow("percentiles")
    clock = EventClock(lambda event: event["at"], timedelta(milliseconds=DELAY_MS))
    windower = TumblingWindower(length=timedelta(minutes=1), align_to=datetime.fromtimestamp(0, UTC))
    keyed = op.key_on(
        "key", op.input("events", flow, TestingSource(events, batch_size=batch)), lambda event: event["key"]
    )
    panes: list[tuple[str, tuple[int, list[Event]]]] = []
    op.output("windows", collect_window("collect", keyed, clock, windower, ordered=False).down, TestingSink(panes))
    run_main(flow, epoch_interval=EPOCH)
    return {(key, minute): _p95(sorted(event["ms"] for event in window)) for key, (minute, window) in panes}


def _p95(values: list[float]) -> float:
    lower, share = divmod(95 * (len(values) - 1), 100)
    upper = min(lower + 1, len(values) - 1)
    return values[lower] + (values[upper] - values[lower]) * share / 100


def rankings(events: Sequence[Event], batch: int) -> dict[int, Ranking]:
    """Add each event to the totals of its windows. The system clock stands still, so that a busy machine makes no event late."""

    def add(totals: Totals, event: Event) -> Totals:
        totals[event["key"]] += int(event["ms"])
        return totals

    def merge(_earlier: Totals, _later: Totals) -> Totals:
        raise AssertionError("Bytewax merges only sessions")

    zero = datetime.fromtimestamp(0, UTC)
    delay = timedelta(milliseconds=DELAY_MS)
    clock = EventClock(lambda event: event["at"], delay, now_getter=lambda: zero, to_system_utc=lambda _: None)
    windower = SlidingWindower(length=timedelta(seconds=RANKING_S), offset=timedelta(seconds=1), align_to=zero)
    flow = Dataflow("rankings")
    keyed = op.key_on("key", op.input("events", flow, TestingSource(events, batch_size=batch)), lambda _: "all")
    folded = fold_window("totals", keyed, clock, windower, lambda: defaultdict(int), add, merge, ordered=False)
    panes: list[tuple[str, tuple[int, Totals]]] = []
    op.output("windows", folded.down, TestingSink(panes))
    run_main(flow, epoch_interval=EPOCH)
    return {start: ranked(totals) for _, (start, totals) in panes}
