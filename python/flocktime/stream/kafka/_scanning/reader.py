"""``ScanReader``: the object behind ``results`` for a scan. It stands by, and runs a ``Collector`` while it has the lease."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, nullcontext, suppress
from typing import Any

from flocktime._process.log import logger
from flocktime.stream._open_windows.saved_outcomes import Loads
from flocktime.stream._stopping import Flag, Stopped, stopped_by_sigterm
from flocktime.stream._table.progress import StoredCheckpoint
from flocktime.stream._table.setup import check_role
from flocktime.stream._table.store import Store
from flocktime.stream._table.transactions import Outdated, Transactions
from flocktime.stream.kafka._advice import check_settings
from flocktime.stream.kafka._client.group import Group
from flocktime.stream.kafka._client.member import Fetched, Member, MustRejoin
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._following.same_query import SameQuery
from flocktime.stream.kafka._reader import LEAVE_S, Monitored, Results, readers
from flocktime.stream.kafka._scanning.collector import Collector
from flocktime.stream.kafka._scanning.feed import ScanFeed
from flocktime.stream.kafka._scanning.inbox import Inbox
from flocktime.stream.kafka._scanning.lease import Lease
from flocktime.stream.query import Query


class ScanReader(Monitored):
    """Runs a scan on all partitions of a topic. ``new_feed`` and ``loads`` follow from the arguments of ``results``."""

    def __init__(
        self,
        query: Query,
        config: dict[str, Any],
        topic: str,
        aside: Callable[[Any], object] | None,
        *,
        new_feed: Callable[[], ScanFeed],
        loads: Loads,
    ) -> None:
        if not query.windowed.stream.max_delay:
            raise ValueError(
                "a scan on Kafka needs max_delay, because its clock also advances while no message arrives: "
                "set it to the longest time that a producer needs to deliver an event, in seconds"
            )
        new_feed()  # This validates the query.
        super().__init__(topic)
        self._query = query
        self._config = dict(config)
        self._aside = aside
        self._new_feed = new_feed
        self._loads = loads
        self._transactions: Transactions | None = None
        self._inboxes: dict[int, Inbox] = {}

    @property
    def partitions(self) -> dict[int, Inbox]:
        return self._inboxes.copy()

    def note_table(self) -> None:
        """Do nothing, because ``results`` refuses every loop."""

    def store_in(self, store: Store) -> None:
        stream = self._query.windowed.stream
        keeps_asides = self._aside is None
        check_role(store, has_numbers=stream.unit is not None, keeps_asides=keeps_asides, keeps_states=True)
        self._transactions = Transactions(
            store, stream, self._is_stopped, has_lease=False, keeps_asides=keeps_asides, keeps_states=True
        )

    def results(self, stop: Flag | None) -> Results:
        """Store all results until ``stop`` is set. This generator yields nothing."""
        transactions = self._transactions
        if transactions is None:
            raise ValueError(
                "a scan on Kafka keeps its states in the database, so it cannot run in your own loop: "
                "pass results(...) to Table.follow"
            )
        lease = Lease(transactions, SameQuery(self.topic, self._query.windowed))
        with (
            stopped_by_sigterm(grace_s=LEAVE_S) if stop is None else nullcontext(stop) as self._stop,
            suppress(Stopped),
            closing(Topic(self.topic, self._config, self._stop)) as topic,
        ):
            topic.describe()
            check_settings(topic, self._query)
            while lease.wait(self._stop):
                try:
                    with lease.held() as checkpoint:
                        self._collect(topic, lease, transactions, checkpoint)
                except (Outdated, MustRejoin) as error:
                    logger("flocktime.stream").warning("%s: %s", self.topic, error)
        yield from ()

    def _collect(
        self, topic: Topic, lease: Lease, transactions: Transactions, checkpoint: StoredCheckpoint | None
    ) -> None:
        # The member joins no group, so its callbacks never run.
        with closing(Member(topic, self._config, lambda _: {}, lambda _: None)) as self._member:
            group = Group(self._config["group.id"], topic, self._member)
            collector = Collector(self._new_feed(), group, self._member, lease, transactions)
            collector.resume(checkpoint, self._loads, self._aside)
            self._inboxes = collector.merge.inboxes
            readers.add(self)
            try:
                collector.run(self._stop, self._poll)
            finally:
                with self._using_client:
                    readers.discard(self)
                self._inboxes = {}

    def _poll(self, most: int, timeout_s: float) -> list[Fetched]:
        with self._using_client:
            return self._member.poll(most, timeout_s)

    def _is_stopped(self) -> bool:
        return self._stop.is_set()
