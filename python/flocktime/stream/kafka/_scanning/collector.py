"""``Collector``: the loop of the collector that holds a scan's lease.

Each checkpoint stores the new rows, the changed states, the waiting records and the offsets of all partitions together. So
nothing is replayed, each row is final, and the loop may use this machine's clock. The collector joins no consumer group. It
commits its offsets to the group only for the tools that show the lag.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from itertools import batched
from typing import Any, Final

from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._open_windows.saved_outcomes import Loads
from flocktime.stream._saving import runs
from flocktime.stream._saving.damage import Damage
from flocktime.stream._saving.format import decode
from flocktime.stream._stopping import Flag
from flocktime.stream._table.progress import Progress, StoredCheckpoint
from flocktime.stream._table.states import StateRow
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka._client.commits import OffsetMetadata
from flocktime.stream.kafka._client.group import Group
from flocktime.stream.kafka._client.member import Fetched, Member, MustRejoin
from flocktime.stream.kafka._reader import POLL_S
from flocktime.stream.kafka._scanning import resuming
from flocktime.stream.kafka._scanning.feed import ScanFeed
from flocktime.stream.kafka._scanning.inbox import LostMessages
from flocktime.stream.kafka._scanning.lease import Lease
from flocktime.stream.kafka._scanning.merge import FUTURE_MS, MOST_AHEAD, Merge, Now
from flocktime.stream.kafka._scanning.outbox import Outbox
from flocktime.stream.kafka._scanning.states import StoredStates, checksum_of

#: How often the brokers are asked for the end offsets.
CONFIRM_S: Final = 0.25
#: The least interval between two checkpoints, and the interval while there is no output or the collector is far behind.
SAVE_S: Final = 0.5
LAZY_SAVE_S: Final = 3.0
#: Saving the waiting records may take one part in so many of the time.
_SAVING_SHARE: Final = 10
#: The classes of so many bytes of waiting records are checked only at this interval, because that costs as much as saving them.
_LARGE_BYTES: Final = 100_000
_CHECK_S: Final = 10.0
#: One poll fetches at most so many messages. A collector that lags by more is far behind.
_POLLED: Final = 10_000
#: The lease is checked after so many messages, because the caller's functions may be slow.
_FED: Final = 100
#: The clock advances in steps of about this length, so that the outputs of a long downtime need not share a checkpoint.
_STRIDE_MS: Final = 60_000
#: A warning is logged at this interval while the clock stands still.
_STANDSTILL_S: Final = 60.0


class Collector:
    """Runs a scan until it is stopped or displaced. Call ``resume``, and then ``run``."""

    def __init__(self, feed: ScanFeed, group: Group, member: Member, lease: Lease, transactions: Transactions) -> None:
        self._feed = feed
        self._group = group
        self._topic = group.topic
        self._member = member
        self._lease = lease
        self._transactions = transactions
        self._has_warned = False
        #: A warning is due at this monotonic time, unless the clock has left this value.
        self._standstill_at = 0.0
        self._watched_clock = -1
        self._paused: set[int] = set()
        self._saved_at = monotonic()
        self._saving_s = 0.0
        self._check_at = monotonic() + _CHECK_S

    def resume(self, checkpoint: StoredCheckpoint | None, loads: Loads, aside: Callable[[Any], object] | None) -> None:
        """Continue from a checkpoint, or refuse to. Nothing has been stored if this raises an exception."""
        feed = self._feed
        topic = self._topic
        details = self._lease.progress.details
        self._loads = loads
        self._states = StoredStates(loads)
        self._has_checkpoint = checkpoint is not None
        topic.describe()
        if checkpoint is None:
            position = None
            starts = resuming.first_starts(topic, feed, details, _now())
        else:
            with self._transactions.reading(0):
                position = resuming.Position.parse(checkpoint.position)
                starts = resuming.resumed_starts(self._group, position, details, _now())
                self._restore(position, checkpoint.state)
        self._outbox = Outbox(topic.name, feed, aside)
        database_ms = self._transactions.database_time_ms()
        now = _now()
        reached_ms = 0 if position is None else position.reached_ms(now)
        self.merge = Merge(feed.clock, feed.timing.wait_ms, now, reached_ms=reached_ms, database_ms=database_ms)
        self._read(starts)
        feed.scanned.is_out_of_time = self._lease.is_due
        if feed.clock:
            self._tick(feed.clock)  # With a lower ``max_delay``, windows are due already.

    def run(self, stop: Flag, poll: Callable[[int, float], list[Fetched]]) -> None:
        """``poll`` is ``Member.poll``. Raises ``Outdated`` or ``MustRejoin`` if the scan must resume from its checkpoint."""
        confirm_at = 0.0
        has_fed = False
        while not stop.is_set():
            if not has_fed:
                self._throttle()
                self._receive(poll(_POLLED, POLL_S))
            if monotonic() >= confirm_at:
                self._confirm()
                confirm_at = monotonic() + CONFIRM_S
            self._advance(stop)
            self._warn_of_clock()
            has_fed = self._feed.clock == self.merge.clock > 0 and self._feed_next()
            if self._is_save_due():
                self._save()
            self._lease.renew_if_due()
        self._save()

    def _restore(self, position: resuming.Position, state: bytes) -> None:
        rows: list[StateRow] = []
        for page in self._transactions.state_pages():
            rows += page
            self._lease.renew_if_due()
        self._lease.renew()  # This proves that no other collector has changed the rows.
        if checksum_of(rows) != position.states:
            raise Damage(
                f"its {len(rows):,} rows in flocktime_states do not match the checkpoint, so restore both from one backup"
            )
        pairs = self._states.load(self._renewing(rows))
        runs.restore(self._feed.engine, state, self._loads, rows=pairs)
        self._feed.set_clock(position.clock)

    def _renewing(self, rows: list[StateRow]) -> Iterator[StateRow]:
        for row in rows:
            yield row
            self._lease.renew_if_due()

    # Reading.

    def _read(self, starts: list[resuming.Start]) -> None:
        inboxes = [self.merge.add(*start) for start in starts]
        self._member.read_from({inbox.number: inbox.first_offset for inbox in inboxes})

    def _receive(self, batches: list[Fetched]) -> None:
        if self._member.is_out_of_range:
            raise MustRejoin("Kafka has deleted or lost messages, so the scan resumes from its checkpoint")
        now = _now()
        try:
            for fetched in batches:
                self.merge.receive(fetched, now)
        except LostMessages as lost:
            raise resuming.lost_messages(self._topic, *lost.args) from None

    def _confirm(self) -> None:
        """Ask for the partitions, and then for their ends. Any message that the answers omit arrives after ``asked``."""
        topic = self._topic
        asked = _now()
        ends = {}
        if topic.try_to_describe():
            if added := set(topic.numbers) - self.merge.inboxes.keys():
                self._read([(number, 0, None) for number in added])
            if available := self.merge.inboxes.keys() - topic.below_minimum:
                ends = topic.ends(available)
        self.merge.note_ends(ends, asked, _now())

    def _advance(self, stop: Flag) -> None:
        feed, merge = self._feed, self.merge
        merge.advance(_now())
        details = self._lease.progress.details
        if merge.clock and not details.gap_until_ms:
            details.gap_until_ms = merge.clock  # A new scan misses nothing after its first time.
        while feed.clock < merge.clock and not stop.is_set():
            remaining_ms = merge.clock - feed.clock
            stride_ms = max(_STRIDE_MS, remaining_ms // 64) if feed.clock else remaining_ms
            self._tick(feed.clock + min(remaining_ms, stride_ms))
            if self._outbox.is_full:
                self._save()

    def _warn_of_clock(self) -> None:
        merge = self.merge
        if merge.clock != self._watched_clock or not (
            merge.clock or any(inbox.end for inbox in merge.inboxes.values())
        ):
            self._watched_clock = merge.clock
            self._standstill_at = monotonic() + _STANDSTILL_S + self._feed.timing.wait_ms / 1000
        elif monotonic() >= self._standstill_at:
            self._standstill_at = monotonic() + _STANDSTILL_S
            logger("flocktime.stream").warning(
                "%s: the scan's clock stands still, so no window closes and no timer fires. It waits for partition %d. "
                "Check that partition's leader and in-sync replicas, any open transaction, and this machine's clock",
                self._topic.name,
                merge.slowest(),
            )
        if merge.has_hurried and not self._has_warned:
            self._has_warned = True
            logger("flocktime.stream").warning(
                "%s: more than %s messages were waiting for messages with earlier timestamps, which can now be late. "
                "Correct the clock of the producer that lags, or raise max_delay",
                self._topic.name,
                f"{MOST_AHEAD:,}",
            )

    def _tick(self, ms: int) -> None:
        self._feed.set_clock(ms)
        for _ in self._feed.engine.tick_steps(self._feed.arrival):
            self._lease.renew_if_due()
        self._outbox.take()

    def _feed_next(self) -> bool:
        """Add the next messages to the scan, and return whether there were any."""
        feed = self._feed
        merge = self.merge
        now = _now()
        feed.latest_ms = now.wall_ms + FUTURE_MS
        batches = merge.take(now)
        self._check_waiting()
        for messages in batches:
            self._outbox.messages += len(messages)
            for part in batched(messages, _FED, strict=False):
                for _ in feed.steps(part, None):
                    self._outbox.take(feed.message)
                self._lease.renew_if_due()
        return bool(batches)

    def _throttle(self) -> None:
        crowded = self.merge.crowded(self._paused)
        self._member.pause(crowded - self._paused)
        self._member.resume(self._paused - crowded)
        self._paused = crowded

    def _check_waiting(self) -> None:
        limit = max(self._feed.scanned.max_open, 2 * MOST_AHEAD)
        if self.merge.ahead > limit:
            raise ValueError(
                f"{self.merge.ahead:,} messages of {self._topic.name} wait in memory, because their timestamps are ahead of "
                f"most other messages or of this machine's clock. The limit is {limit:,}. "
                "Correct the clock that is wrong, and pass a greater max_open to results"
            )

    # Storing.

    def _is_save_due(self) -> bool:
        if self._outbox.is_full:
            return True
        elapsed_s = monotonic() - self._saved_at
        if elapsed_s < max(SAVE_S, _SAVING_SHARE * self._saving_s):
            return False
        if any(inbox.end - inbox.position > _POLLED for inbox in self.merge.inboxes.values()):
            return elapsed_s >= LAZY_SAVE_S  # In a backlog, a longer interval writes each state less often.
        return bool(self._outbox) or elapsed_s >= LAZY_SAVE_S

    def _save(self) -> None:
        feed, outbox = self._feed, self._outbox
        feed.engine.check_scan()
        feed.scanned.pack_all()
        outbox.take()
        self._saved_at = began = monotonic()
        if not feed.clock or outbox.is_withheld():
            return
        state = runs.save(feed.engine, repeat=False)
        if len(state) < _LARGE_BYTES or began >= self._check_at:
            decode(state, self._loads)  # Report a missing class now, instead of at the next restart.
            self._check_at = began + _CHECK_S
        self._saving_s = monotonic() - began
        changes = self._states.encode(feed.scanned.take_changes())
        position = resuming.Position.of(self._topic.id, feed.clock, self.merge, self._states.checksum, _now())

        def fill(progress: Progress) -> None:
            outbox.move_to(progress)
            progress.details.clock_ms = feed.settled_ms()
            if feed.scanned.since is not None:
                progress.details.gap_until_ms = max(progress.details.gap_until_ms, feed.timing.ms(feed.scanned.since))
            progress.after_panes += self._transactions.state_changes(changes, is_first=not self._has_checkpoint)

        self._lease.store(StoredCheckpoint(position._asdict(), state), fill)
        self._has_checkpoint = True
        self._saved_at = monotonic()
        for number, offset, _ in position.partitions:
            self._member.store(number, offset, str(OffsetMetadata(self._topic.id, feed.clock, offset, followed=1)), -1)


def _now() -> Now:
    return Now(int(time.time() * 1000), 1000 * monotonic())
