"""``OutputWatermark``: tells a stream query up to which timestamp the output of a merge is complete."""

from __future__ import annotations

from collections import deque

from flocktime._backend import Timestamp
from flocktime.order.merge import Merge


class OutputWatermark:
    """Computes the watermark of a merge's output: the timestamp up to which a query need not wait for more events.

    Args:
        max_wait: how long an event of the merge waits for silent feeds, in seconds.
    """

    def __init__(self, merge: Merge, max_wait: float) -> None:
        self._merge = merge
        self._max_wait = max_wait
        #: The greatest epoch that ``advance`` has returned.
        self._epoch = 0
        #: Heartbeats are proposed watermarks for the output, as ``(deadline, timestamp)`` pairs. Each call of ``advance`` adds
        #: a heartbeat. Like an event, a heartbeat waits for silent feeds until its deadline.
        self._heartbeats: deque[tuple[float, Timestamp]] = deque()
        #: The timestamp of the last heartbeat that expired.
        self._overdue = Timestamp.MIN

    def advance(self, now: float) -> Timestamp:
        """Return the watermark at the monotonic time ``now``.

        Call this regularly, directly after ``Merge.release``. The result is valid only once the caller has taken the events in
        ``Merge.ready``.
        """
        merge = self._merge
        reached = merge.open_watermarks()
        latest = self._latest_usable(reached, now)
        epoch = max(self._epoch, merge.released_epoch)
        if latest.epoch < epoch:
            # No usable feed is left in the output's epoch. A query counts the other feeds' events in that epoch, so move their
            # watermarks there too, or no window would close. Do not do this sooner: the times of an old epoch may be wrong.
            moved = [Timestamp(each.physical_us, epoch=epoch) for each in reached if each.epoch < epoch]
            latest = self._latest_usable(moved, now)
        ahead = min(merge.lead.offset(latest, now), merge.lead.max_lead)
        ahead_s = max(0.0, ahead.total_seconds())
        self._heartbeats.append((now + ahead_s + self._max_wait, latest))
        while self._heartbeats and self._heartbeats[0][0] <= now:
            _, self._overdue = self._heartbeats.popleft()
        watermark = min(latest, merge.limit(self._overdue, now), merge.first_waiting or Timestamp.MAX)
        self._epoch = max(epoch, watermark.epoch)
        return watermark

    def _latest_usable(self, watermarks: list[Timestamp], now: float) -> Timestamp:
        """Return the greatest watermark that is not too far ahead of the clock, or ``Timestamp.MIN``."""
        lead = self._merge.lead
        for watermark in sorted(watermarks, reverse=True):
            if lead.ahead(watermark, now) <= lead.max_lead or lead.own_latest(watermark):
                return watermark
        return Timestamp.MIN
