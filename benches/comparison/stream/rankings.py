"""A third job, for flocktime and Bytewax: the three keys with the highest total latency, in 6 s windows that slide by 1 s.

flocktime uses the ranking recipe of ``docs/guide/stream-recipes.md``. Bytewax adds each event to the totals of its windows.
"""

from __future__ import annotations

from collections import defaultdict
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from benches.comparison.stream.contestants import DELAY_MS, EPOCH

import flocktime.stream as fs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benches.comparison.stream.contestants import Event

    Totals = dict[str, int]
    Ranking = list[tuple[str, int]]

SIZE_S = 6


def flocktime(events: Sequence[Event]) -> dict[int, Ranking]:
    """Return the rankings by the start of their window, in seconds since 1970."""

    def top_three(pairs: list[tuple[str, int]]) -> Ranking:
        totals: Totals = defaultdict(int)
        for key, ms in pairs:
            totals[key] += ms
        return _ranked(totals)

    stream = fs.Stream(time="at", arrival="received", max_delay=DELAY_MS / 1000)
    top = fs.apply(top_three, lambda event: (event["key"], int(event["ms"])))
    query = stream.window(fs.Sliding(SIZE_S, every=1)).agg(top=top)
    return {int(pane.start.timestamp()): pane.value["top"] for pane in query.run(events)}


def bytewax(events: Sequence[Event], batch: int) -> dict[int, Ranking]:
    """Return the same rankings. The system clock stands still, so that a busy machine makes no event late."""
    import bytewax.operators as op
    from bytewax.dataflow import Dataflow
    from bytewax.operators.windowing import EventClock, SlidingWindower, fold_window
    from bytewax.testing import TestingSink, TestingSource, run_main

    def add(totals: Totals, event: Event) -> Totals:
        totals[event["key"]] += int(event["ms"])
        return totals

    def merge(_earlier: Totals, _later: Totals) -> Totals:
        raise AssertionError("Bytewax merges only sessions")

    zero = datetime.fromtimestamp(0, UTC)
    delay = timedelta(milliseconds=DELAY_MS)
    clock = EventClock(lambda event: event["at"], delay, now_getter=lambda: zero, to_system_utc=lambda _: None)
    windower = SlidingWindower(length=timedelta(seconds=SIZE_S), offset=timedelta(seconds=1), align_to=zero)
    flow = Dataflow("rankings")
    keyed = op.key_on("key", op.input("events", flow, TestingSource(events, batch_size=batch)), lambda _: "all")
    folded = fold_window("totals", keyed, clock, windower, lambda: defaultdict(int), add, merge, ordered=False)
    panes: list[tuple[str, tuple[int, Totals]]] = []
    op.output("windows", folded.down, TestingSink(panes))
    run_main(flow, epoch_interval=EPOCH)
    return {start: _ranked(totals) for _, (start, totals) in panes}


def _ranked(totals: Totals) -> Ranking:
    return sorted(totals.items(), key=lambda item: (-item[1], item[0]))[:3]
