"""``OtherTopic``: lets ``Table.follow`` keep its table after the topic was recreated or copied.

A result replaces a row only if the result's revision is at least the row's revision, and revisions are derived from offsets. If
the new topic has lower offsets than the old topic, an old row therefore *hides* the new results of its window. That is harmless
for a final row. Any other row must be demoted, which is safe only if the new topic contains all messages of the row's window.
"""

from __future__ import annotations

import time

from flocktime._common.log import logger
from flocktime.stream._table.progress import Progress
from flocktime.stream.kafka._commits import CommittedOffset
from flocktime.stream.kafka._timing import Timing
from flocktime.stream.kafka._topic import Topic


class OtherTopic:
    """Compares one partition of the new topic with that partition's rows. ``old`` is the stored offset of the old topic."""

    def __init__(self, topic: Topic, number: int, old: CommittedOffset, progress: Progress, timing: Timing) -> None:
        assert old.metadata is not None
        self._topic = topic
        self._number = number
        self._old_offset = old.offset
        self._old_clock_ms = old.metadata.clock
        self._progress = progress
        self._timing = timing
        _, oldest_ms = self._first_message(since_ms=0)
        #: The new topic contains all messages of the windows that start at this moment or later.
        self._whole_from = timing.moment(oldest_ms + timing.lead_ms)

    def splits_an_open_row(self) -> bool:
        """Whether an open row needs messages of both topics. Neither that row nor a new result would then be complete."""
        new_offset, new_ms = self._first_message(since_ms=self._old_clock_ms + 1)
        if new_offset >= self._old_offset:
            return False  # The messages that are new to the table have greater offsets, so no row hides their results.
        closed_until = self._timing.moment(new_ms - self._timing.delay_ms)
        return self._progress.has_row(starts_before=self._whole_from, ends_after=closed_until)

    def take_over(self) -> None:
        """Make the next transaction demote the rows that can still change, and that the new topic can compute again."""
        final_until = self._timing.moment(self._old_clock_ms - self._timing.wait_ms)
        self._progress.demote_own(starts_from=self._whole_from, ends_after=final_until)
        logger("flocktime.stream").warning(
            "%s[%d] was made again, or is a copy. Windows that still accepted records at %s can be incomplete, unless the new "
            "topic already contains all their messages. To compute earlier windows again, use a new table",
            self._topic.name,
            self._number,
            self._progress.end_of_results(),
        )

    def _first_message(self, since_ms: int) -> tuple[int, int]:
        """Return the offset and the timestamp of the first message since this time.

        If there is none yet, describe the partition's next message instead, as if it arrived now.
        """
        if found := self._topic.first_message(self._number, since_ms):
            return found
        _, end = self._topic.ranges([self._number])[self._number]
        return end, max(since_ms, int(time.time() * 1000))
