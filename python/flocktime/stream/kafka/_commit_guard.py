"""``CommitGuard``: keeps a wrong query from committing, so that the corrected query reads the same messages again."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from flocktime._common.log import logger
from flocktime.stream._engine.asides import described_aside, remedy_for
from flocktime.stream._warnings import Warnings
from flocktime.stream.kafka._outcomes import located
from flocktime.stream.kafka._run import PartitionRun
from flocktime.stream.outcomes import Aside

#: The query is reported as wrong once this many records were unusable, or were omitted while commits are paused.
SUSPICIOUS: Final = 100
_CONSUMED: Final = "only a new group.id reads these messages again"


class CommitGuard:
    """Watches the partitions of a member until a record has reached a window, which proves that the query fits the topic.

    ``runs`` returns the member's current partitions. A *match* is a record that has passed the filters.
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
        #: The aside that the report shows, which is the first unusable match if there is one.
        self._example: Aside | None = None
        self._asides = 0

    def may_commit(self, run: PartitionRun) -> bool:
        """Whether this partition may commit the messages that it has read.

        A partition may never contain a match, so omitted messages are usually committed. But if it has matches, and no match of
        this member was usable, a column is probably misspelt. That includes the matches in the replay after a restart.
        """
        return self._is_proven or (self._has_omitted and run.feed.unusable_match is None)

    def note_progress(self, run: PartitionRun) -> bool:
        """Take into account what a partition has read. Returns true if that may allow commits which were held back."""
        if self._is_proven:
            return False
        feed = run.feed
        self._is_proven = feed.has_counted()
        if feed.unusable_match is not None and not self._has_unusable_match:
            self._has_unusable_match = True
            self._example = located(feed.unusable_match, self._topic, run.number)
            self._has_reported = False  # An earlier report may have said that commits continue.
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
        """Log a message if the filter has kept no usable record in any partition of this member."""
        if self._is_proven:
            return
        if self._has_unusable_match:
            # A busy partition is never idle, and its next match may take days. So do not wait for silence to report the pause.
            skipped = sum(run.feed.skipped for run in self._runs())
            if self._omitted() + skipped >= SUSPICIOUS:
                self.report_wrong_definition()
        elif not self._asides and any(run.has_read_new for run in self._runs()):
            # A replay alone is no evidence, because it can be too short to contain a match.
            self._warnings.all_omitted(self._omitted(), is_idle=is_idle, effect=_CONSUMED)

    def report_wrong_definition(self) -> None:
        """Log once that no record was usable. Raising would let a few bad messages stop a correct job at every start."""
        if self._is_proven or self._has_reported or all(run.clock is None for run in self._runs()):
            return
        example = self._example
        if example is None and self._omitted():  # ``check_filter`` logs that case.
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
            return "so no position is committed in the partitions where records have passed the filters"
        return f"and {_CONSUMED}"

    def _omitted(self) -> int:
        return sum(run.feed.omitted for run in self._runs())
