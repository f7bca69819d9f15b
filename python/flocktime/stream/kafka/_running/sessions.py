"""Runs session windows on one partition. It contains only the differences from tumbling and sliding windows.

A restart replays from a message that precedes all sessions which still accept records, so it rebuilds those sessions exactly.
The replay can also contain the last few records of a session that has already expired. Those records form a partial session,
which is harmless: it ends no later than the original session did, so it expires during the replay, and is never emitted.

A changed query can reject a record that had kept a session open. The rest of that session then closes during the replay, although
no collector has emitted it. So after a bad record, the replay passes the sessions that it closes to ``Table.follow``.
With ``lateness``, it passes all of them, because the rejected record may have reopened a session that had closed before.
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter
from typing import Any, cast

from flocktime.stream._open_windows.sessions import Sessions
from flocktime.stream._warnings import EndlessSessions
from flocktime.stream.kafka._client.commits import OffsetMetadata
from flocktime.stream.kafka._running.feed import MessageFeed
from flocktime.stream.kafka._running.idle import Idle
from flocktime.stream.kafka._running.marks import Marks, Needs
from flocktime.stream.kafka._running.output import CommitPoint
from flocktime.stream.kafka._running.run import PartitionRun
from flocktime.stream.kafka._running.timing import NO_TIME, SEARCH_PAUSE
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.query import Query


class SessionRun(PartitionRun):
    """The sessions of one partition."""

    #: An upper bound for the timestamps of deleted or skipped messages, or 0 if no message is missing. Each commit stores this
    #: bound again, because an affected session can stay open across many restarts.
    _lost_ms = 0

    def metadata(self, point: CommitPoint, topic_id: str) -> OffsetMetadata | None:
        if point.clock == NO_TIME:
            # Nothing was read, so repeat the committed metadata. If Kafka has deleted messages of open sessions, new metadata
            # would move ``first_needed`` past those messages, and the next member could not detect the loss.
            return self._start.metadata
        metadata = super().metadata(point, topic_id)
        return metadata and metadata._replace(lost_ms=self._lost_ms)

    def _may_be_unemitted(self, pane: Pane) -> bool:
        committed = self._start.metadata
        if committed is None or not self.emits_shortened_sessions:
            return False
        if not self._has_replayed_bad_record and not self.feed.engine.query.windowed.lateness:
            return False
        return bool(pane.start >= self.feed.engine.scale.show(self.feed.timing.ticks(committed.open_from_ms)))

    def _new_marks(self, query: Query) -> Marks:
        return SessionMarks(self.feed, self.position, cast("float", query.windowed.lateness), self.number)

    def _new_idle(self) -> Idle:
        return IdleSessions(self.feed)

    def _estimate_before(self, first_ms: int) -> int:
        before_ms = super()._estimate_before(first_ms)
        if committed := self._start.metadata:
            # Clamp the estimate. It is at most the committed log clock, because the deleted messages precede the commit. It is
            # at least ``lost_ms``, because the messages that were missing at the commit are still missing.
            return max(committed.lost_ms, min(before_ms, committed.clock))
        return before_ms

    def _begin_after(self, before_ms: int) -> None:
        """Omit each session that could contain a record of a missing message.

        A session that starts up to one session gap after a missing record is affected too, because that record would have
        joined the session.
        """
        super()._begin_after(before_ms)
        engine = self.feed.engine
        timing = self.feed.timing
        self._lost_ms = before_ms
        self._gap.last_start = engine.scale.show(timing.ticks(before_ms + 1 + timing.lead_ms) + engine.windows.step)


class SessionMarks(Marks):
    """The marks (possible starting points of a replay) for sessions. They are about one session gap apart.

    A restart needs the last mark before the oldest session that still accepts records. ``_search_oldest`` finds that session,
    and sets ``needed_ms``. The search visits all sessions, so it runs only when a mark is added, with pauses of at least
    ``SEARCH_PAUSE`` times ``lateness``.
    """

    def __init__(self, feed: MessageFeed, offset: int, lateness_s: float, partition: int) -> None:
        super().__init__(feed.timing, offset)
        self._sessions = cast("Sessions", feed.engine.windows)
        self._partition = partition
        self._endless = EndlessSessions("group.id")
        self._search_pause_ms = int(1000 * SEARCH_PAUSE * lateness_s)
        self._next_search_ms = NO_TIME

    def add(self, ms: int, offset: int, clock_ms: int) -> None:
        super().add(ms, offset, clock_ms)
        if ms >= self._next_search_ms:
            self._next_search_ms = ms + self._search_pause_ms
            self._search_oldest(ms)

    def needs_at(self, point: CommitPoint, _clock_ms: int) -> Needs:
        timing = self._timing
        mark = self._last_before(point.needed_ms, point.position)
        # Compute a lower bound for the start of every session that still accepts records. ``needed_ms`` covers only the sessions
        # that existed at the last call of ``_search_oldest``. A delayed record may since have opened a session that starts
        # earlier, by up to ``gap + max_delay + lateness`` (``step + keep``), so subtract that duration.
        start_ms = timing.ms(timing.ticks(point.needed_ms) - self._sessions.step - self._sessions.keep)
        return Needs(mark.offset, mark.before_ms, kept_from_ms=start_ms, open_from_ms=start_ms)

    def _search_oldest(self, ms: int) -> None:
        oldest = self._sessions.oldest(self._timing.ticks(ms))
        if oldest is None:
            self.needed_ms = ms
            return
        self.needed_ms = self._timing.ms(oldest.start) - self._timing.lead_ms
        effect = f"a restart reads all of those hours of partition {self._partition} again"
        self._endless.check(oldest.key, self._sessions.seconds_of(oldest), effect)


class IdleSessions:
    """The early panes of sessions. Each session keeps its own latest pane, so this class stores no panes."""

    def __init__(self, feed: MessageFeed) -> None:
        self._feed = feed
        self._sessions = cast("Sessions", feed.engine.windows)
        #: The sessions that have changed and still need an early pane, sorted by descending end. The list is built when the
        #: partition becomes idle, and is reset to ``None`` when messages arrive.
        self._waiting: list[Any] | None = None

    def batches(self, now_ms: int, position: int) -> Iterator[list[Pane | Aside]]:
        sessions = self._sessions
        if self._waiting is None:
            changed = (session for session in sessions.sessions() if session.changes)
            self._waiting = sorted(changed, key=attrgetter("end"), reverse=True)
        now = self._feed.timing.ticks(now_ms)
        while self._waiting and self._waiting[-1].end + sessions.delay <= now:
            session = self._waiting.pop()
            sessions.preview(session)
            # The session keeps a copy of this early pane, and its next pane lists that copy in ``replaces``. The early pane is
            # emitted with the index ``position``, so give the copy the same index. Otherwise ``replaces`` would contain a pane
            # that differs from the emitted pane.
            session.panes = (session.panes[0]._replace(index=position),)
            yield self._feed.engine.take()

    def remember(self, _emitted: list[Pane | Aside]) -> None:
        pass

    def replaced_by(self, pane: Pane) -> tuple[Pane, ...]:
        return pane.replaces

    def wake(self) -> None:
        self._waiting = None
