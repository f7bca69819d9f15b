"""``PartitionRun``: a query on one partition, as a state machine without I/O.

``MessageFeed`` computes the outcomes (panes and asides) of the messages. This module decides which of them are emitted. It
drops the outcomes that were already emitted before a restart, and the panes of windows that lack messages. It also puts a
``CommitPoint`` after the outcomes of each message.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import takewhile
from typing import Any

from flocktime.stream._definition import ScanDefinition
from flocktime.stream._engine.asides import is_bad_record
from flocktime.stream._engine.engine import BATCH
from flocktime.stream._open_windows.base import new_tuple
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._outcomes import REPLAYED_INDEX, Replayed
from flocktime.stream.kafka._resuming.handover import Handover
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.feed import Decode, MessageFeed, Records
from flocktime.stream.kafka._running.gap import Gap
from flocktime.stream.kafka._running.idle import Idle, IdleWindows
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.marks import Mark, Marks
from flocktime.stream.kafka._running.output import CommitPoint, Item, Output
from flocktime.stream.kafka._running.timing import NO_TIME
from flocktime.stream.kafka._running.warnings import SkewWarning
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.query import Query


class PartitionRun:
    """The tumbling or sliding windows of the partition ``number``. ``limits`` are that partition's ``max_timestamps``.

    The methods that return an iterator compute on demand. Exhaust each iterator before you call the next such method.

    Attributes:
        position, end, ready, epoch, is_whole: As in the public ``Partition``.
        silent_from: The monotonic time, in seconds, from which the partition is considered idle.
        emits_replayed: Whether the bad records of the replay are emitted, as ``Replayed``.
        emits_shortened_sessions: Whether the sessions that such a record may shorten are emitted, with ``REPLAYED_INDEX``.
        feed: Decodes the messages, adds their records to the windows, and counts the records that were dropped.
    """

    def __init__(
        self, query: Query, decode: Decode, records: Records | None, start: Start, *, number: int, limits: Limits
    ) -> None:
        if isinstance(query, ScanDefinition):
            raise ValueError(
                "a scan keeps its states in a database, which Partition lacks: pass results(...) to Table.follow"
            )
        self.number = number
        self.position = start.offset
        self.end = start.offset if start.end is None else start.end
        self.ready = start.ready
        self.epoch = math.inf
        if start.committed is not None and start.committed.leader_epoch is not None:
            self.epoch = start.committed.leader_epoch
        self.silent_from = math.inf
        self.is_whole = start.is_whole
        self.emits_replayed = False
        self.emits_shortened_sessions = False
        self._has_replayed_bad_record = False
        self.feed = MessageFeed(query, decode, records, limits)
        #: The metadata of the latest ordinary commit. ``CommitGuard`` makes later commits repeat it while the query seems wrong.
        self._last_metadata = start.metadata
        #: Whether a record after that commit became an aside before the log clock had advanced.
        self._has_tied_aside = False
        self._start = start
        self._limits = limits
        self._marks = self._new_marks(query)
        self._idle = self._new_idle()
        self._gap = Gap(is_skipped=start.is_skipping)
        self._skew = SkewWarning(query.windowed, self.feed.timing.wait_ms)
        #: Collects the results that replace the unfinished windows of an earlier query. It is set only if the query has
        #: changed, and only until the replay ends.
        self._handover: Handover | None = None
        if start.unfinished is not None:
            self._handover = Handover(start.unfinished, self.feed.timing, start.ready)
        if start.before_ms is not None:
            self._begin_after(start.before_ms)
        if start.first_mark_ms is not None:
            self._marks.begin_at(Mark(start.first_mark_ms, start.offset))

    @property
    def clock(self) -> int | None:
        """The log clock in milliseconds, or ``None`` before the first message."""
        return None if self.feed.clock == NO_TIME else self.feed.clock

    @property
    def has_read_new(self) -> bool:
        """Whether this run has read past the end of the replay."""
        return self.position > self._start.ready

    @property
    def can_keep_metadata(self) -> bool:
        """Whether a commit can repeat the previous metadata. It is incomplete for an empty partition, and after a rewind."""
        metadata = self._last_metadata
        return metadata is not None and metadata.clock > 0 and metadata.first_needed is not None

    def has_changed(self, messages: list[Any]) -> bool:
        """Whether the brokers have lost a message before the committed offset, and stored a different message in its place.

        A replayed message reveals the replacement if its leader epoch is greater than the committed leader epoch.
        """
        replayed = takewhile(lambda message: message.offset() < self.ready, messages)
        return any((message.leader_epoch() or 0) > self.epoch for message in replayed)

    def outcomes(self, messages: list[Any]) -> Iterator[Item]:
        """Process the next messages, and yield their panes and asides, with commit points between them.

        Each message that has outcomes is followed by a commit point. A final commit point follows the last message, even if
        that message has no outcomes. The exception is the replay after a change of the query, whose messages get no commit
        points of their own.
        """
        if self._handover is not None:
            replayed = [message for message in messages if message.offset() < self.ready]
            messages = messages[len(replayed) :]
            if replayed:
                # ``Handover`` holds its panes until the replay ends, so drop the replay's commit points. A commit would store
                # the new query's checksum. After a crash, the next member would then not detect the change of the query, and
                # the held panes would never be emitted.
                yield from (each for each in self._read(replayed) if not isinstance(each, CommitPoint))
            yield from self.pass_to(self.ready if messages else self.position)
        if messages:
            yield from self._read(messages)

    def pass_to(self, position: int) -> list[Item]:
        """Advance to ``position``, past offsets that have no message, such as transaction markers.

        Return a commit point for the new position. If this ends the replay, the panes that ``Handover`` has held precede that
        point.
        """
        self.position = max(self.position, position)
        items: list[Item] = []
        if self._handover is not None and self.position >= self.ready:
            items += self._handover.panes.values()
            self._handover = None
        items.append(self._commit_point(self.position))
        return items

    def early_panes(self, now_ms: int) -> Iterator[Pane | Aside]:
        """Yield an early pane for each window that is due by ``now_ms``. Call this only after the replay has ended.

        A window gets at most one early pane until further messages arrive.
        """
        # ``_to_emit`` drops all outcomes up to the offset ``ready``, because they belong to the replay. Disable that check, or
        # it would also drop the early panes of a partition that is idle at exactly that offset.
        self.ready = -1
        if self.clock is None:
            return
        for batch in self._idle.batches(now_ms, self.position):
            emitted = self._to_emit(batch, self.position)
            self._idle.remember(emitted)
            yield from emitted

    def is_progress(self, point: CommitPoint) -> bool:
        """Whether a commit point is worth committing.

        A point within the replay is skipped, because it would move the committed offset back. The point at the end of the
        replay is committed only if ``Start.commits_again`` is set, or after ``early_panes`` has reset ``ready``.
        """
        return point.position > self.ready or (self._start.commits_again and point.position == self.ready)

    def offset_to_commit(
        self, point: CommitPoint, topic_id: str, *, keeps_metadata: bool = False
    ) -> CommittedOffset | None:
        """Return the offset and metadata to commit for a point, or ``None`` if the partition has no log clock yet.

        Pass the commit points in ascending order. With ``keeps_metadata``, a restart replays from the last ordinary commit.
        """
        if not keeps_metadata:
            self._last_metadata = self.metadata(point, topic_id)
            self._has_tied_aside = False
        metadata = self._last_metadata
        if metadata is None:
            return None
        if self._has_tied_aside and self.feed.engine.query.windowed.lateness:
            # A corrected query may emit a late pane for that record, but a replay emits only the panes after the committed clock.
            # Lower the clock only in this case, because the replay then also repeats panes of the previous commit.
            metadata = metadata._replace(clock=metadata.clock - 1)
        leader_epoch = 0 if self.epoch == math.inf else int(self.epoch)
        if point.message is not None:
            leader_epoch = max(leader_epoch, point.message.leader_epoch() or 0)
        return CommittedOffset(point.position, leader_epoch, metadata)

    def metadata(self, point: CommitPoint, topic_id: str) -> OffsetMetadata | None:
        """Build the metadata to commit with a point, or return ``None`` if the partition has no log clock yet."""
        clock = point.clock
        if committed := self._start.metadata:
            # Never commit a lower log clock than before. The replay may have begun after the message that set the committed
            # clock.
            clock = max(clock, committed.clock)
        if clock == NO_TIME:
            return None
        needs = self._marks.needs_at(point, clock)
        return OffsetMetadata(
            topic_id,
            clock=clock,
            first_needed=needs.first_needed,
            before_ms=max(-1, needs.before_ms),
            limits=self._limits.checksum(),
            timing=self.feed.timing.checksum,
            kept_from_ms=needs.kept_from_ms,
            open_from_ms=needs.open_from_ms,
        )

    def _read(self, messages: list[Any]) -> Iterator[Item]:
        end = messages[-1].offset() + 1
        if self.clock is None:
            # If ``max_timestamps`` excludes a message's timestamp, the log clock serves as the arrival time of its record.
            # There is no log clock yet, so reject such messages until a message with a valid timestamp is read.
            wrong = list(takewhile(self._limits.exclude, messages))
            yield from (Aside(each.value(), each.offset(), "future") for each in wrong if each.offset() >= self.ready)
            messages = messages[len(wrong) :]
            if not messages:
                yield from self.pass_to(end)
                return
        if not self.is_whole and self._gap.last_start is None:
            self.feed.check_timestamp(messages[0])
            self._begin_after(self._estimate_before(messages[0].timestamp()[1]))
        output = Output(self.feed.engine.windows, BATCH)
        if self.position < end:
            for _ in self.feed.steps(messages, self._marks):
                position = self.feed.message.offset() + 1
                if outcomes := self._to_emit(self.feed.engine.take(), position):
                    output.add(outcomes, self._commit_point(position))
                yield from output.release(self.feed.message)
            self.position = end
        self._idle.wake()
        yield from output.remaining()
        yield self._commit_point(end)

    def _to_emit(self, outcomes: list[Pane | Aside], position: int) -> list[Pane | Aside]:
        """Filter the outcomes of one message, and return the outcomes that must be emitted.

        ``position`` is the offset after that message. An aside that concerns a record or a message gets the message's offset
        as its position. Each pane gets ``position`` as its index.
        """
        is_new = position > self.ready
        # A replay normally emits no panes, because they were emitted before the restart. But the committed log clock can be
        # earlier than the messages before the offset, for example if the query seemed wrong and kept its earlier metadata. The
        # replay then closes windows whose panes were never emitted, so emit them now.
        committed = self._start.metadata
        are_panes_new = is_new or (committed is not None and self.feed.clock > committed.clock)
        handover = self._handover
        found: list[Pane | Aside] = []
        for outcome in outcomes:
            is_handed_over = handover is not None and handover.includes(outcome)
            if isinstance(outcome, Aside):
                self._note_aside(outcome, position - 1)
                if is_new or is_handed_over:
                    found.append(outcome if outcome.position is None else outcome._replace(position=position - 1))
                elif self.emits_replayed and is_bad_record(outcome):
                    self._has_replayed_bad_record = True
                    found.append(Replayed(*outcome._replace(position=position - 1)))
            elif self._gap.affects(outcome):
                if is_new or is_handed_over:
                    found += self._gap.asides_for(outcome)
            elif handover is not None and is_handed_over:
                handover.hold(outcome, position)
            elif are_panes_new:
                # Copy the pane with a new ``index`` and ``replaces``. ``new_tuple`` is much faster than ``_replace``.
                found.append(new_tuple(Pane, (*outcome[:6], position, self._idle.replaced_by(outcome))))
            elif self._may_be_unemitted(outcome):
                found.append(outcome._replace(index=REPLAYED_INDEX))
        return found

    def _note_aside(self, aside: Aside, offset: int) -> None:
        self.feed.note_aside(aside, offset)
        if offset >= self.ready and self._last_metadata is not None and self.feed.clock <= self._last_metadata.clock:
            self._has_tied_aside = True
        if aside.error is None and aside.reason == "late":
            self._skew.check(self.feed.message, self.feed.clock_message, self.number, self.end)

    def _commit_point(self, position: int) -> CommitPoint:
        feed = self.feed
        return new_tuple(CommitPoint, (position, feed.clock, feed.message, self._marks.needed_ms))

    # ``SessionRun`` overrides the following methods, and ``metadata``.

    def _may_be_unemitted(self, _pane: Pane) -> bool:
        """Whether the previous collector may not have emitted this pane of the replay."""
        return False

    def _new_marks(self, _query: Query) -> Marks:
        return Marks(self.feed.timing, self.position)

    def _new_idle(self) -> Idle:
        return IdleWindows(self.feed)

    def _estimate_before(self, first_ms: int) -> int:
        """Return an estimated upper bound for the timestamps of the missing (deleted or skipped) messages.

        ``first_ms`` is the timestamp of the first message that was read. Timestamps can be out of order, so a missing message
        can have a greater timestamp. The estimate assumes that the difference is less than ``wait_ms``. With a greater
        difference, the first message would be so far behind the log clock that its record could be late.
        """
        estimate_ms = first_ms + self.feed.timing.wait_ms - 1
        most_ms = self._start.most_before_ms
        return estimate_ms if most_ms is None else min(estimate_ms, most_ms)

    def _begin_after(self, before_ms: int) -> None:
        """Omit each window that could contain a record of a missing message.

        ``before_ms`` is an upper bound for the timestamps of the missing messages.
        """
        timing = self.feed.timing
        self._marks.begin_at(Mark(before_ms, self.position))
        self._gap.last_start = timing.moment(before_ms + timing.lead_ms)
