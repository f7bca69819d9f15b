"""``ScanFeed``: adds the messages of all partitions to one scan, at the clock that ``Merge`` has chosen."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

from flocktime._backend import Timestamp
from flocktime.stream._engine.engine import Engine
from flocktime.stream._engine.field_stamps import FieldStamps
from flocktime.stream._scan.scanned import Scanned
from flocktime.stream.kafka._running.feed import Decode, MessageFeed, Records
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.query import Query


class ScanFeed(MessageFeed):
    """A feed whose caller sets the clock.

    Attributes:
        arrival: The clock in a form that the engine reads.
        latest_ms: The greatest message timestamp that can be right.
    """

    def __init__(self, query: Query, decode: Decode, records: Records | None, max_open: int) -> None:
        self._max_open = max_open
        super().__init__(query, decode, records, Limits())
        self.scanned = cast("Scanned", self.engine.windows)
        self.scanned.track_changes()
        self.clock = 0
        self.arrival: Any = None
        self.latest_ms = 0

    def set_clock(self, ms: int) -> None:
        self.clock = ms
        self.arrival = Timestamp(1000 * ms) if self.engine.unit is None else self._moment(ms)

    def settled_ms(self) -> int:
        """Return the clock up to which all windows have closed. It lags while the scan waits for delayed records."""
        return min(self.clock, self.timing.ms(self.scanned.settled(self.engine.clock)))

    def _new_engine(self, query: Query) -> Engine:
        stream = query.windowed.stream
        # A saved run has a checksum of each function, and a method's checksum would include the clock.
        time = stream.time or (lambda record: self._message_time(record))  # noqa: PLW0108
        stream = replace(stream, time=time, arrival=lambda _: self.arrival)
        with_times = replace(query, windowed=replace(query.windowed, stream=stream))
        return _Engine(with_times, self._max_open, self._message_lead_ms, FieldStamps.for_query(query))

    def _message_lead_ms(self) -> int:
        """How far the current message is ahead of the clock."""
        return int(max(0, min(self.message.timestamp()[1], self.latest_ms) - self.clock))


class _Engine(Engine):
    """Measures ``max_lead`` from a record's own message, because the clock waits for the slowest partition."""

    def __init__(
        self, query: Query, max_open: int, message_lead_ms: Callable[[], int], field_stamps: FieldStamps | None
    ) -> None:
        super().__init__(query, max_open, stamped=False, field_stamps=field_stamps)
        self._message_lead_ms = message_lead_ms
        self._ticks_per_ms = self.scale.ticks(1) / 1000
        self._accepted_lead = self._max_lead

    def _is_future(self, lead: Any, _key: Any) -> bool:
        return bool(self.scale.check(lead) > self._max_lead + self._message_lead_ms() * self._ticks_per_ms)
