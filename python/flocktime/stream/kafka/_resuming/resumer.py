"""``Resumer``: chooses the ``Start`` of each partition that a member is assigned.

Kafka stores only an offset and its metadata, and no windows. So a member goes back to the first message that an open window
needs, and replays the log from there to the committed offset. The replay rebuilds the windows, and normally emits nothing.

For tumbling and sliding windows, that first message is looked up by timestamp, because the committed log clock shows which
windows were open. A session can be arbitrarily long, so for sessions the replay begins at the offset ``first_needed`` in the
metadata instead.
"""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from dataclasses import replace
from typing import NamedTuple

from flocktime._process.log import logger
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.group import Group, losses_at
from flocktime.stream.kafka._resuming.changes import Changes
from flocktime.stream.kafka._resuming.handover import Unfinished
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.timing import Timing


class Replay(NamedTuple):
    """The range of messages that a partition should replay. Kafka may already have deleted some of them.

    Attributes:
        first: The first offset that an open window needs.
        committed: The offset at which the replay ends.
        unfinished: As in ``Start``.
    """

    first: int
    committed: CommittedOffset
    unfinished: Unfinished | None = None


class Resumer(ABC):
    """Chooses where each newly assigned partition begins.

    This base class handles the cases that need no replay, such as a new group. The two subclasses below plan the replay for
    their kind of window.
    """

    #: Text that a subclass appends to the warning in ``_moved``, which advises how far to move an offset back.
    _FURTHER_REACH = ""

    def __init__(self, group: Group, timing: Timing, limits: Limits) -> None:
        self.group = group
        self._topic = group.topic
        self._timing = timing
        self._limits = limits

    def starts(self, numbers: list[int], offsets: dict[int, CommittedOffset]) -> dict[int, Start]:
        """Return the ``Start`` of each partition in ``numbers``.

        ``offsets`` contains the committed offsets, from the consumer group or from the database. It has no entry for a
        partition that was never committed.

        Raises:
            RecordsDeleted: One of the group's offsets is not in its log any more.
        """
        self.group.check_times(offsets, self._timing.can_convert)
        self._topic.describe()
        replays = self._replays(offsets)
        # Request each partition's first and last offset only now, because retention may have deleted messages while
        # ``_replays`` was running.
        ranges = self._topic.ranges(numbers)
        if losses_at({number: each.offset for number, each in offsets.items()}, ranges):
            self.group.check_losses({})
        found = {}
        for number, (low, high) in ranges.items():
            start = self._start(number, replays.get(number), low, high)
            found[number] = replace(start, end=high, is_skipping=start.offset > low)
        return found

    @abstractmethod
    def _replays(self, offsets: dict[int, CommittedOffset]) -> dict[int, Replay]:
        """Return the replay for each committed offset. The replay is empty if the offset has no flocktime metadata."""

    @abstractmethod
    def _resumed(self, number: int, replay: Replay, metadata: OffsetMetadata, low: int) -> Start:
        """Return the ``Start`` for an ordinary restart, which begins with a replay.

        ``low`` is the oldest offset that Kafka has retained. It can be later than the first offset that the replay needs.
        """

    def _start(self, number: int, replay: Replay | None, low: int, high: int) -> Start:
        """Return the ``Start`` of one partition, whose log has the offsets from ``low`` to ``high``.

        There are four cases: retention has emptied the partition, the group is new, an operator has moved the offset, or this
        is an ordinary restart.
        """
        has_metadata = replay is not None and replay.committed.metadata is not None
        if not has_metadata and 0 < low == high:
            self._warn_of_empty_partition(number)
            return self._emptied(number, low)
        if replay is None:
            return Start(low, is_whole=low == 0)
        committed = replay.committed
        if committed.metadata is None:
            return self._moved(number, committed.offset, low)
        if committed.is_blank and committed.offset == low:
            return self._emptied(number, low)
        return self._resumed(number, replay, committed.metadata, low)

    def _emptied(self, number: int, low: int) -> Start:
        """Return the ``Start`` of a partition that retention has emptied.

        The deleted messages are assumed to be so old that all their windows have closed.

        Once the next message arrives, the log no longer shows that the partition was empty. So the offset is committed at
        once, to record that fact. Otherwise a member that starts later would omit the first windows, because they might need
        the deleted messages.
        """
        limits = self._limits.of(number).checksum()
        blank = OffsetMetadata(self._topic.id, clock=0, first_needed=low, limits=limits, timing=self._timing.checksum)
        return Start(low, is_whole=True, committed=CommittedOffset(low, None, blank), commits_again=True)

    def _moved(self, number: int, offset: int, low: int) -> Start:
        """Return the ``Start`` for an offset that an operator has set.

        The partition starts without a replay, because a replay could read the messages that the operator wants to skip.
        """
        if offset > low:
            logger("flocktime.stream").warning(
                "%s[%d]: the group's offset was moved, so reading begins at %d. The windows that may need earlier messages are "
                "omitted, and go to aside. To compute a period again, move the offset at least %g s before that period%s",
                self._topic.name,
                number,
                offset,
                self._timing.horizon_ms / 1000,
                self._FURTHER_REACH,
            )
        return Start(offset, is_whole=offset == 0)

    def _warn_of_empty_partition(self, number: int) -> None:
        logger("flocktime.stream").warning(
            "%s[%d] is empty, because Kafka has deleted its messages. If any of them is from the last %g s, the first "
            "results of this partition can be incomplete",
            self._topic.name,
            number,
            self._timing.horizon_ms / 1000,
        )


class AlignedResumer(Resumer):
    """Resumes tumbling or sliding windows, also after the query has changed."""

    def __init__(self, group: Group, timing: Timing, limits: Limits) -> None:
        super().__init__(group, timing, limits)
        self._changes = Changes(group.topic, timing, limits)

    def _replays(self, offsets: dict[int, CommittedOffset]) -> dict[int, Replay]:
        replays = {}
        needed_from_ms = {}
        for number, stored in offsets.items():
            unfinished = self._changes.unfinished_windows(number, stored)
            committed = self._changes.rewound(number, stored)
            replays[number] = Replay(committed.offset, committed, unfinished)
            if committed.metadata is not None:
                needed_from_ms[number] = self._needed_from(committed.metadata, unfinished)
        for number, first in self._topic.offsets_at(needed_from_ms).items():
            # A negative offset means that no message is recent enough to be needed, so the replay stays empty.
            if first >= 0:
                replays[number] = replays[number]._replace(first=first)
        return replays

    def _resumed(self, number: int, replay: Replay, metadata: OffsetMetadata, low: int) -> Start:
        committed = replay.committed
        offset = min(max(replay.first, low), committed.offset)
        has_lost = metadata.has_lost_messages(low, offset)
        if has_lost:
            now_ms = time.time() * 1000
            horizon_ms = self._timing.horizon_ms
            # Retention often empties a quiet partition whose messages were all read, and whose windows ended long ago. Those
            # windows are still open, because no newer message has closed them. But their results were emitted as early panes
            # while the partition was idle, so the deletion is harmless. Warn in all other cases.
            if low < committed.offset or now_ms < metadata.clock + horizon_ms:
                logger("flocktime.stream").warning(
                    "%s[%d]: Kafka may have deleted messages of open windows, which then go to aside",
                    self._topic.name,
                    number,
                )
            if metadata.clock > now_ms + horizon_ms:
                # The committed log clock is far in the future, and messages were deleted. Assume that an operator has deleted
                # the message with the wrong timestamp as a repair, and start without the committed log clock. Otherwise that
                # clock would become the bound ``before_ms``, and all windows up to that future time would be omitted.
                return Start(committed.offset, is_whole=False)
        needed_from_ms = self._needed_from(metadata, replay.unfinished)
        before_ms = metadata.greatest_unread(low, offset, needed_from_ms)
        first_needed = metadata.first_needed
        if first_needed is not None and replay.unfinished is not None:
            # The query has changed, so also replay all messages that the earlier query needed. If that query had a greater
            # ``max_lead``, it may have accepted records that the new query rejects, and those records must be reported as
            # asides.
            offset = min(offset, max(low, first_needed))
        elif (
            first_needed is not None
            and offset < first_needed
            and (metadata.limits or metadata.before_ms < needed_from_ms)
        ):
            # The lookup by timestamp can find an offset long before the first needed message: a transaction marker, which the
            # broker dates itself, an aborted message, or a message that ``max_timestamps`` excludes. So begin at the committed
            # ``first_needed``. Otherwise the replay would needlessly read all messages in between. If ``before_ms`` is not
            # below ``needed_from_ms``, open windows may need those messages, for example after an operator has moved the offset.
            offset = first_needed
            before_ms = max(before_ms, metadata.before_ms)
        return Start(
            offset,
            is_whole=not has_lost,
            before_ms=before_ms,
            committed=committed,
            unfinished=replay.unfinished,
            # If the stored checksum of the query is outdated, commit again, so that the next member does not detect the same
            # change.
            commits_again=metadata.timing != self._timing.checksum,
        )

    def _needed_from(self, metadata: OffsetMetadata, unfinished: Unfinished | None) -> int:
        return self._timing.needed_from(metadata.clock, None if unfinished is None else unfinished.kept_from_ms)


class SessionResumer(Resumer):
    """Resumes sessions.

    A changed query raises ``ValueError``, because ``first_needed`` is valid only for the query that stored it.
    """

    _FURTHER_REACH = ", plus your longest session"

    def _replays(self, offsets: dict[int, CommittedOffset]) -> dict[int, Replay]:
        replays = {}
        for number, committed in offsets.items():
            first = committed.offset if committed.metadata is None else committed.metadata.first_needed
            replays[number] = Replay(first or 0, committed)
        return replays

    def _resumed(self, number: int, replay: Replay, metadata: OffsetMetadata, low: int) -> Start:
        name = f"{self._topic.name}[{number}]"
        if metadata.timing != self._timing.checksum or metadata.limits != self._limits.of(number).checksum():
            raise ValueError(
                f"{name}: the group {self.group.name!r} has committed offsets for another window, max_delay, max_lead, "
                "lateness, late or max_timestamps, and sessions cannot continue from those offsets: "
                "use a new group.id and a new table of results"
            )
        if replay.first < low:
            # Kafka has deleted messages that the replay needs. Leave ``before_ms`` unset, so that the run estimates the
            # timestamps of those messages from the first retained message. The committed log clock would be a safe bound, but it
            # is so high that every open session would be omitted.
            logger("flocktime.stream").warning("%s: Kafka may have deleted messages of open sessions", name)
            return Start(low, is_whole=False, committed=replay.committed)
        return Start(
            replay.first,
            is_whole=True,
            before_ms=metadata.lost_ms or None,
            committed=replay.committed,
            first_mark_ms=metadata.before_ms,
        )
