"""``Fit``: whether a query fits its topic. A wrong query must not commit, so that a corrected query starts afresh."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from flocktime._common.log import logger
from flocktime.stream._engine.asides import described_aside, remedy_for
from flocktime.stream._warnings import Warnings
from flocktime.stream.kafka._partition import Partition
from flocktime.stream.outcomes import Aside

#: If so many records were unusable and none was usable, the definition is reported as wrong.
SUSPICIOUS: Final = 100
_CONSUMED: Final = "only a new group.id reads these messages again"


class Fit:
    """Watches the partitions of a member until a record has reached a window.

    Attributes:
        may_commit: Whether a message was counted, or was omitted on purpose. A member's partitions may never match a filter.
    """

    def __init__(self, topic: str, partitions: Callable[[], Collection[Partition]]) -> None:
        self._topic, self._partitions, self._warnings = topic, partitions, Warnings(topic)
        self.may_commit = self._is_proven = self._has_reported = False
        self._first_unusable: Aside | None = None
        self._unusable = 0

    def note_progress(self, partition: Partition) -> None:
        if not self._is_proven:
            self._is_proven = partition._has_counted()
            self.may_commit |= self._is_proven or partition._has_dropped or partition._engine.omitted > 0

    def note_aside(self, aside: Aside) -> None:
        if self._is_proven:
            return
        self._unusable += 1
        if self._unusable == 1:
            self._first_unusable = aside
        if self._unusable == SUSPICIOUS:
            self.report_wrong_definition()

    def check_filter(self, *, is_idle: bool) -> None:
        """Warn if the filter has kept no record in any partition of this member."""
        if not self._is_proven and not self._unusable:
            self._warnings.all_omitted(self._omitted(), is_idle=is_idle, effect=_CONSUMED)

    def report_wrong_definition(self) -> None:
        """Log an error once if no record was usable. To raise it would let a few bad messages end a right job at each start."""
        first = self._first_unusable
        if self._is_proven or self._has_reported or all(each.clock is None for each in self._partitions()):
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
                *(self._topic, first.reason, described_aside(first), remedy),
            )

    def _omitted(self) -> int:
        return sum(each._engine.omitted for each in self._partitions())
