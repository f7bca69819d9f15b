"""The sink of ``Table.follow``. It stores each offset in the table's database, in the same transaction as the rows."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import batched
from typing import Any, Final

from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._engine.asides import log_some
from flocktime.stream._saving.damage import checked_field, is_number
from flocktime.stream._table.asides import ADVICE, OpenBatch
from flocktime.stream._table.progress import HEARTBEAT_S, Progress, ProgressDetails, StoredCheckpoint, column_of
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.group import Group, losses_at
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._following.choice import Choice, Facts, choose
from flocktime.stream.kafka._following.other_topic import OtherTopic
from flocktime.stream.kafka._following.repair import Repair
from flocktime.stream.kafka._following.rewind import Rewind, find_rewinds
from flocktime.stream.kafka._following.same_query import SameQuery
from flocktime.stream.kafka._outcomes import REPLAYED_INDEX, RecordsDeleted, Replayed
from flocktime.stream.kafka._resuming.resumer import Resumer
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.output import Item
from flocktime.stream.kafka._running.timing import Timing
from flocktime.stream.kafka._sink import Offsets
from flocktime.stream.outcomes import Aside, Pane

#: A timestamp that is further ahead of the collector's clock cannot postpone the end of a gap. Otherwise one wrong message would
#: block ``flocktime compare`` for ever, or overflow the stored number. A day allows for a collector whose own clock is behind.
_MOST_AHEAD_MS: Final = 24 * 3600 * 1000
#: The log message for each ``Choice`` that needs a warning. Its placeholders are the partition, the database's offset and the
#: group's offset.
_WARNINGS: Final = {
    Choice.DATABASE_BEHIND: (
        "%s: the table lacks the results from offset %d to %d, because its database has lost writes or is new"
    ),
    Choice.SOURCE_AFTER_GAP: (
        "%s: a loop without follow, or a reset, has passed the offsets from %d to %d. "
        "Unless a loop has stored their results in this table, they are missing, "
        "and a new group.id with a new table computes them"
    ),
}


@dataclass
class _Followed:
    progress: Progress
    #: The offset up to which messages are included in ``progress.counts``.
    counted: int
    #: As in ``Start``.
    is_whole: bool
    repair: Repair
    #: The log clock at the offset ``counted``. The column ``complete_until`` is computed from this clock.
    #: ``store`` copies the clock to ``progress`` only when it also stores an offset. While ``CommitGuard`` pauses commits, the
    #: column must not advance, because a corrected query will read the uncommitted messages again, and may add rows for them.
    clock_ms: int = 0


class TableSink:
    """A ``Sink`` that stores the panes, the progress and the offsets in one database."""

    _topic: Topic  # ``resume`` sets it.

    def __init__(
        self, timing: Timing, transactions: Transactions, same_query: SameQuery, *, per_partition: bool
    ) -> None:
        self._timing = timing
        self._same_query = same_query
        self._per_partition = per_partition
        self._transactions = transactions
        self._log = log_some(ADVICE)
        self._partitions: dict[int, _Followed] = {}
        #: The monotonic time at which to request the partitions' end offsets again, after a broker has failed to answer. It is
        #: ``None`` while all brokers answer.
        self._retry_at: float | None = None

    @property
    def most_partitions(self) -> int:
        return self._transactions.most_partitions

    def check_group(self, _group: Group) -> None:
        self._same_query.check(self._transactions.survey())

    def has_offsets(self) -> bool:
        return self._transactions.survey().has_checkpoint

    def claim_aside(self, aside: Aside, *, is_replayed: bool) -> None:
        """Only log the aside, because ``take`` stores it. A replayed aside usually has a row already."""
        if not is_replayed:
            self._log(aside)

    def resume(self, resumer: Resumer, numbers: list[int]) -> dict[int, Start]:
        self._topic = resumer.group.topic
        # Another collector may have stored the table's first rows since this member has joined the group.
        self.check_group(resumer.group)
        claims = {}
        in_database = {}
        earlier_rewinds = {}
        with self._transactions.undoing_claim_if_damaged():
            for number, claim in self._transactions.claim(numbers).items():
                claims[number] = claim.progress
                with self._transactions.reading(number):
                    in_database[number] = self._parsed(number, claim.checkpoint)
                    earlier_rewinds[number] = Rewind.parse(claim.progress.details.rewind)
            in_group = resumer.group.committed(numbers)
            # An unmarked offset is copied to the database below, so check it first.
            unmarked = {number: each for number, each in in_group.items() if not each.is_marked}
            resumer.group.check_times(unmarked, self._timing.can_convert)
        rewinds = find_rewinds(self._topic, self._timing, in_group, in_database, earlier_rewinds)
        for number, rewind in rewinds.items():
            claims[number].details.rewind = list(rewind)
            in_group[number] = rewind.extended(in_group[number], f"{self._topic.name}[{number}]")
        offsets = {}
        moved = []
        restarted = []
        for number, progress in claims.items():
            choice = self._choose(number, progress, in_group.get(number), in_database[number])
            self._same_query.note_claim(progress)
            if choice is Choice.SOURCE_AFTER_GAP:
                progress.details.begin_gap()
            if choice in (Choice.DATABASE, Choice.DATABASE_BEHIND):
                offsets[number] = in_database[number] or CommittedOffset(0, None, None)
            elif choice is not Choice.FIRST_START:
                offsets[number] = in_group[number]
            if choice in (Choice.SOURCE, Choice.SOURCE_AFTER_GAP):
                moved.append(number)
            elif choice is not Choice.DATABASE_BEHIND:
                restarted.append(progress)
        self._check_losses(resumer.group, offsets, claims)
        if self._transactions.keeps_asides:
            self._delete_previous_asides(restarted)
        # Copy the group's unmarked offsets to the database. The copy overwrites the topic id in the database, which is the only
        # evidence that the topic was replaced. So copy an offset only after ``_check_losses`` has accepted it.
        for together in batched(moved, self.most_partitions, strict=False):
            self._transactions.commit({claims[number]: _for_database(offsets[number]) for number in together})
        starts = resumer.starts(numbers, offsets)
        for number, rewind in rewinds.items():
            starts[number] = replace(starts[number], most_before_ms=rewind.before_ms)
        for number, start in starts.items():
            self._begin(number, start, claims[number])
        # The group's offset may differ from the database's offset, or may lack the flag ``followed``. So commit to the group as
        # soon as each replay has ended. Otherwise an idle partition would keep that offset until its next message.
        return {number: replace(start, commits_again=True) for number, start in starts.items()}

    def note_message(self, number: int, timestamp_ms: int, now_ms: int) -> None:
        """End the gap, if there is one. A recreated topic reports no deletion, so even the first offset can follow a gap."""
        details = self._partitions[number].progress.details
        if not details.gap_until_ms:
            arrival_ms = min(timestamp_ms, now_ms + _MOST_AHEAD_MS)
            # Timestamps can be out of order. ``PartitionRun`` omits windows by the same estimate.
            details.gap_until_ms = arrival_ms + self._timing.wait_ms

    def take(self, number: int, step: list[Item]) -> list[Pane]:
        followed = self._partitions[number]
        progress = followed.progress
        for item in step:
            if isinstance(item, Pane):
                if item.index == REPLAYED_INDEX:
                    followed.repair.take(item)
                    continue
                progress.pending.add(item)
                progress.sample = item
                if progress.kept.failures:
                    progress.kept.add_failures(item)
            elif isinstance(item, Aside):
                self._take_aside(followed, item)
            # Skip the commit points of the replay, because their messages were counted before the restart.
            elif item.position >= followed.counted:
                progress.counts["records"] += item.position - followed.counted
                progress.counts.update(progress.unsaved)
                followed.clock_ms = max(followed.clock_ms, item.clock)
                followed.counted = item.position
                progress.unsaved.clear()
                followed.repair.end_replay()
            else:
                followed.repair.note_clock(item.clock)
        return []

    def is_due(self, number: int) -> bool:
        """Whether to store now. Pending panes are stored at once, but progress alone waits for the next heartbeat."""
        progress = self._partitions[number].progress
        return bool(progress.pending) or progress.is_due()

    def heartbeats(self, resting: dict[int, int | None], now_ms: int) -> list[int]:
        due = [number for number in resting if self.is_due(number)]
        if self._retry_at is None:
            self._confirm_idle({number: resting[number] for number in due}, now_ms)
        elif monotonic() >= self._retry_at:
            # A broker has failed to answer, and each further request may block for a second. So ask about all partitions in a
            # single request, and only once per heartbeat interval.
            self._confirm_idle(resting, now_ms)
        return sorted(due, key=lambda number: self._partitions[number].progress.heartbeat_at)

    def store(self, offsets: Offsets) -> Offsets:
        marked = {number: self._marked(number, committed) for number, committed in offsets.items()}
        # New rows are much cheaper to store if their transaction contains no other rows.
        new: dict[Progress, StoredCheckpoint | None] = {}
        others: dict[Progress, StoredCheckpoint | None] = {}
        for number, committed in marked.items():
            progress = self._partitions[number].progress
            if progress.pending:
                self._same_query.note_rows(progress)
            if self._per_partition:
                progress.sample = None  # Split keys are expected, so the transaction need not look for them.
            checkpoints = new if progress.pending.is_new else others
            checkpoints[progress] = _for_database(committed) if committed else None
        self._transactions.commit(new)
        self._transactions.commit(others)
        return marked

    def _take_aside(self, followed: _Followed, aside: Aside) -> None:
        progress = followed.progress
        if not isinstance(aside, Replayed):
            progress.unsaved[column_of(aside)] += 1
        if aside.windows and isinstance(aside.error, RecordsDeleted):
            [(_, end)] = aside.windows
            progress.note_omitted(end)
        if not self._transactions.keeps_asides:
            return
        if aside.position is None:
            progress.kept.add_without_record(aside)
        elif aside.record is not None:  # A tombstone is only counted.
            progress.kept.add_message(aside, aside.position)
            if followed.repair.awaits(aside.position) and not self._transactions.has_aside(progress.kept.last_id()):
                followed.repair.begin()

    def _delete_previous_asides(self, restarted: list[Progress]) -> None:
        """Delete the previous collector's open batches, unless Kafka has deleted or lost their messages."""
        batches = {progress: progress.previous_batch for progress in restarted if progress.previous_batch}
        if not batches:
            return
        ranges = self._topic.ranges([progress.partition for progress in batches])
        for progress, batch in batches.items():
            if _is_within(batch, *ranges[progress.partition]):
                for _ in self._transactions.delete_asides(progress, batch):
                    pass

    def _marked(self, number: int, committed: CommittedOffset | None) -> CommittedOffset | None:
        """Mark an offset as a copy of the database's offset, and advance the partition's stored clock to that offset."""
        if committed is None or committed.metadata is None:
            return committed
        followed = self._partitions[number]
        details = followed.progress.details
        details.clock_ms = max(details.clock_ms, followed.clock_ms)
        details.kept_from_ms = committed.metadata.kept_from_ms
        return committed._replace(metadata=committed.metadata._replace(followed=1))

    def _confirm_idle(self, resting: dict[int, int | None], now_ms: int) -> None:
        """Advance the column ``idle_until`` of each partition for which the broker confirms that all messages were read.

        The broker must be asked, because an unreachable partition looks the same as an idle partition. The column
        ``complete_until`` does not advance, because a stalled producer can still send old records, and the open windows would
        accept them.
        """
        positions = {number: position for number, position in resting.items() if position is not None}
        if not positions:
            return
        ends = self._topic.ends(positions)
        self._retry_at = None if len(ends) == len(positions) else monotonic() + HEARTBEAT_S
        for number, end in ends.items():
            if end <= positions[number] and number not in self._topic.below_minimum:
                followed = self._partitions[number]
                details = followed.progress.details
                details.idle_ms = now_ms
                if followed.is_whole and not details.gap_until_ms:  # The partition is empty.
                    details.gap_until_ms = now_ms

    def _choose(
        self, number: int, progress: Progress, in_group: CommittedOffset | None, in_database: CommittedOffset | None
    ) -> Choice:
        """Call ``choose``, and raise the error or log the warning that its outcome needs."""
        facts = _facts(in_group, in_database, self._topic.id, has_rows=not progress.was_empty)
        choice = choose(facts)
        is_offset_moved = in_group is not None and not facts.is_marked
        if choice is Choice.OTHER_TOPIC and is_offset_moved and in_database is not None:
            # An operator has set the group's offset, so one further fact can still allow the other topic. That fact needs a
            # scan of the table and requests to Kafka, so it is collected only now.
            other = OtherTopic(self._topic, in_database, progress, self._transactions, self._timing)
            choice = choose(replace(facts, splits_an_open_row=other.splits_an_open_row()))
            if choice is not Choice.OTHER_TOPIC:
                other.take_over()
        if choice is Choice.OTHER_TOPIC:
            remedy = "Store its results in a new table"
            if not is_offset_moved:
                remedy += (
                    ". If it is a complete copy, or has only later windows, you may be able to keep the table: "
                    "reset the group to the earliest offsets"
                )
            raise RecordsDeleted(f"{self._topic.name} was deleted and made again, or is on another cluster. {remedy}")
        if choice in _WARNINGS:
            name = f"{self._topic.name}[{number}]"
            logger("flocktime.stream").warning(_WARNINGS[choice], name, facts.in_database or 0, facts.in_group)
        return choice

    def _check_losses(self, group: Group, offsets: dict[int, CommittedOffset], claims: dict[int, Progress]) -> None:
        """Raise ``RecordsDeleted`` if a chosen offset is not in its log any more."""
        losses = losses_at({number: each.offset for number, each in offsets.items()}, self._topic.ranges(offsets))
        if not losses:
            return
        # If Kafka has also deleted messages at the group's own offsets, raise the group's error instead, because that error
        # lists the partitions of all members.
        group.check_losses({})
        for number in losses:
            losses[number] += f", so the table lacks results after {claims[number].end_of_results()}"
        raise group.deleted(losses)

    def _begin(self, number: int, start: Start, progress: Progress) -> None:
        """Start to track a partition, and rewind its stored progress if the partition resumes at an earlier log clock.

        A partition resumes at an earlier log clock after an offset reset, or after a change of ``max_timestamps``. The progress
        is also rewound after a change of the query's windows or delays.
        """
        _note_gap(progress.details, start)
        clock_ms = 0
        if start.metadata is not None:
            clock_ms = start.metadata.clock
            if start.unfinished is not None:
                # The query has changed, and the windows that the earlier query left open have no final rows yet. Move the clock
                # back to their start, or ``complete_until`` could report those windows as complete.
                clock_ms = min(clock_ms, start.metadata.open_from_ms)
        if clock_ms < progress.details.clock_ms:
            progress.details.clock_ms = clock_ms
            progress.details.idle_ms = 0
        repair = Repair(start, self._timing, progress)
        self._partitions[number] = _Followed(progress, start.ready, start.is_whole, repair)

    def _parsed(self, number: int, stored: StoredCheckpoint | None) -> CommittedOffset | None:
        """Convert a stored checkpoint to an offset with its metadata. This is the inverse of ``_for_database``."""
        if stored is None:
            return None
        position = stored.position
        text = checked_field(position, "metadata", lambda value: not value or isinstance(value, str), "text")
        metadata = OffsetMetadata.parse(text, f"{self._topic.name}[{number}]")
        offset = checked_field(position, "offset", lambda value: isinstance(value, int), "an integer")
        leader_epoch = checked_field(position, "leader_epoch", _is_leader_epoch, "a 32-bit integer or null")
        committed = CommittedOffset(offset, leader_epoch, metadata)
        committed.check_times(self._timing.can_convert)
        return committed


def _note_gap(details: ProgressDetails, start: Start) -> None:
    """Record a gap unless a partition continues with all the messages that its windows need."""
    committed_ms = 0 if start.metadata is None else start.metadata.clock
    if committed_ms:
        if not start.is_whole:
            details.begin_gap()
        if not details.gap_until_ms:
            details.gap_until_ms = committed_ms  # Any missing message precedes the committed offset.
    elif start.offset > 0 or details.clock_ms:
        details.begin_gap()


def _is_within(batch: OpenBatch, oldest: int, end: int) -> bool:
    """Whether a log with these bounds contains all messages of a batch."""
    offsets = [each for each in (batch.first, batch.last) if each is not None]
    return all(each.isdecimal() and oldest <= int(each) < end for each in offsets)


def _is_leader_epoch(value: Any) -> bool:
    return value is None or (is_number(value) and abs(value) < 2**31)


def _for_database(committed: CommittedOffset) -> StoredCheckpoint:
    metadata = str(committed.metadata or "")
    return StoredCheckpoint({"offset": committed.offset, "leader_epoch": committed.leader_epoch, "metadata": metadata})


def _facts(
    in_group: CommittedOffset | None, in_database: CommittedOffset | None, topic_id: str, *, has_rows: bool
) -> Facts:
    facts = Facts(has_rows=has_rows)
    if in_group is not None:
        facts = replace(facts, in_group=in_group.offset, is_marked=in_group.is_marked, is_blank=in_group.is_blank)
    if in_database is not None:
        is_other_topic = in_database.metadata is not None and in_database.metadata.topic_id != topic_id
        facts = replace(facts, in_database=in_database.offset, is_other_topic=is_other_topic)
    return facts
