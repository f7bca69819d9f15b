"""``AssignmentCheck``: notices partitions that no member of the consumer group reads.

Kafka reports no error for an unassigned partition, and assigns it only at the next rebalance, which may never happen. A
partition can be left out in two ways. First, a broker may not know the topic yet when the group's leader computes the
assignment. Second, if partitions are added while a static member restarts, that member gets its former assignment back, without
the new partitions.
"""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import Future
from typing import Any, Final

from flocktime._process.monotonic import monotonic
from flocktime.stream.kafka._client.topic import Topic, assigned_partitions

#: The usual interval between two checks. A member that reads all partitions itself sends no request to the coordinator.
INTERVAL_S: Final = 4.0


class AssignmentCheck:
    """Asks the group's coordinator for all assignments, without waiting for the answer."""

    def __init__(self, topic: Topic, group: str) -> None:
        self._topic = topic
        self._group = group
        self._answer: Future[Any] | None = None
        #: The current interval between two checks. Whenever a check finds unread partitions, the reader forces a rebalance, and
        #: this interval doubles. With a fixed interval, a problem that rebalances cannot fix would disturb the group
        #: constantly.
        self._interval_s = INTERVAL_S
        self._next_check = monotonic() + INTERVAL_S
        #: The partitions that this member has ever seen assigned.
        self._seen_assigned: set[int] = set()
        #: The partitions that seemed to have no member in the previous answer.
        self._suspects: set[int] = set()

    def unread_partitions(self, own: Collection[int]) -> set[int]:
        """Return the partitions that were unassigned in two consecutive answers of the coordinator.

        ``own`` contains this member's partitions.
        """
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
        # If the answer lacks this member's own partitions, the answer is outdated, or the brokers hide assignments. Ignore that
        # answer, or partitions that do have a member could cause a forced rebalance.
        if assigned is None or not assigned.issuperset(own):
            return set()
        self._seen_assigned |= assigned
        if assigned.issuperset(self._topic.numbers):
            self._interval_s = INTERVAL_S
        return self._suspected(assigned, own)

    def _suspected(self, assigned: set[int], own: Collection[int]) -> set[int]:
        """Return the partitions that are missing from ``assigned``, and that justify a forced rebalance.

        A cooperative rebalance leaves a moving partition unassigned until its former owner polls, which can take minutes. That
        state is normal, and forcing a rebalance would make this member give up its own partitions. So a member that has
        partitions suspects only the partitions that it has never seen assigned.
        """
        ignored = assigned | self._seen_assigned if own else assigned
        return set(self._topic.numbers) - ignored
