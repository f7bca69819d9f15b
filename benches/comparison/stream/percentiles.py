"""A second job, for flocktime and Bytewax: the 95th percentile of the latency per key and minute."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from benches.comparison.stream.contestants import DELAY_MS, EPOCH

import flocktime.stream as fs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benches.comparison.stream.contestants import Event

    #: By key, and by minute since 1970.
    Percentiles = dict[tuple[str, int], float]


def flocktime(events: Sequence[Event], _batch: int) -> Percentiles:
    stream = fs.Stream(time="at", arrival="received", max_delay=DELAY_MS / 1000)
    query = stream.window(fs.Tumbling(60), by="key").agg(p95=fs.quantile("ms", 0.95))
    return {(pane.key, int(pane.start.timestamp()) // 60): pane.value["p95"] for pane in query.run(events)}


def bytewax(events: Sequence[Event], batch: int) -> Percentiles:
    import bytewax.operators as op
    from bytewax.dataflow import Dataflow
    from bytewax.operators.windowing import EventClock, TumblingWindower, collect_window
    from bytewax.testing import TestingSink, TestingSource, run_main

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
