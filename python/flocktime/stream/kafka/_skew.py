"""``SkewWarning``: explains that a record is late because the clocks of the producers differ. Times are milliseconds."""

from __future__ import annotations

import math
import time
from typing import Any, cast

from flocktime._common.log import logger
from flocktime.stream._definition import WindowedDefinition
from flocktime.stream.windows import Session


class SkewWarning:
    """Warns about the late records of one partition. ``allowed_ms`` is the sum of ``max_delay`` and ``lateness``."""

    def __init__(self, windowed: WindowedDefinition, allowed_ms: int) -> None:
        self._has_sessions = isinstance(windowed.window, Session)
        self._lateness_s, self._allowed_ms = cast("float", windowed.lateness), allowed_ms
        #: The clock skew that the query, or the advice of the latest warning, allows for.
        self._covered_ms = allowed_ms

    def check(self, late: Any, ahead: Any, partition: int, end: int) -> None:
        """Compare the message of a late record with the message that has set the log clock. ``end`` is the end offset."""
        skew_ms = ahead.timestamp()[1] - late.timestamp()[1]
        if skew_ms <= self._covered_ms:
            return
        # Later records may be further behind. With twice the skew, even a drifting clock causes only a few warnings.
        self._covered_ms = 2 * skew_ms
        wait_s = math.ceil(self._lateness_s + self._covered_ms / 1000)
        setting = f"window(..., lateness={wait_s}), or the greatest lateness"
        if self._has_sessions and not self._lateness_s:  # The sink may be unable to remove merged sessions.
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
            *(late.offset(), partition, ahead.offset(), skew_ms / 1000, setting, limit),
        )

    def _suggested_limit(self, late: Any, ahead: Any, partition: int, end: int) -> tuple[int, int, int]:
        """An entry of ``max_timestamps`` that excludes the message ``ahead``."""
        now_ms = int(time.time() * 1000)
        if ahead.timestamp()[1] > now_ms + self._allowed_ms:
            # No existing message was written later than now, so one entry covers all messages of the faulty producer.
            return partition, max(end - 1, late.offset()), now_ms
        return partition, ahead.offset(), max(0, late.timestamp()[1])
