"""The sink of ``Table.follow``. It stores each checkpoint in the table's database, and then copies it to Redis."""

from __future__ import annotations

import math
import shlex
from contextlib import suppress
from dataclasses import asdict
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._process.monotonic import monotonic
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._engine.asides import log_some
from flocktime.stream._engine.engine import Engine
from flocktime.stream._open_windows.sessions import Sessions
from flocktime.stream._saving.damage import Damage, checked_field, is_number
from flocktime.stream._scan.scanned import Scanned
from flocktime.stream._stopping import LEASE_S, Stopped
from flocktime.stream._table.aside_cells import described, record_json
from flocktime.stream._table.asides import ADVICE
from flocktime.stream._table.outline import Outline
from flocktime.stream._table.overwrites import Overwrites
from flocktime.stream._table.progress import Progress, ProgressDetails, StoredCheckpoint, column_of
from flocktime.stream._table.statements import DEMOTED, EARLY_STOPGAP, STOPGAP
from flocktime.stream._table.store import CHANGED_QUERY, Store
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.checkpoints import (
    LATEST_MS,
    LONGEST_PAUSE_S,
    VERSION,
    Checkpoints,
    StreamPosition,
    checked_entry_id,
    checked_time,
)
from flocktime.stream.redis._collecting.choice import Choice, Facts, choose
from flocktime.stream.redis._collecting.database_states import ACCEPTED, database_offer, forget_loss, position_in_stream
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.other_table import OtherTableCheck, identify, table_field
from flocktime.stream.redis._collecting.renewal import Renewal
from flocktime.stream.redis._collecting.scan_gaps import check_losses
from flocktime.stream.redis._collecting.sink import EntryOf
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.redis._entries import (
    Batch,
    RecordsDeleted,
    identity_of,
    is_failed_step,
    ms_of,
    with_id,
    with_record,
)
from flocktime.stream.times import microseconds

#: The limit for the average rate at which checkpoints are written to the database. The larger the state, the less often it is
#: saved. The limit exists because each checkpoint adds to the database's write-ahead log, replication traffic and archive.
STATE_BYTES_PER_S: Final = 50_000


class TableSink:
    """A ``Sink`` that stores the panes, the progress and the checkpoint in one database."""

    # ``resume`` sets these attributes whenever the collector acquires the lease. ``_engine`` and ``_reached`` are the same
    # objects that the collector uses, so they change as the collector reads.
    _engine: Engine
    _reached: StreamPosition
    _transactions: Transactions
    _progress: Progress

    def __init__(self, lease: Lease, checkpoints: Checkpoints, store: Store, *, keeps_asides: bool) -> None:
        self._lease = lease
        self._checkpoints = checkpoints
        self._store = store
        self._keeps_asides = keeps_asides
        self._log = log_some(ADVICE)
        self.save_at = 0.0
        #: The monotonic time at which a commit without a checkpoint also updates ``kept_from_ms``.
        self._search_at = 0.0
        self._overwrites: Overwrites | None = None
        self._has_caught_up = False
        self._other_table = OtherTableCheck(lease, store)

    def stand_by(self, engine: Engine) -> Steps[None]:
        yield from self._other_table.look(has_numbers=engine.unit is not None)

    def resume(self, _abandoned: Engine) -> Steps[tuple[Engine, StreamPosition]]:
        self._overwrites = None
        self._has_caught_up = False
        self._engine, self._reached = yield from self._checkpoints.load()
        self._transactions = Transactions(
            self._store, self._engine.query.windowed.stream, self._lease.is_stopped, keeps_asides=self._keeps_asides
        )
        with self._transactions.undoing_claim_if_damaged(), self._transactions.reading(0):
            self._progress, stored = self._transactions.claim([0])[0]
            # Check that this collector still holds the lease, because ``claim`` may have waited a long time for the database. If
            # another collector has taken over meanwhile, the loaded checkpoint is stale, and this call raises ``Displaced``.
            yield from self._lease.run_as_owner(scripts.RENEW)
            facts = yield from self._facts(stored)
            self._progress.details.describe(Outline.of(f"redis:{self._lease.stream}", self._engine.query.windowed))
            identify(self._progress)
            choice = choose(facts)
            # Check before ``_apply`` replaces the database's checkpoint, which may be the last copy of a scan's states.
            yield from self._check_losses(choice, facts)
            yield from self._apply(choice, facts, stored)
            self._begin_overwrites()
        if self._keeps_asides and choice in (Choice.DATABASE, Choice.FIRST_START):
            yield from self._delete_previous_asides()
        return self._engine, self._reached

    def note_batch(self, batch: Batch) -> None:
        # A failover can also have lost entries that this collector has not reached yet.
        gap_until_ms = max(batch.now_ms, self._reached.clock)
        if batch.entries and self._reached.cursor == StreamPosition.cursor:
            oldest_ms = ms_of(batch.entries[0][0])
            self._note_old_rows(oldest_ms, max(batch.now_ms, batch.latest_ms))
            # An emptied Redis reports no deletion, so even the oldest entry can follow a gap.
            if oldest_ms > self._progress.details.loss_ms:
                gap_until_ms = oldest_ms
        windows = self._engine.windows
        if isinstance(windows, Scanned) and windows.since is not None:  # The scan has no rows before that time.
            gap_until_ms = max(gap_until_ms, int(1000 * self._engine.scale.seconds(windows.since)))
        self._end_gap(gap_until_ms)

    def note_omitted(self, pane: Pane) -> None:
        self._progress.note_omitted(pane.end)
        if self._keeps_asides:
            error = RecordsDeleted(f"Redis has deleted entries that the window of {described(pane.key)} may need")
            self._progress.kept.add_without_record(Aside(None, None, "bad", ((pane.start, pane.end),), error=error))

    def may_include_lost_events(self) -> bool:
        """Whether Redis has ever lost entries that this table had received. If not, no row includes a resent event yet."""
        return bool(self._progress.details.loss_ms)

    def claim_asides(self, engine: Engine, entry_of: EntryOf) -> None:
        """Move the asides from the engine to the next transaction, because an aside in a checkpoint has lost its entry."""
        outcomes = engine.windows.outcomes
        if Aside not in map(type, outcomes):
            return
        kept = self._progress.kept
        for place in range(len(outcomes)):
            outcome = outcomes.popleft()
            if isinstance(outcome, Pane):
                kept.add_failures(outcome)
                outcomes.append(outcome)
                continue
            if entry := entry_of(outcome):
                kept.add_entry(with_record(outcome, entry), entry[0], identity_of(entry))
                outcome = with_id(outcome, entry)
            elif is_failed_step(outcome):
                kept.add_entry(outcome, None, f"{outcome.position} {record_json(outcome.record)}")
            elif outcome.record is None:
                kept.add_without_record(outcome)
            else:  # A collector that did not store its asides has left this one in its checkpoint.
                kept.add_entry(outcome, None, f"{self._reached.cursor} {place} {record_json(outcome.record)}")
            self._log(outcome)
            self.take(outcome)

    def take(self, outcome: Pane | Aside) -> None:
        if isinstance(outcome, Aside):
            self._progress.counts[column_of(outcome)] += 1
        elif self._is_stopgap(outcome):
            self._progress.pending.add(outcome, EARLY_STOPGAP if outcome.kind == "early" else STOPGAP)
        else:
            self._progress.pending.add(outcome)
            if self._overwrites is not None:
                self._overwrites.add(outcome)

    def advance(self, entries: int, *, is_at_end: bool) -> None:
        """Commit if the collector has caught up, or if a commit is due.

        While the collector works through a backlog, panes accumulate in memory between commits. That saves writes, because a
        pane is never written if a later pane replaces it before the next commit.
        """
        progress = self._progress
        progress.counts["records"] += entries
        self._has_caught_up = is_at_end and not self._engine.windows.outcomes
        if progress.is_due() or (self._has_caught_up and progress.pending):
            self._commit()

    def save(self, engine: Engine, reached: StreamPosition) -> Steps[None]:
        """Store a checkpoint in the database, and then copy it to Redis.

        The order matters: once Redis has the copy, the entries before the checkpoint can be trimmed.
        """
        state = self._checkpoints.state_of(engine)
        self.save_at = monotonic() + min(len(state) / STATE_BYTES_PER_S, LONGEST_PAUSE_S)
        position = {"version": VERSION, **asdict(reached)}
        if not reached.includes_lost_until:  # Only a scan that has continued from its database needs these fields.
            del position["includes_lost_until"], position["includes_lost_records"]
        self._commit(StoredCheckpoint(position, state))
        yield from self._checkpoints.save(state, reached, followed=reached.cursor)

    def _delete_previous_asides(self) -> Steps[None]:
        """Delete the previous collector's open batch if its entries are read again.

        ``choose`` has checked the last entry that was read, but a producer's ``MAXLEN`` can have deleted the first ones.
        """
        batch = self._progress.previous_batch
        if batch is None:
            return
        if batch.first is not None and not (yield from self._lease.run(scripts.CONTAINS, batch.first)):
            return
        if self._reached.position >= 0:
            reply = yield from self._lease.run_as_owner(scripts.READ, self._reached.cursor)
            if not Batch.from_reply(reply).follows(self._reached.position):
                return  # The collector raises ``RecordsDeleted`` next, so it does not read the asides' entries.
        for _ in self._transactions.delete_asides(self._progress, batch):
            yield from self._lease.renew_if_due()
            if self._lease.is_stopped():
                raise Stopped

    def _end_gap(self, until_ms: int) -> None:
        """End the gap, if there is one."""
        details = self._progress.details
        if not details.gap_until_ms:
            details.gap_until_ms = until_ms

    def _note_old_rows(self, oldest_ms: int, latest_ms: int) -> None:
        """If the table has rows although ``follow`` has never read an entry, let the new results replace those rows."""
        details = self._progress.details
        # After Redis has lost writes, ``read_cursor`` can be back at the beginning, but ``_note_loss`` has chosen the rows.
        if self._progress.was_empty or details.read_cursor != StreamPosition.cursor or details.loss_ms:
            return
        details.old_rows_from_ms = oldest_ms
        lead_ms = microseconds(self._engine.query.windowed.stream.max_lead) // 1000
        details.old_rows_until_ms = min(latest_ms + lead_ms + 1, LATEST_MS)
        self._begin_overwrites()
        self._lease.warn(
            "the table has rows, but no progress, so the query begins at the oldest entry. "
            "Each row stays until a different result replaces it",
            every_s=0,
        )

    def _begin_overwrites(self) -> None:
        details = self._progress.details
        if not details.old_rows_until_ms:
            return
        windows = self._engine.windows
        self._overwrites = Overwrites(
            self._progress,
            # A window that had closed before the oldest entry got its events from an earlier stream, so its row stays.
            ends_after=self._bound(details.old_rows_from_ms, windows.delay),
            starts_by=self._bound(details.old_rows_until_ms),
            has_sessions=isinstance(windows, Sessions),
        )
        # The previous collector may have stopped before these panes turned out to be the last panes of their windows.
        partial_until = self._reached.partial_until
        for pane in windows.latest_panes():
            if not partial_until or pane.start > self._bound(partial_until):
                self._overwrites.add(pane)

    def _commit(self, checkpoint: StoredCheckpoint | None = None) -> None:
        details = self._progress.details
        reached = self._reached
        began = monotonic()
        if not self._engine.windows.outcomes:
            details.clock_ms = max(details.clock_ms, self._settled_ms())
            if checkpoint is not None or began >= self._search_at:
                self._note_oldest_session()
        if reached.position >= details.read_position:
            details.read_position = reached.position
            details.read_cursor = reached.cursor
        if self._overwrites is not None:
            windows = self._engine.windows
            expired_until = self._bound(reached.clock, windows.keep)
            self._overwrites.prepare_commit(windows.outcomes, expired_until, has_caught_up=self._has_caught_up)
        with Renewal(self._lease) as renewal:
            self._transactions.commit({self._progress: checkpoint}, on_slow=renewal.start)
        self._lease.table = table_field(self._progress)
        # Lengthen the lease if this commit was slow. The duration is capped, so that a commit that has waited through a
        # database outage does not cause a very long lease.
        self._lease.outlast(min(monotonic() - began, LEASE_S))

    def _settled_ms(self) -> int:
        """Return the log clock up to which all windows have closed. It lags while a scan waits for delayed records."""
        engine = self._engine
        lag = engine.clock - engine.windows.settled(engine.clock)
        return self._reached.clock - math.ceil(1000 * engine.scale.seconds(lag))

    def _note_oldest_session(self) -> None:
        """Update ``kept_from_ms``. That visits all sessions, so it is done only about as often as a checkpoint is saved."""
        self._search_at = monotonic() + 2 * self._checkpoints.interval_s
        engine = self._engine
        sessions = engine.windows
        if not isinstance(sessions, Sessions) or not self._reached.clock:
            return
        # A delayed record can still open a session that starts this early.
        start = engine.clock - sessions.keep - sessions.step
        if oldest := sessions.oldest(engine.clock):
            start = min(start, oldest.start)
        self._progress.details.kept_from_ms = int(1000 * engine.scale.seconds(start))

    def _facts(self, stored: StoredCheckpoint | None) -> Steps[Facts]:
        """Ask Redis for the remaining facts that ``choose`` needs."""
        details = self._progress.details
        _check_details(details)
        followed, accepted = yield from self._lease.run(scripts.LOAD, "followed", ACCEPTED)
        is_accepted = accepted and isinstance(self._engine.query, ScanDefinition)
        is_entry_missing = False
        if details.read_position > 0:
            is_entry_missing = not (yield from self._lease.run(scripts.CONTAINS, details.read_cursor))
        return Facts(
            in_redis=self._reached,
            followed=None if followed is None else followed.decode(errors="replace"),
            in_database=None if stored is None else _position_of(stored),
            progress=details,
            is_entry_missing=is_entry_missing,
            has_rows=not self._progress.was_empty,
            accepted_clock=accepted.decode(errors="replace") if is_accepted else None,
        )

    def _check_losses(self, choice: Choice, facts: Facts) -> Steps[None]:
        """Raise ``RecordsDeleted`` if a scan's states would lack events, and no operator has accepted that."""
        if choice is Choice.DATABASE_AFTER_LOSS:
            return
        details = facts.progress
        earlier = StreamPosition()
        if choice is Choice.SOURCE_LOST_WRITES:
            earlier = StreamPosition(details.read_cursor, details.read_position, details.clock_ms)
        newer = facts.newer_in_database()
        offer = database_offer(self._lease, newer, details.read_position) if newer else ""
        yield from check_losses(self._lease, self._engine, self._reached, earlier, offer)

    def _apply(self, choice: Choice, facts: Facts, stored: StoredCheckpoint | None) -> Steps[None]:
        """Act on the result of ``choose``. At this point, the engine contains Redis's checkpoint."""
        match choice:
            case Choice.FIRST_START:
                # An earlier query that rejected all entries may have advanced the log clock in the stored progress, without
                # storing any row or checkpoint. So if the table is empty, reset that clock. Otherwise ``complete_until`` would
                # report results as complete before this query has computed them.
                if not facts.has_rows:
                    self._progress.details.clock_ms = 0
                self._progress.details.begin_gap()
            case Choice.DATABASE:
                self._engine, self._reached = self._restored(stored)
            case Choice.DATABASE_BEHIND:
                self._engine, self._reached = self._restored(stored)
                yield from self._check_gap(facts.in_redis, is_entry_missing=facts.is_entry_missing)
                # Move Redis's checkpoint back now. Otherwise the next trim could delete the entries that must be read again.
                yield from self.save(self._engine, self._reached)
            case Choice.SOURCE:
                yield from self.save(self._engine, self._reached)
            case Choice.SOURCE_AFTER_GAP:
                self._warn_of_skipped_entries()
                self._progress.details.begin_gap()
                yield from self.save(self._engine, self._reached)
            case Choice.SOURCE_LOST_WRITES:
                self._note_loss()
                yield from self.save(self._engine, self._reached)
            case Choice.DATABASE_AFTER_LOSS:
                self._engine, saved = self._restored(stored)
                records = self._engine.windows.records
                self._reached = yield from position_in_stream(self._lease, saved, facts.in_redis, records)
                self._note_loss()
                yield from self.save(self._engine, self._reached)
                yield from forget_loss(self._lease)

    def _warn_of_skipped_entries(self) -> None:
        self._lease.warn(
            "follow has not read the entries from %s to %s. Unless a loop has stored their results in this table, "
            "they are missing, and a new name with a new table computes them",
            self._progress.end_of_results(),
            _time_of(self._reached),
            every_s=0,
        )

    def _restored(self, stored: StoredCheckpoint | None) -> tuple[Engine, StreamPosition]:
        # The database has no checkpoint: it is new, or was restored to a time before the first checkpoint.
        if stored is None:
            return self._checkpoints.empty()[0], StreamPosition(position=0)
        return self._checkpoints.restore(stored.position, stored.state)

    def _check_gap(self, in_redis: StreamPosition, *, is_entry_missing: bool) -> Steps[None]:
        """Check that the results which the database lacks can be computed again, and log a warning about those results.

        The database lacks results if it is new or has lost writes. Its checkpoint is then behind ``in_redis``.

        Raises:
            RecordsDeleted: The stream no longer contains all entries that those results need.
        """
        since = self._progress.end_of_results()
        until = _time_of(in_redis)
        # The missing results normally end at Redis's checkpoint. But a previous collector may have moved that checkpoint back,
        # and stopped while it was computing those results again. If the checkpoint is older than the table's results, the end
        # of the missing period is therefore unknown, and the message gives only its start.
        period = f"after {since}" if in_redis.clock < self._progress.details.clock_ms else f"from {since} to {until}"
        gap = f"the table lacks the results {period}, because its database has lost writes or is new"
        batch = Batch.from_reply((yield from self._lease.run_as_owner(scripts.READ, self._reached.cursor)))
        has_redis_lost_writes = is_entry_missing and self._progress.details.read_position > batch.deleted
        # The position is -1 if the checkpoint was stored before the first read.
        if has_redis_lost_writes or not batch.follows(max(self._reached.position, 0)):
            command = shlex.join(["redis-cli", "HDEL", self._lease.key, "followed"])
            raise RecordsDeleted(
                f"{gap}, and {self._lease.stream!r} no longer contains all their entries. Restore a newer backup. "
                "If another table already follows this name, pass another name. "
                f"{CHANGED_QUERY}. "
                f"To skip all these results but keep {self._engine.query._contents}, run: {command}\n"
                "To compute the windows that begin after the oldest entry, and omit all that begin earlier, "
                f"run: {self._checkpoints.reset_command}"
            )
        self._lease.warn("%s. They are computed again", gap, every_s=0)

    def _note_loss(self) -> None:
        """Log that Redis has lost writes, and let new results replace the rows of the windows that have not expired.

        Those rows are *demoted*: they get the revision ``DEMOTED``, which is lower than the revision of any ordinary pane.

        The caller must save a checkpoint next, which commits the demotion in the same transaction. Without that checkpoint,
        each later collector would detect the same loss and repeat the demotion, which scans the whole table.
        """
        details = self._progress.details
        reached = self._reached
        details.loss_ms = checked_time(vars(details), "clock_ms")
        details.begin_gap()
        details.old_rows_until_ms = 0  # A pane that lacks the lost events must not overwrite a row.
        expired = self._bound(details.loss_ms, self._engine.windows.keep)
        self._lease.warn(
            "Redis has lost the checkpoint or entries up to %s. The rows that end by %s stay as they are. "
            "Later rows get the revision %d, and keep it until a new result replaces them, which can lack the lost events",
            details.read_cursor,
            expired,
            DEMOTED,
            every_s=0,
        )
        self._progress.demote(expired)
        if reached.position < 0:
            self._progress.counts.clear()
        details.read_position = reached.position
        details.read_cursor = reached.cursor

    def _is_stopgap(self, pane: Pane) -> bool:
        """Whether this pane is a *stopgap*, which must not overwrite a row that its window had before Redis lost writes.

        A pane is a stopgap if it was already due before the loss. The existing row may include lost events, which this pane
        lacks. If the window has no row, the stopgap is stored.
        """
        if not self._progress.details.loss_ms:
            return False
        windows = self._engine.windows
        ticks = windows.keep if pane.kind == "late" else windows.delay
        return bool(pane.end <= self._bound(self._progress.details.loss_ms, ticks))

    def _bound(self, ms: int, ticks_before: float = 0) -> Any:
        """Convert a time to the type of ``pane.end``, after subtracting a duration in the engine's time unit."""
        scale = self._engine.scale
        return scale.show(scale.read(Timestamp(1000 * ms)) - ticks_before)


def _check_details(details: ProgressDetails) -> None:
    """Raise ``Damage`` if a detail that only Redis uses is invalid."""
    stored = vars(details)
    if checked_field(stored, "read_position", is_number, "a number of entries") > 0:
        checked_entry_id(stored, "read_cursor")
    if details.loss_ms:
        checked_time(stored, "loss_ms")
    if details.old_rows_until_ms:
        checked_time(stored, "old_rows_from_ms")
        checked_time(stored, "old_rows_until_ms")


def _position_of(stored: StoredCheckpoint) -> StreamPosition:
    """Extract the stream position from the database's checkpoint, for ``choose``.

    Unknown and missing keys are tolerated, because a newer version of flocktime may have written the checkpoint.
    ``Checkpoints.restore`` later raises a clear error for such a checkpoint, and for a value of the wrong type.
    """
    found = StreamPosition(cursor=stored.position.get("cursor", StreamPosition.cursor))
    if is_number(stored.position.get("position")):
        found.position = stored.position["position"]
    with suppress(Damage):
        found.clock = checked_time(stored.position, "clock")
    return found


def _time_of(reached: StreamPosition) -> str:
    return str(Timestamp(1000 * reached.clock).to_datetime())
