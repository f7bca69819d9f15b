"""A third job, which Bytewax runs too: the three keys with the highest total latency, in 6 s windows that slide by 1 s.

flocktime uses the ranking recipe of ``docs/guide/stream-recipes.md``.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from benches.comparison.stream.workload import DELAY_MS, RANKING_S, Event, Ranking, Totals, ranked

import flocktime.stream as fs


def flocktime(events: Sequence[Event]) -> dict[int, Ranking]:
    """Return the rankings by the start of their window, in seconds since 1970."""

    def top_three(pairs: list[tuple[str, int]]) -> Ranking:
        totals: Totals = defaultdict(int)
        for key, ms in pairs:
            totals[key] += ms
        return ranked(totals)

    stream = fs.Stream(time="at", arrival="received", max_delay=DELAY_MS / 1000)
    top = fs.apply(top_three, lambda event: (event["key"], int(event["ms"])))
    query = stream.window(fs.Sliding(RANKING_S, every=1)).agg(top=top)
    return {int(pane.start.timestamp()): pane.value["top"] for pane in query.run(events)}
