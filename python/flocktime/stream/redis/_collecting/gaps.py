"""``Gaps``: the times in which no collector of a scan with timers has watched Redis, so that Redis may have been down.

``_scan/closings.py`` explains how a gap holds timers back. Each gap is stored before the scan reaches it, and begins after
everything that an earlier collector has read. So a replay gives the same panes.
"""

from __future__ import annotations

import json
from typing import Final

from flocktime._backend import Timestamp
from flocktime.stream._saving.damage import DamagedState
from flocktime.stream._scan.closings import RECONNECT_S
from flocktime.stream._scan.timers import Timed
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.times import Microseconds

#: The stored time of the latest read is this far ahead, so that it need not be stored after every read.
_AHEAD_MS: Final = 300
#: A shorter time between two reads is no gap.
_SHORTEST_MS: Final = 500
#: A writer pauses for about this long before it tries again, even after a short outage.
_RETRY_MS: Final = 1000
#: Overlapping gaps are joined after a failed call, or if they begin within this time. Joining all of them would stop the timers
#: of a collector that is always slow.
_JOINED_MS: Final = 8000
#: A replay needs only the gaps since its checkpoint.
_MOST_GAPS: Final = 500


class Gaps:
    """The fields ``watched`` and ``gaps`` of a checkpoint's hash. Times are in milliseconds of Redis's clock."""

    def __init__(self, lease: Lease, scan: Timed, scale: Microseconds) -> None:
        self._lease = lease
        self._scan = scan
        self._scale = scale
        self._watched_ms = 0
        #: The start of each gap, and the time at which the writers have had time to send their backlogs.
        self._gaps: list[tuple[int, int]] = []

    def load(self, clock_ms: int) -> Steps[None]:
        """Pass the stored gaps to the scan, whose checkpoint has this log clock."""
        watched, gaps = yield from self._lease.run(scripts.LOAD, "watched", "gaps")
        try:
            self._watched_ms = max(clock_ms, int(watched or 0))
            for start, until in json.loads(gaps or "[]"):
                self._add(start, until)
        except (TypeError, ValueError, OverflowError):
            raise DamagedState(self._lease.describe_damage("the field watched or gaps has no valid times")) from None

    def note_read(self, now_ms: int) -> Steps[None]:
        """Record that Redis has answered at this time. Call this before the scan receives that answer's entries."""
        silence_s, has_failed = self._lease.take_silence()
        if now_ms <= self._watched_ms:
            return
        fields: list[str | int] = ["watched", now_ms + _AHEAD_MS]
        start, length_ms = self._watched_ms, now_ms - self._watched_ms
        if length_ms > _SHORTEST_MS:
            # A client's backoff grows with the length of the outage. Redis was up whenever it renewed the lease.
            reconnect_ms = round(min(_RETRY_MS + min(length_ms, 1000 * silence_s), 1000 * RECONNECT_S))
            until = now_ms + reconnect_ms + round(1000 * self._scale.seconds(self._scan.delay))
            overlaps = bool(self._gaps) and start < self._gaps[-1][1]
            if overlaps and (has_failed or start < self._gaps[-1][0] + _JOINED_MS):
                start, earlier_until = self._gaps.pop()
                until = max(until, earlier_until)
            self._add(start, until)
            fields += "gaps", json.dumps(self._gaps)
        yield from self._lease.run_as_owner(scripts.SAVE, *fields)
        self._watched_ms = now_ms + _AHEAD_MS

    def _add(self, start: int, until: int) -> None:
        self._scan.closings.distrust(*(self._scale.read(Timestamp(1000 * ms)) for ms in (start, until)))
        self._gaps.append((start, until))
        del self._gaps[:-_MOST_GAPS]
