"""``CommitGuard``: keeps a wrong query from committing, so that the corrected query reads the same messages again."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from flocktime._common.log import logger
from flocktime.stream._engine.asides import described_aside, remedy_for
from flocktime.stream._warnings import Warnings
from flocktime.stream.kafka._feed import MessageFeed
from flocktime.stream.kafka._timing import NO_TIME
from flocktime.stream.outcomes import Aside

#: The query is reported as wrong once this many records were unusable, or were omitted while commits are paused.
SUSPICIOUS: Final = 100
_CONSUMED: Final = "only a new group.id reads these messages again"


class CommitGuard:
    """Watches the partitions of a member until a record has reached a window, which proves that the query fits the topic.

    ``feeds`` returns the feeds of the member's current partitions.
    """

    def __init__(self, topic: str, feeds: Callable[[], Collection[MessageFeed]]) -> None:
        self._topic = topic
        self._feeds = feeds
        self._warnings = Warnings(topic)
        self._is_proven = False
        #: Whether a filter or the function ``records`` has omitted a message.
        self._has_omitted = False
        #: Whether a record has passed the filters, and then became an aside. This includes the replay after a restart.
        self._has_unusable_match = False
        self._has_reported = False
        self._example: Aside | None = None
        self._asides = 0

    @property
    def may_commit(self) -> bool:
        """Whether offsets may be committed.

        A member's partitions may never match the filter, so omitted messages are usually enough. But if there were matches, and
        all of them were unusable, a column is probably misspelt.
        """
        return self._is_proven or (self._has_omitted and not self._has_unusable_match)

    def note_progress(self, feed: MessageFeed) -> None:
        """Take into account what a partition has read, before any of its commit points is committed."""
        if self._is_proven:
            return
        self._is_proven = feed.has_counted()
        if feed.skipped or feed.omitted:
            self._has_omitted = True
        if feed.unusable_match is not None and not self._has_unusable_match:
            self._has_unusable_match = True
            self._example = feed.unusable_match
            self._has_reported = False  # An earlier report may have said that commits continue.

    def note_aside(self, aside: Aside) -> None:
        if self._is_proven:
            return
        self._asides += 1
        if self._example is None:
            self._example = aside
        if self._asides == SUSPICIOUS:
            self.report_wrong_definition()

    def check_filter(self, *, is_idle: bool) -> None:
        """Log a message if the filter has kept no usable record in any partition of this member."""
        if self._is_proven:
            return
        if self._has_unusable_match:
            # A busy partition is never idle, and its next match may take days.
            skipped = sum(each.skipped for each in self._feeds())
            if self._omitted() + skipped >= SUSPICIOUS:
                self.report_wrong_definition()
        elif not self._asides:
            self._warnings.all_omitted(self._omitted(), is_idle=is_idle, effect=_CONSUMED)

    def report_wrong_definition(self) -> None:
        """Log once that no record was usable. With an exception, a few bad messages would end a correct job at each start."""
        first = self._example
        if self._is_proven or self._has_reported or all(each.clock == NO_TIME for each in self._feeds()):
            return
        if first is None and self._omitted():  # The filter has its own warning.
            return
        self._has_reported = True
        if first is None:
            logger("flocktime.stream").warning(
                "the records function has skipped all messages of %s so far, so %s", self._topic, _CONSUMED
            )
        else:
            remedy = "check the unit of the times" if first.error is None else remedy_for(first.record, first.error)
            effect = f"and {_CONSUMED}" if self.may_commit else "so no position is committed"
            logger("flocktime.stream").error(
                f"no record of %s could be used so far, {effect}. The first is %s (%s): %s",
                self._topic,
                first.reason,
                described_aside(first),
                remedy,
            )

    def _omitted(self) -> int:
        return sum(each.omitted for each in self._feeds())
