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

#: The usual time between two checks. A member that reads all partitions sends no request.
INTERVAL_S: Final = 4.0


class AssignmentCheck:
    """Asks the group's coordinator for all assignments, without waiting for the answer."""

    def __init__(self, topic: Topic, group: str) -> None:
        self._topic = topic
        self._group = group
        self._answer: Future[Any] | None = None
        #: It doubles after each finding, so that a group which no rebalance can repair is not disturbed for ever.
        self._interval_s = INTERVAL_S
        self._next_check = monotonic() + INTERVAL_S
        #: The partitions that this member has ever seen assigned.
        self._seen_assigned: set[int] = set()
        #: The partitions that seemed to have no member in the previous answer.
        self._suspects: set[int] = set()

    def unread_partitions(self, own: Collection[int]) -> set[int]:
        """Return the partitions that had no member in two answers in a row. ``own`` contains this member's partitions."""
        self._seen_assigned.update(own)
        if self._answer is None or not self._answer.done():
            if monotonic() >= self._next_check:
                self._ask(own)
            return set()
        unassigned = self._unassigned(assigned_partitions(self._answer, self._topic.name), own)
        self._answer = None
        confirmed = unassigned & self._suspects
        self._suspects = unassigned - confirmed
        if confirmed:
            self._interval_s *= 2
        return confirmed

    def _ask(self, own: Collection[int]) -> None:
        self._next_check = monotonic() + self._interval_s
        if self._suspected(set(own), own):
            self._answer = self._topic.ask_about_group(self._group)
        else:
            self._suspects = set()

    def _unassigned(self, assigned: set[int] | None, own: Collection[int]) -> set[int]:
        # An answer that lacks this member's own partitions is outdated, or is from a service that hides assignments.
        if assigned is None or not assigned.issuperset(own):
            return set()
        self._seen_assigned |= assigned
        if assigned.issuperset(self._topic.numbers):
            self._interval_s = INTERVAL_S
        return self._suspected(assigned, own)

    def _suspected(self, assigned: set[int], own: Collection[int]) -> set[int]:
        """The partitions outside ``assigned`` for which this member would force a rebalance.

        A cooperative rebalance leaves a moving partition unassigned until its former owner polls, which can take minutes. A
        member with partitions must not give them up for that, so it watches only partitions that it has never seen assigned.
        """
        ignored = assigned | self._seen_assigned if own else assigned
        return set(self._topic.numbers) - ignored
