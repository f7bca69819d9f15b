"""``Changes``: notices that a deployment has changed the tumbling or sliding windows, or ``max_timestamps``, since a commit."""

from __future__ import annotations

from bisect import bisect_left

from flocktime._common.log import logger
from flocktime.stream.kafka._commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._handover import Unfinished
from flocktime.stream.kafka._limits import Limits
from flocktime.stream.kafka._timing import Timing
from flocktime.stream.kafka._topic import Topic


class Changes:
    """Compares the metadata of committed offsets with the current query. ``number`` identifies a partition."""

    def __init__(self, topic: Topic, timing: Timing, limits: Limits) -> None:
        self._topic = topic
        self._timing = timing
        self._limits = limits
        self._has_warned = False

    def unfinished_windows(self, number: int, committed: CommittedOffset) -> Unfinished | None:
        """If the query's windows or delays have changed since the commit, return where the unfinished windows begin.

        A window is *unfinished* if the earlier query still accepted records for it at the commit.
        """
        metadata = committed.metadata
        if metadata is None or metadata.timing == self._timing.checksum:
            return None
        if metadata.timing:
            unfinished = Unfinished(metadata.kept_from_ms, metadata.open_from_ms)
        elif self._needed_other_messages(number, metadata):
            unfinished = self._estimated(number, metadata)
        else:
            self._warn_of_unknown_query()
            return None
        logger("flocktime.stream").warning(
            "%s[%d]: the query's window or delays have changed since offset %d was committed, so the unfinished windows are "
            "computed again. If the window has changed, its results may overlap the earlier results: store them separately",
            self._topic.name,
            number,
            committed.offset,
        )
        return unfinished

    def rewound(self, number: int, committed: CommittedOffset) -> CommittedOffset:
        """If ``max_timestamps`` has changed since the commit, return the offset of the first message with a wrong timestamp.

        Return ``committed`` itself if ``max_timestamps`` is unchanged, or if no such message precedes the committed offset.
        """
        limits = self._limits.of(number)
        if committed.metadata is None or committed.metadata.limits == limits.checksum():
            return committed
        wrong = []
        for limit in limits:
            first = self._offset_at(number, limit.ms + 1)
            if 0 <= first <= limit.offset and first < committed.offset:
                wrong.append((first, limit.ms))
        if not wrong:
            return committed
        offset, limit_ms = min(wrong)
        logger("flocktime.stream").info(
            "%s[%d]: max_timestamps has changed, so results are emitted again from offset %d",
            self._topic.name,
            number,
            offset,
        )
        clock = self._clock_before(number, offset, limit_ms)
        metadata = None if clock < 0 else OffsetMetadata(self._topic.id, record_clock=clock, clock=clock)
        return committed._replace(offset=offset, metadata=metadata)

    def _clock_before(self, number: int, offset: int, limit_ms: int) -> int:
        """Return the greatest timestamp before ``offset``, or -1 if no message precedes that offset.

        Kafka can only look up an offset by its timestamp, so this method does a binary search over the timestamps.
        """

        def exceeds_all(ms: int) -> bool:
            return not 0 <= self._offset_at(number, ms) < offset

        return bisect_left(range(limit_ms + 1), True, key=exceeds_all) - 1

    def _offset_at(self, number: int, ms: int) -> int:
        """Return the offset of the first message whose timestamp is at least ``ms``, or -1 if there is none."""
        return self._topic.offsets_at({number: ms})[number]

    # The remaining methods handle offsets that flocktime 0.2.0 or earlier has committed. Their metadata has no checksum of the
    # query.

    def _needed_other_messages(self, number: int, metadata: OffsetMetadata) -> bool:
        """Whether the current query would have committed another ``first_needed``, which shows that the query has changed."""
        first = metadata.first_needed
        if first is None:
            return False
        before_ms = metadata.before_ms
        needed_from_ms = self._timing.needed_from(metadata.clock)
        if before_ms < needed_from_ms:
            # The current query needs no message before ``first_needed``. If its replay would begin at a later offset, the query
            # has changed. But if that offset is the oldest retained offset, a deletion may explain the later start instead.
            start = self._offset_at(number, needed_from_ms)
            low, _ = self._topic.ranges([number])[number]
            return first < start and low < start
        # The current query seems to need messages before ``first_needed``. That proves a change only if ``before_ms`` is exact,
        # which means that it equals the greatest timestamp before ``first_needed``. The last line tests that. After an offset
        # reset or a deletion, ``before_ms`` is only an estimate: the first message's timestamp plus ``wait_ms - 1``. An
        # estimate can be too high, and would make an unchanged query look changed. If ``wait_ms`` is 0, the test cannot tell an
        # estimate from an exact value, so report no change.
        if self._timing.wait_ms <= 0:
            return False
        return self._offset_at(number, before_ms) < first == self._offset_at(number, before_ms + 1)

    def _estimated(self, number: int, metadata: OffsetMetadata) -> Unfinished:
        """Estimate where the unfinished windows begin, for a commit that does not record their start.

        Whatever ``max_lead`` the earlier query had, its unfinished windows begin after ``before_ms``. So ``kept_from_ms`` is
        estimated as ``before_ms + 1``, which misses no unfinished window. The estimate of ``open_from_ms`` assumes that
        ``max_lead`` is unchanged. If that assumption is wrong, only the indexes of the panes are affected.
        """
        kept_from_ms = metadata.before_ms + 1
        mark_ms = self._timing.first_of_next_window(metadata.before_ms)
        is_aligned = self._offset_at(number, mark_ms) == metadata.first_needed
        first_message_ms = mark_ms if is_aligned else kept_from_ms
        return Unfinished(kept_from_ms, open_from_ms=first_message_ms + self._timing.lead_ms)

    def _warn_of_unknown_query(self) -> None:
        """Warn once that the old commit cannot show whether the query has changed.

        In flocktime 0.2.0 and earlier, two different queries committed the same metadata if their delays had the same sum.
        """
        if not self._has_warned:
            self._has_warned = True
            logger("flocktime.stream").warning(
                "%s: the offsets are from flocktime 0.2.0 or earlier, which did not record the query. If you have only upgraded, "
                "you need not do anything. If you also changed the window or the delays, the windows that were open may be "
                "missing: run the query with a new group.id to compute them",
                self._topic.name,
            )
