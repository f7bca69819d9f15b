"""The loop of a collector: it takes the lease, reads entries, delivers their outcomes and saves checkpoints."""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Final

from flocktime._backend import Timestamp
from flocktime._process.interrupts import raise_interrupt
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._engine.asides import check_aside, or_default
from flocktime.stream._engine.field_stamps import FIELD
from flocktime.stream._open_windows.sessions import Sessions
from flocktime.stream._saving.format import InvalidState
from flocktime.stream._saving.gaps import refuse_gap
from flocktime.stream._saving.runs import note_lost_states
from flocktime.stream._scan.scanned import Scanned
from flocktime.stream._scan.timers import Timed
from flocktime.stream._stopping import Flag, Stopped
from flocktime.stream._table.setup import check_role
from flocktime.stream._table.store import CHANGED_QUERY, Store
from flocktime.stream._table.transactions import Outdated
from flocktime.stream._warnings import EndlessSessions, Warnings
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis._collecting.checkpoints import Checkpoints, StreamPosition
from flocktime.stream.redis._collecting.following import TableSink
from flocktime.stream.redis._collecting.gaps import Gaps
from flocktime.stream.redis._collecting.lease import Displaced, Lease
from flocktime.stream.redis._collecting.reader import Reader
from flocktime.stream.redis._collecting.resent import Repeats, relabel_late
from flocktime.stream.redis._collecting.scan_gaps import trimmed_until_ms
from flocktime.stream.redis._collecting.sink import CallerSink, Sink
from flocktime.stream.redis._collecting.steps import Steps, awaited
from flocktime.stream.redis._entries import Batch, Decoder, Entry, Origins, RecordsDeleted, is_resent, ms_of
from flocktime.stream.redis._scripts import RESENT
from flocktime.stream.times import WrongTime, microseconds
from flocktime.stream.windows import Session

#: The pause between reads once the collector has caught up with the stream. The collector polls instead of blocking, because
#: reading each event as it arrives would take five times the CPU time.
POLL_S: Final = 0.2
#: After this many milliseconds without an entry, the stream is idle.
IDLE_MS: Final = 1000


class Collector:
    """Runs a query while it holds the lease, and otherwise stands by."""

    def __init__(
        self, lease: Lease, checkpoints: Checkpoints, decoder: Decoder, aside: Callable[[Aside], object] | None
    ) -> None:
        check_aside(aside)
        self._lease = lease
        self._checkpoints = checkpoints
        self._decoder = decoder
        self._aside = or_default(aside)
        self._has_aside = aside is not None
        self._engine, self._reached = checkpoints.empty()
        self._repeats = Repeats(self._engine, self._reached)
        self._gaps: Gaps | None = None
        self._new_sink: Callable[[], Sink] = partial(CallerSink, lease, checkpoints)
        self._has_table = False
        self._is_saved = True
        self._is_delivering = False
        self._has_checked_pane = False
        #: Whether the query is known to fit the entries, even if no record has reached a window. That is known once ``where``
        #: has filtered out an entry without an error, or if the loaded checkpoint already includes entries. While this flag is
        #: false, ``_save`` stores no checkpoint if all records were bad.
        self._has_fitted = False
        self._warnings = Warnings(checkpoints.key)
        self._endless = EndlessSessions("name")

    def store_in(self, store: Store) -> None:
        """Let ``steps`` store the panes instead of yielding them."""
        if not self._has_aside:
            check_role(store, has_numbers=self._engine.unit is not None)
        self._new_sink = partial(TableSink, self._lease, self._checkpoints, store, keeps_asides=not self._has_aside)
        self.note_table()

    def note_table(self) -> None:
        """Record that the panes are written to a table."""
        self._has_table = True

    def steps(self, stop: Flag | None) -> Steps[None]:
        self._lease.stop = stop
        self._sink = self._new_sink()
        with suppress(Stopped):
            while not self._lease.is_stopped():
                try:
                    yield from self._take_over()
                    yield from self._collect()
                except Outdated as error:
                    self._lease.warn("%s", error, every_s=0)
                except Displaced:
                    self._lease.warn(
                        "Redis has lost writes, or a standby has taken over because this loop paused for longer than its lease. "
                        "The query resumes from the stored checkpoint, and its results omit any lost entries",
                        every_s=0,
                    )
                except (InvalidState, RecordsDeleted) as error:
                    note_lost_states(error, self._engine.query)
                    raise

    def leave(self) -> Steps[None]:
        """Release the lease.

        If the caller has left its loop while an outcome was being delivered, first save a checkpoint, so that a restart does
        not repeat the output that was already acknowledged.
        """
        # Do nothing in a forked child. The child inherits this generator, but the lease belongs to the parent.
        if self._lease.process != os.getpid():
            return
        self._lease.is_leaving = True
        try:
            # Save only if the loop has ended during a delivery. At any other point, the engine may have processed only a part
            # of a batch, so its state is not safe to save.
            if self._is_delivering:
                with suppress(Displaced, Stopped):
                    yield from self._save()
        # Only log this error, so that it does not replace the exception that has ended the loop.
        except Exception as error:
            self._lease.warn("cannot save the last checkpoint, so a restart repeats some output: %s", error)
        yield from self._lease.release()

    def _take_over(self) -> Steps[None]:
        self._checkpoints.note_read(self._reached)
        if not (yield from self._lease.claim()):
            # Free the memory of the open windows while this collector stands by.
            self._engine, self._reached = self._checkpoints.empty()
            self._repeats = Repeats(self._engine, self._reached)
            self._sink = self._new_sink()
            # Load the checkpoint as a test, so that an incompatible deployment fails while the old collector still runs.
            yield from self._checkpoints.load()
            self._refuse_if_followed()
            logger("flocktime.stream").info("%s: another collector holds the lease, standing by", self._lease.key)
            while not (yield from self._lease.claim()):
                yield from self._checkpoints.watch()
                yield from self._sink.stand_by(self._engine)
                yield from self._lease.pause()
        self._engine, self._reached = yield from self._sink.resume(self._engine)
        self._refuse_if_followed()
        self._repeats = Repeats(self._engine, self._reached)
        if isinstance(self._engine.windows, Timed):
            self._gaps = Gaps(self._lease, self._engine.windows, self._engine.scale)
            yield from self._gaps.load(self._reached.clock)
        self._engine.windows.is_out_of_time = self._lease.is_renewal_due
        undelivered = len(self._engine.windows.outcomes)
        if not self._has_aside:
            self._sink.claim_asides(self._engine, lambda _: None)
        self._is_saved = len(self._engine.windows.outcomes) == undelivered
        self._has_fitted = self._reached.cursor != StreamPosition.cursor

    def _refuse_if_followed(self) -> None:
        if self._checkpoints.is_followed and not self._has_table:
            command = shlex.join(["redis-cli", "HDEL", self._lease.key, "followed"])
            raise ValueError(
                f"{self._lease.key}: a table follows this name, and would lack the results that this loop fetches. "
                "Pass another name. If the loop writes to that table, pass the source to Table as run. "
                f"To replace follow with this loop for good, stop the table's collectors and run: {command}"
            )

    def _collect(self) -> Steps[None]:
        """Read entries and deliver their outcomes until the collector is stopped.

        A checkpoint includes the undelivered outcomes, so it can be saved between any two deliveries to a slow sink.
        """
        waiting = self._engine.windows.outcomes
        reader = Reader(self._lease, self._reached)
        is_at_end = False
        save_at = 0.0
        while not self._lease.is_stopped():
            if monotonic() >= save_at:
                save_at = yield from self._save_and_trim()
            if waiting:
                if self._lease.is_renewal_due():  # This check avoids creating a generator for each pane.
                    yield from self._lease.renew_if_due()
                began = monotonic()
                self._is_delivering = True
                yield from self._deliver(waiting[0])
                self._is_delivering = False
                del waiting[0]
                self._lease.outlast(monotonic() - began)
                self._is_saved = False
                self._sink.advance(0, is_at_end=is_at_end)
            else:
                if is_at_end:
                    yield POLL_S
                batch = yield from reader.next_batch()
                self._check(batch)
                if self._gaps is not None:
                    yield from self._gaps.note_read(batch.now_ms)
                self._sink.note_batch(batch)
                yield from self._add(batch)
                self._check_query(batch)
                is_at_end = batch.is_last
                self._sink.advance(len(batch.entries), is_at_end=is_at_end)
        yield from self._save()

    def _save_and_trim(self) -> Steps[float]:
        """Do the periodic work, and return the monotonic time at which it is due again."""
        self._check_sessions()
        is_postponed = monotonic() < self._sink.save_at
        if not is_postponed:
            yield from self._save()
        yield from self._checkpoints.trim()
        next_at = monotonic() + self._checkpoints.interval_s
        return min(next_at, self._sink.save_at) if is_postponed else next_at

    def _deliver(self, outcome: Pane | Aside) -> Steps[None]:
        scale = self._engine.scale
        partial_until = self._reached.partial_until
        if isinstance(outcome, Aside):
            yield from awaited(self._aside(outcome))
        elif partial_until and outcome.start <= scale.show(scale.read(_at(partial_until))):
            self._sink.note_omitted(outcome)
            return
        elif not self._has_checked_pane:
            self._checkpoints.check_result(outcome.value)
            self._has_checked_pane = True
        if pane := self._sink.take(outcome):
            yield pane

    def _save(self) -> Steps[None]:
        if self._is_saved:
            return
        report = self._engine.report()
        are_all_bad = (
            self._reached.cursor != StreamPosition.cursor and not self._has_fitted and report.bad == report.records
        )
        # If every entry so far was bad, the query is probably wrong. Save no checkpoint, so that the corrected query reads
        # these entries again.
        windows = self._engine.windows
        objection = None
        if isinstance(windows, Scanned):
            undelivered = len(windows.outcomes)
            windows.pack_all()
            if (
                len(windows.outcomes) > undelivered and not self._has_aside
            ):  # A record has made a large state unpicklable.
                self._sink.claim_asides(self._engine, lambda _: None)
            objection = windows.failures.objection()
        if are_all_bad:
            objection = "all entries have been bad"
        if objection:
            place = "the calls of aside" if self._has_aside else "flocktime_asides"
            self._lease.warn("%s, so no checkpoint is stored. For the errors, see %s", objection, place)
            return
        yield from self._sink.save(self._engine, self._reached)
        self._is_saved = True
        # Do not withhold this checkpoint too: a correct query with a rare filter would stall if its first match is bad.
        matches = report.records - self._engine.omitted
        if matches > 0 and report.bad == matches:
            self._warnings.bad_matches_stored(report.bad)

    def _check(self, batch: Batch) -> None:
        """Raise ``RecordsDeleted`` if unread entries were deleted, and warn if arrival times are behind the log clock."""
        reached = self._reached
        first_ms = ms_of(batch.entries[0][0]) if batch.entries else None
        if reached.position < 0:
            reached.position = batch.deleted
            if batch.deleted and isinstance(self._engine.query, ScanDefinition):
                cause = f"{self._lease.key} has no checkpoint with states, and {self._lease.stream!r} was trimmed"
                refuse_gap(self._engine, trimmed_until_ms(batch), RecordsDeleted, cause)
            elif batch.deleted:
                self._omit_windows_until(trimmed_until_ms(batch))
                # Make sure that ``partial_until`` is saved, even if no entry follows. Otherwise a restart would compute a later
                # value, and omit more windows.
                self._is_saved = False
        if not batch.follows(reached.position):
            raise RecordsDeleted(
                f"entries of {self._lease.stream!r} after {reached.cursor} were deleted before they were read, or the stream was "
                f"replaced. {CHANGED_QUERY}. "
                f"To discard {self._engine.query._contents} and start at the oldest entry, "
                f"run: {self._checkpoints.reset_command}"
            )
        behind_ms = reached.clock - min(batch.now_ms, first_ms or batch.now_ms)
        if behind_ms > 1000:
            self._lease.warn(
                "Redis's clock was set back, or a producer chooses its own ids. Arrivals are %.0f s behind the log clock, "
                "so windows may close late, and events may become asides",
                behind_ms / 1000,
            )

    def _check_query(self, batch: Batch) -> None:
        """Warn if the query does not seem to fit the entries."""
        engine = self._engine
        if engine.omitted == engine.windows.records > 0:
            is_idle = batch.is_last and batch.now_ms - ms_of(self._reached.cursor) >= IDLE_MS
            self._warnings.all_omitted(engine.omitted, is_idle=is_idle, effect="only a new name reads them again")

    def _check_sessions(self) -> None:
        windows = self._engine.windows
        if isinstance(windows, Sessions) and (oldest := windows.oldest(self._engine.clock)):
            self._endless.check(oldest.key, windows.seconds_of(oldest), f"its state stays in {self._lease.key}")

    def _omit_windows_until(self, trimmed_ms: int) -> None:
        """Omit the windows that may lack entries which were trimmed before the first read.

        The panes of those windows would be incomplete, and would overwrite any complete results that an earlier run has stored.
        """
        windowed = self._engine.query.windowed
        reach_us = 0 if windowed.stream.time is None else microseconds(windowed.stream.max_lead)
        if isinstance(windowed.window, Session):
            reach_us += microseconds(windowed.window.gap)
        self._reached.partial_until = trimmed_ms + math.ceil(reach_us / 1000)
        self._lease.warn(
            "there is no checkpoint, and the stream was trimmed. Windows that start by %s may be incomplete, and are omitted",
            _at(self._reached.partial_until).to_datetime(),
            every_s=0,
        )

    def _add(self, batch: Batch) -> Steps[None]:
        reached = self._reached
        origins = Origins(self._engine.windows.records)
        records = self._records(batch, origins)
        end = reached.position + len(batch.entries)
        while reached.position < end:
            self._is_saved = False
            # If the first record that passes the query's filters has an invalid time, the engine emits that record as an aside
            # and also raises ``WrongTime``. The aside already reports the problem, so ignore the error. The ``while`` loop then
            # continues with the next record.
            with suppress(WrongTime):
                yield from self._keeping_lease(self._engine.steps(records, pauses=False))
        self._engine.check_scan()
        # If the collector has caught up, advance the log clock to Redis's current time. Otherwise no window would close on an
        # idle stream. This does not change the results, because Redis gives each future entry an id of at least that time. The
        # next entry would therefore close the same windows, for example when a restarted collector reads the entries again.
        if batch.is_last:
            reached.clock = max(reached.clock, batch.now_ms)
        yield from self._keeping_lease(self._engine.tick_steps(_at(reached.clock)))
        if origins.has_resent:
            # A user's function that stores the late events must not lose any, so it sees "resent" only for a scan's repeats.
            are_all_doubtful = not self._has_aside and self._sink.may_include_lost_events()
            is_doubtful = is_resent if are_all_doubtful else self._repeats.is_possible
            relabel_late(self._engine.windows.outcomes, origins, is_doubtful)
        if not self._has_aside:
            self._sink.claim_asides(self._engine, origins.entry_of)

    def _keeping_lease(self, work: Iterator[None]) -> Steps[None]:
        """Let the engine work, and renew the lease whenever the engine yields, which it does between the keys of a window."""
        began = monotonic()
        for _ in chain(work, [None]):
            if self._lease.is_renewal_due():
                yield from self._lease.renew_after_work(monotonic() - began)
                began = monotonic()

    def _records(self, batch: Batch, origins: Origins) -> Iterator[tuple[Timestamp, object]]:
        """Yield each record that passes ``where``, with its arrival time. Advance the stream position for every entry."""
        reached = self._reached
        decoder = self._decoder
        arrival = _at(reached.clock)
        added = origins.added
        field_stamps = self._engine.field_stamps
        for entry in batch.entries:
            entry_id, parts = entry
            reached.cursor = entry_id
            reached.position += 1
            if len(parts) == 4:  # This is a fast path for the two fields that a ``Writer`` stores.
                fields = {parts[0]: parts[1], parts[2]: parts[3]}
            else:
                fields = dict(zip(parts[::2], parts[1::2], strict=True))
                if is_resent(entry):
                    del fields[RESENT]
                    origins.has_resent = True
            if field_stamps is not None:
                field_stamps.of_entry = fields.get(FIELD)
            record: object = fields
            try:
                if (ms := ms_of(entry_id)) > reached.clock:
                    arrival = _at(ms)
                    reached.clock = ms
                record = decoder.record(fields)
                if decoder.where is not None and not decoder.where(record):
                    self._has_fitted = True
                    continue
                if origins.has_resent and self._must_withhold(entry, arrival, record):
                    if all(is_wanted(record) for is_wanted in self._engine.query.windowed.stream._filters):
                        self._put_aside(Aside(record, None, "resent"), entry, origins)
                    continue
            except Exception as error:
                raise_interrupt(error)
                self._put_aside(Aside(record, None, "bad", error=error), entry, origins)
            else:
                added.append(entry)
                yield arrival, record

    def _must_withhold(self, entry: Entry, arrival: Timestamp, record: object) -> bool:
        """Whether the query could count this entry's event twice. ``resent.py`` explains why."""
        has_event_time = self._engine.query.windowed.stream.time is not None
        if isinstance(self._engine.windows, Scanned):
            repeats = self._repeats
            return repeats.is_possible(entry) and (not has_event_time or repeats.may_be_included(arrival, record))
        return is_resent(entry) and not has_event_time and self._sink.may_include_lost_events()

    def _put_aside(self, aside: Aside, entry: Entry, origins: Origins) -> None:
        self._engine.windows.outcomes.append(aside)
        origins.undecoded[id(aside)] = entry


def _at(ms: int) -> Timestamp:
    return Timestamp(1000 * ms)
