"""``OtherTopic``: lets ``Table.follow`` keep its table after the topic was recreated or copied.

A result replaces a row only if the result's revision is at least the row's revision, and revisions are derived from offsets. If
the new topic has lower offsets than the old topic, an old row therefore *hides* the new results of its window. That is harmless
for a final row. Any other row must be demoted, which is safe only if the new topic contains all messages of the row's window.
"""

from __future__ import annotations

from flocktime._process.log import logger
from flocktime.stream._table.progress import Progress
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka._client.commits import CommittedOffset
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._running.timing import Timing


class OtherTopic:
    """Compares one partition of the new topic with that partition's rows. ``old`` is the stored offset of the old topic."""

    def __init__(
        self, topic: Topic, old: CommittedOffset, progress: Progress, transactions: Transactions, timing: Timing
    ) -> None:
        assert old.metadata is not None
        self._topic = topic
        self._number = progress.partition
        self._old_offset = old.offset
        self._old_clock_ms = old.metadata.clock
        self._progress = progress
        self._transactions = transactions
        self._timing = timing

    def splits_an_open_row(self) -> bool:
        """Whether an open row may need messages of both topics. Neither that row nor a new result would then be complete."""
        first_new = self._topic.first_message(self._number, since_ms=self._old_clock_ms + 1)
        # If the new messages have greater offsets than the old topic, no row hides their results.
        if first_new is None or first_new.offset >= self._old_offset:
            return False
        after = self._timing.moment(first_new.ms)
        return self._transactions.has_row(self._number, starts_before=self._whole_from(), ends_after=after)

    def take_over(self) -> None:
        """Log a warning, and make the next transaction demote the rows that can still change and can be computed again."""
        # A mirror can lag, or lose its latest messages in a failover. Its results would then be smaller than the rows.
        newest = self._topic.first_message(self._number, since_ms=self._old_clock_ms)
        if newest is not None and newest.ms == self._old_clock_ms:
            final_until = self._timing.moment(self._old_clock_ms - self._timing.wait_ms)
            self._progress.demote_own(starts_from=self._whole_from(), ends_after=final_until)
        logger("flocktime.stream").warning(
            "%s[%d] was recreated or copied. Windows that still accepted records at %s can stay incomplete. "
            "If the copy has new timestamps, events can also be counted twice. To compute all rows again, use a new table",
            self._topic.name,
            self._number,
            self._progress.end_of_results(),
        )

    def _whole_from(self) -> object:
        """Return the earliest window start for which the new topic has all messages.

        This assumes that no missing message has a record that is dated more than ``max_lead`` after the oldest message.
        """
        oldest = self._topic.first_message(self._number, since_ms=0)
        # Retention may have emptied the partition since the caller's request.
        oldest_ms = self._old_clock_ms + 1 if oldest is None else oldest.ms
        return self._timing.moment(oldest_ms + self._timing.lead_ms)
