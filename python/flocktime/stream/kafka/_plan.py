"""``Plan``: bundles a query with the arguments of ``results`` that affect its output.

It also selects the implementation: sessions need other classes than tumbling and sliding windows do.
"""

from __future__ import annotations

from flocktime.stream.kafka._client.group import Group
from flocktime.stream.kafka._resuming.resumer import AlignedResumer, Resumer, SessionResumer
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.feed import Decode, MessageFeed, Records
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.run import PartitionRun
from flocktime.stream.kafka._running.sessions import SessionRun
from flocktime.stream.query import Query
from flocktime.stream.windows import Session


class Plan:
    """Creates the objects that run a query. If the query is invalid, the constructor raises before anything connects to Kafka."""

    def __init__(self, query: Query, decode: Decode, records: Records | None, limits: Limits) -> None:
        self.query = query
        self.limits = limits
        self._decode = decode
        self._records = records
        self._run_class: type[PartitionRun] = PartitionRun
        self._resumer_class: type[Resumer] = AlignedResumer
        if isinstance(query.windowed.window, Session):
            self._run_class = SessionRun
            self._resumer_class = SessionResumer
        self.timing = self.run(0, Start(0, is_whole=True)).feed.timing

    def run(self, number: int, start: Start) -> PartitionRun:
        """Create the ``PartitionRun`` for the partition with this number."""
        limits = self.limits.of(number)
        return self._run_class(self.query, self._decode, self._records, start, number=number, limits=limits)

    def feed(self, number: int, query: Query) -> MessageFeed:
        """Create a ``MessageFeed`` that decodes this partition's messages in the same way, but for another query."""
        return MessageFeed(query, self._decode, self._records, self.limits.of(number))

    def resumer(self, group: Group) -> Resumer:
        return self._resumer_class(group, self.timing, self.limits)
