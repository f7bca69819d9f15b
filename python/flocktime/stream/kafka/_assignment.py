"""``AssignmentCheck``: notices partitions that no member of the consumer group reads.

Kafka reports no error for such partitions, and assigns them only at the next rebalance, which may never come.
There are two causes. A broker may not know the topic at the moment when the group's leader assigns it. Or partitions are added
while a static member restarts, which then gets its former assignment back.
"""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import Future
from typing import Any, Final

from flocktime._common.steady import monotonic
from flocktime.stream.kafka._topic import Topic, assigned_partitions

#: The time between two checks. A member that reads all partitions sends no request.
INTERVAL_S: Final = 4.0


class AssignmentCheck:
    """Asks the group's coordinator for all assignments, without waiting for the answer."""

    def __init__(self, topic: Topic, group: str) -> None:
        self._topic = topic
        self._group = group
        self._answer: Future[Any] | None = None
        self._next_check = monotonic() + INTERVAL_S
        #: The partitions that had no member in the previous answer.
        self._suspects: set[int] = set()

    def unread_partitions(self, own: Collection[int]) -> set[int]:
        """Return the partitions that had no member in two answers in a row. ``own`` contains this member's partitions.

        One answer is not enough, because a cooperative rebalance pauses between revoking a partition and assigning it again.
        """
        if self._answer is None:
            if monotonic() >= self._next_check:
                self._ask(own)
            return set()
        if not self._answer.done():
            return set()
        assigned = assigned_partitions(self._answer, self._topic.name)
        self._answer = None
        unassigned = set()
        # An answer that lacks this member's own partitions is outdated, or is from a service that hides assignments.
        if assigned is not None and assigned.issuperset(own):
            unassigned = set(self._topic.numbers) - assigned
        confirmed = unassigned & self._suspects
        self._suspects = unassigned - confirmed
        return confirmed

    def _ask(self, own: Collection[int]) -> None:
        self._next_check = monotonic() + INTERVAL_S
        if set(self._topic.numbers).issubset(own):
            self._suspects = set()
        else:
            self._answer = self._topic.ask_about_group(self._group)
