"""The counts from a hand-written loop. It also runs on Bytewax's Python, to show how much the interpreters differ."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from benches.comparison.stream.workload import DELAY_MS, SECOND_MS, Counts, Event, milliseconds


def plain_loop(events: Sequence[Event], _batch: int) -> Counts:
    """A dictionary with the usual watermark: a second is complete when an event is later than its end and the delay."""
    counts: Counts = {}
    seconds: dict[int, dict[str, int]] = defaultdict(lambda: defaultdict(int))
    complete = closes = 0
    for event in events:
        at = milliseconds(event["at"])
        if at >= closes:
            complete = (at - DELAY_MS) // SECOND_MS
            closes = (complete + 1) * SECOND_MS + DELAY_MS
            for second in [each for each in seconds if each < complete]:
                counts.update({(key, second * SECOND_MS): n for key, n in seconds.pop(second).items()})
        second = at // SECOND_MS
        if second >= complete:
            seconds[second][event["key"]] += 1
    return counts | {(key, second * SECOND_MS): n for second, keys in seconds.items() for key, n in keys.items()}
