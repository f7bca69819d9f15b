"""``CommitGuard``: keeps a wrong query from committing, so that the corrected query reads the same messages again.

If no message is omitted, a member commits nothing until a record has reached a window. With a filter, matches can be rare,
and one unusable match does not show whether the query is wrong. Three rules therefore postpone that decision:

1. From its first unusable match, a partition commits new offsets with its previous metadata. The progress continues, and a
   corrected query replays from the earlier log clock. A partition without previous metadata pauses its commits instead.
2. At its second bad match, the partition pauses its commits. Late matches do not count.
3. The member's first good match ends both rules.

Rule 1 alone would let a misspelt column make partial rows final. Rule 2 alone would lose rare matches after a rollback.
docs/limits/kafka.md#the-commit-guard states the limits.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from flocktime._process.log import logger
from flocktime.stream._engine.asides import described_aside, remedy_for
from flocktime.stream._warnings import Warnings
from flocktime.stream.kafka._outcomes import located
from flocktime.stream.kafka._running.run import PartitionRun
from flocktime.stream.outcomes import Aside

#: The guard reports that the query seems wrong after this many asides. If a record has passed the filters and then become an
#: aside, the guard also reports once the filters and the function ``records`` have dropped this many records.
SUSPICIOUS: Final = 100
_CONSUMED: Final = "only a new group.id reads these messages again"


class CommitGuard:
    """Holds back a member's commits while the query seems wrong. The first record that reaches a window ends the checks.

    ``runs`` returns the member's current partitions. A *match* is a record that has passed the query's filters. A match is
    *unusable* if it then became an aside (a rejected record), for example because it lacks a column.
    """

    def __init__(self, topic: str, runs: Callable[[], Collection[PartitionRun]]) -> None:
        self._topic = topic
        self._runs = runs
        self._warnings = Warnings(topic)
        self._is_proven = False
        #: Whether a filter or the function ``records`` has omitted a message.
        self._has_omitted = False
        self._has_unusable_match = False
        self._has_reported = False
        #: The aside that the error log shows as an example. It is the first unusable match, or else the first aside of any
        #: kind.
        self._example: Aside | None = None
        self._asides = 0

    def may_commit(self, run: PartitionRun) -> bool:
        """Whether this partition may commit the messages that it has read.

        Messages that the filters have dropped are usually committed, because a correct filter may match nothing in a partition.
        """
        if self.doubts(run) and (not run.can_keep_metadata or run.feed.engine.bad_matches > 1):
            return False
        return self._is_proven or self._has_omitted

    def doubts(self, run: PartitionRun) -> bool:
        """Whether this partition has a match, and all of this member's matches have been unusable, including replayed ones."""
        return not self._is_proven and run.feed.unusable_match is not None

    def note_progress(self, run: PartitionRun) -> bool:
        """Update the guard with what a partition has read. Return true if commits that were held back may now be allowed."""
        if self._is_proven:
            return False
        feed = run.feed
        self._is_proven = feed.has_counted()
        if feed.unusable_match is not None and not self._has_unusable_match:
            self._has_unusable_match = True
            self._example = located(feed.unusable_match, self._topic, run.number)
            # An earlier report may have said that only a new group reads the messages again. That is no longer true (see
            # ``doubts``), so allow a second report.
            self._has_reported = False
        if (feed.skipped or feed.omitted) and not self._has_omitted:
            self._has_omitted = True
            return True
        return self._is_proven

    def note_aside(self, aside: Aside) -> None:
        if self._is_proven:
            return
        self._asides += 1
        if self._example is None:
            self._example = aside
        if self._asides == SUSPICIOUS:
            self.report_wrong_definition()

    def check_filter(self, *, is_idle: bool) -> None:
        """Report a query that seems wrong, because none of this member's records has reached a window yet.

        If a match was unusable, log an error once ``SUSPICIOUS`` records have been dropped. If the filters have dropped every
        record, log a warning instead.
        """
        if self._is_proven:
            return
        if self._has_unusable_match:
            # Commits can pause. Report that as soon as enough records were dropped. Waiting for an idle partition or for
            # further matches would not work: a busy partition is never idle, and its next match may take days.
            skipped = sum(run.feed.skipped for run in self._runs())
            if self._omitted() + skipped >= SUSPICIOUS:
                self.report_wrong_definition()
        elif not self._asides and any(run.has_read_new for run in self._runs()):
            # Warn only after new messages were read. The replay after a restart can be too short to contain a match, even if
            # the filter is correct.
            self._warnings.all_omitted(self._omitted(), is_idle=is_idle, effect=_CONSUMED)

    def report_wrong_definition(self) -> None:
        """Log once that no record was usable.

        This method does not raise an exception, because a few bad messages would then stop a correct job at every start.
        """
        if self._is_proven or self._has_reported or all(run.clock is None for run in self._runs()):
            return
        example = self._example
        # If the filters have dropped all records, ``check_filter`` logs the warning.
        if example is None and self._omitted():
            return
        # A replay alone is no evidence against the function ``records``. It emits no asides, and can be very short.
        if example is None and not any(run.has_read_new for run in self._runs()):
            return
        self._has_reported = True
        if example is None:
            logger("flocktime.stream").warning(
                "the records function has skipped all messages of %s so far, so %s", self._topic, _CONSUMED
            )
            return
        remedy = "check the unit of the times" if example.error is None else remedy_for(example.record, example.error)
        logger("flocktime.stream").error(
            f"no record of %s could be used so far, {self._effect()}. The first is %s (%s): %s",
            self._topic,
            example.reason,
            described_aside(example),
            remedy,
        )

    def _effect(self) -> str:
        if not self._has_omitted:
            return "so no position is committed"
        if self._has_unusable_match:
            return "so a restart reads the records that have passed the filters again, and their partitions may stop committing"
        return f"and {_CONSUMED}"

    def _omitted(self) -> int:
        return sum(run.feed.omitted for run in self._runs())
