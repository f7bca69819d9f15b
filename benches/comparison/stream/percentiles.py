"""A second job, which Bytewax runs too: the 95th percentile of the latency per key and minute."""

from __future__ import annotations

from collections.abc import Sequence

from benches.comparison.stream.workload import DELAY_MS, Event, Percentiles

import flocktime.stream as fs


def flocktime(events: Sequence[Event]) -> Percentiles:
    stream = fs.Stream(time="at", arrival="received", max_delay=DELAY_MS / 1000)
    query = stream.window(fs.Tumbling(60), by="key").agg(p95=fs.quantile("ms", 0.95))
    return {(pane.key, int(pane.start.timestamp()) // 60): pane.value["p95"] for pane in query.run(events)}
