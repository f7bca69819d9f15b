"""``Changes``: notices that a deployment has changed the tumbling or sliding windows, or ``max_timestamps``, since a commit."""

from __future__ import annotations

from bisect import bisect_left

from flocktime._process.log import logger
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._resuming.handover import Unfinished
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.timing import Timing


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
        if not metadata.timing:
            self._warn_of_unknown_query()
            return None
        logger("flocktime.stream").warning(
            "%s[%d]: the query's window or delays have changed since offset %d was committed, so the unfinished windows are "
            "computed again. If the window has changed, its results may overlap the earlier results: store them separately",
            self._topic.name,
            number,
            committed.offset,
        )
        return Unfinished(metadata.kept_from_ms, metadata.open_from_ms)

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
        metadata = None if clock < 0 else OffsetMetadata(self._topic.id, clock)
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

    def _warn_of_unknown_query(self) -> None:
        """Warn once that a commit without a checksum of the query cannot show whether the query has changed."""
        if not self._has_warned:
            self._has_warned = True
            logger("flocktime.stream").warning(
                "%s: the offsets are from flocktime 0.2.0 or earlier, which did not record the query. If you have only upgraded, "
                "you need not do anything. If you also changed the window or the delays, the windows that were open may be "
                "missing: run the query with a new group.id to compute them",
                self._topic.name,
            )
