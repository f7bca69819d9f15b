"""Warnings about producers whose clocks differ, or that split a key between partitions. Timestamps are milliseconds."""

from __future__ import annotations

import math
import time
from typing import Any, Final, cast

from flocktime._process.log import logger
from flocktime.stream._columns import short_key
from flocktime.stream._definition import WindowedDefinition
from flocktime.stream._warnings import PARTIAL_RESULTS
from flocktime.stream.outcomes import Pane
from flocktime.stream.windows import Session

#: The number of keys above which ``SplitKeys`` clears its memory. A sample of the keys is enough, because producers with
#: different partitioners disagree about most keys.
MAX_KEYS: Final = 20_000


class SkewWarning:
    """Warns about the late records of one partition. ``allowed_ms`` is the sum of ``max_delay`` and ``lateness``."""

    def __init__(self, windowed: WindowedDefinition, allowed_ms: int) -> None:
        self._has_sessions = isinstance(windowed.window, Session)
        self._lateness_s = cast("float", windowed.lateness)
        self._allowed_ms = allowed_ms
        #: The greatest clock skew that causes no warning. Each warning recommends a setting that tolerates twice the observed
        #: skew, and increases this threshold to match.
        self._covered_ms = allowed_ms

    def check(self, late: Any, ahead: Any, partition: int, end: int) -> None:
        """Log a warning if the timestamps of two messages suggest that their producers' clocks differ.

        ``late`` is the message of a late record, and ``ahead`` is the message that has set the log clock. ``end`` is the
        partition's end offset.
        """
        skew_ms = ahead.timestamp()[1] - late.timestamp()[1]
        if skew_ms <= self._covered_ms:
            return
        # Later records may be further behind, so the advice tolerates twice the skew. A drifting clock then causes few warnings.
        self._covered_ms = 2 * skew_ms
        wait_s = math.ceil(self._lateness_s + self._covered_ms / 1000)
        setting = f"window(..., lateness={wait_s}), or the greatest lateness"
        if self._has_sessions and not self._lateness_s:
            # Recommend ``max_delay`` instead. Adding ``lateness`` would let sessions merge after they were emitted, which the
            # caller's sink may not expect.
            setting = f"Stream(..., max_delay={wait_s}), or the greatest delay"
        limit = f"results(..., max_timestamps=[{self._suggested_limit(late, ahead, partition, end)}])"
        if self._has_sessions:
            limit = f"a new group.id and {limit}"
        logger("flocktime.stream").warning(
            "the record at offset %d is late, and an earlier message (partition %d, offset %d) has a timestamp that is %g s "
            "later: the clocks of the producers differ. To count the late records, restart with a new group.id and "
            "%s of these warnings. That reads the topic again, and keeps windows in memory for so many seconds. "
            "If only that message is wrong, and far in the future, restart with %s instead. "
            "To prevent this, set message.timestamp.type=LogAppendTime on the topic to use the broker's time",
            late.offset(),
            partition,
            ahead.offset(),
            skew_ms / 1000,
            setting,
            limit,
        )

    def _suggested_limit(self, late: Any, ahead: Any, partition: int, end: int) -> tuple[int, int, int]:
        """An entry of ``max_timestamps`` that excludes the message ``ahead``."""
        now_ms = int(time.time() * 1000)
        if ahead.timestamp()[1] > now_ms + self._allowed_ms:
            # The timestamp is still in the future. No existing message can have been written later than now. So suggest the
            # current time as the limit, for all offsets up to the end of the log. That entry also covers the faulty producer's
            # other messages that are still in the future.
            return partition, max(end - 1, late.offset()), now_ms
        return partition, ahead.offset(), max(0, late.timestamp()[1])


class SplitKeys:
    """Warns once if two partitions emit overlapping windows for the same key, so that each result is only partial.

    It can compare only the partitions that are assigned to this member.
    """

    def __init__(self, topic: str, *, has_sessions: bool = True) -> None:
        self._topic = topic
        self._has_sessions = has_sessions
        self._has_warned = False
        #: The partition, start and end of each key's latest window.
        self._latest: dict[object, tuple[int, Any, Any]] = {}

    def check(self, partition: int, panes: list[Pane]) -> None:
        """Compare the next panes of a partition with the latest window of each key."""
        if self._has_warned:
            return
        latest = self._latest
        if len(latest) > MAX_KEYS:
            latest.clear()
        for pane in panes:
            key = pane.key
            # Do not warn about sessions in a query without ``by``. Each partition is then expected to have its own sessions.
            if key is None and self._has_sessions:
                continue
            if key in latest:
                other, other_start, other_end = latest[key]
                if other != partition and other_start < pane.end and pane.start < other_end:
                    self._warn(key, other, partition)
                    return
                # If this pane ends before the remembered window does, keep the remembered window. This partition may be
                # lagging, and its later panes may overlap that window.
                if pane.end < other_end:
                    continue
            latest[key] = partition, pane.start, pane.end

    def _warn(self, key: object, first: int, second: int) -> None:
        self._has_warned = True
        self._latest.clear()
        if not self._has_sessions:
            logger("flocktime.stream").warning(
                "%s: partitions %d and %d each have a partial result for the key %s. %s",
                self._topic,
                first,
                second,
                short_key(key),
                PARTIAL_RESULTS,
            )
            return
        logger("flocktime.stream").warning(
            "%s: the session of %s is split between partitions %d and %d, so each result lacks records. Unless partitions "
            "were just added, use a column in by= as the message key, and the same partitioner in all producers. "
            "In confluent-kafka, set 'partitioner': 'murmur2_random' to match Java and kafka-python",
            self._topic,
            short_key(key),
            first,
            second,
        )
