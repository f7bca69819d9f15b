"""The asides of resent entries, whose lost originals may already be included in a result.

After Redis has lost writes, the collector resumes from a checkpoint that lacks the lost entries, but the delivered results of
closed windows stay. A query with an event time computes the original window again, so it counts a resent event once. A query
without an event time would count the event a second time, in a later window. The collector therefore *withholds* it.

For a scan, the states matter. A checkpoint that has survived in Redis lacks every lost event, so the scan counts each resent
event. Only the database's checkpoint can include lost events, and ``Repeats`` recognises them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._engine.engine import Engine
from flocktime.stream._scan.entries import NEVER_STEPPED, precedes
from flocktime.stream._scan.scanned import Scanned
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis._collecting.checkpoints import StreamPosition
from flocktime.stream.redis._entries import Entry, Origins, is_resent
from flocktime.stream.times import microseconds

#: How far a writer's clock is assumed to be ahead of Redis's clock at most, if ``max_lead`` does not limit that.
_MOST_SKEW_US: Final = 3600 * 1_000_000


class Repeats:
    """Recognises the resent events that a scan's states may include, after the scan has continued from its database."""

    def __init__(self, engine: Engine, reached: StreamPosition) -> None:
        self._engine = engine
        self._lost_until_us = 1000 * reached.includes_lost_until
        stream = engine.query.windowed.stream
        self._lead_us = microseconds(stream.max_lead) if stream.time == "flocktime" else _MOST_SKEW_US
        #: The key, the time and the timestamp of each record of the database's checkpoint that had not been stepped yet.
        self._waiting: set[tuple[Any, Any, int]] = set()
        #: How far each key had been stepped. The current states would also blame a later record for a new event.
        self._latest: dict[Any, tuple[Any, int]] = {}
        scan = engine.windows
        if not reached.includes_lost_until or not isinstance(scan, Scanned):
            return
        self._waiting = {
            (key, time, stamp)
            for keys in scan.slices.values()
            for key, entries in keys.items()
            for time, stamp, position, *_ in entries
            if position < reached.includes_lost_records
        }
        # After the horizon, every possible repeat is late anyway.
        age_us = 1000 * reached.clock - self._lost_until_us - self._lead_us
        if age_us < microseconds(engine.scale.seconds(scan.closings.reach)):
            self._latest = scan.latest_records()

    def is_possible(self, entry: Entry) -> bool:
        """Whether this entry is resent, and its original can have arrived before the database's checkpoint."""
        if not self._lost_until_us or not is_resent(entry):
            return False
        _, parts = entry
        try:
            pushed_us = Timestamp.from_str(parts[1]).physical_us
        except ValueError:  # Another producer has set the mark, so the age of the event is unknown.
            return True
        return pushed_us - self._lead_us < self._lost_until_us + 1000  # An arrival is rounded down to a millisecond.

    def may_be_included(self, arrival: Timestamp, record: object) -> bool:
        """Whether this record's original was waiting in that checkpoint, or its key had been stepped at least as far."""
        try:
            time, _, key, stamp = self._engine.columns_of((arrival, record))
            number = stamp.to_int() if stamp else 0
            if (key, time, number) in self._waiting:
                return True
            latest = self._latest.get(key)
            return latest is not None and latest[1] != NEVER_STEPPED and not precedes(*latest, time, number)
        except Exception as error:  # The engine runs into the same error, and reports it.
            raise_interrupt(error)
            return False


def relabel_late(outcomes: deque[Pane | Aside], origins: Origins, is_doubtful: Callable[[Entry], bool]) -> None:
    """Give the late asides of doubtful entries the reason ``"resent"``, so that nobody bills them without a check."""
    for _ in range(len(outcomes)):
        outcome = outcomes.popleft()
        if isinstance(outcome, Aside) and outcome.reason == "late":
            entry = origins.entry_of(outcome)
            if entry is not None and is_doubtful(entry):
                outcome = outcome._replace(reason="resent")
        outcomes.append(outcome)
