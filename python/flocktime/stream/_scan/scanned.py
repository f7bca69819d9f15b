"""The windows of ``Stream.scan``: tumbling windows that pass each key's state on to the next window.

This module decides which window a record joins, closes the windows that are due, and saves them. State changes follow
"Signal handlers" in ARCHITECTURE.md.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._process.log import logger
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._open_windows.base import OutOfTime, Panes
from flocktime.stream._scan.closings import HORIZON_S, Closings
from flocktime.stream._scan.entries import NEVER_STEPPED, Entry, entry_for
from flocktime.stream._scan.failures import Failures, release_frames
from flocktime.stream._scan.key_steps import WHOLE_BATCH, KeySteps
from flocktime.stream._scan.states import Row
from flocktime.stream.outcomes import Pane
from flocktime.stream.times import AFTER_ALL, BEFORE_ALL, Microseconds, Numbers

#: Keys are retired this often during one period of ``expire``, and forgotten this often during one horizon.
_SWEEPS: Final = 8
#: A warning is logged when the keys reach this share of ``max_open``.
_CROWDED: Final = 0.8


class Scanned(KeySteps):
    """The states of a scan, and the records that wait for their window to close.

    Attributes:
        open: The number of keys that have a state or a waiting record.
        since: Records before this time are ignored. It is in ticks of epoch 0, or ``None``.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds | Numbers, max_open: int, *, is_batch: bool) -> None:
        super().__init__(scan, scale, max_open, is_batch=is_batch)
        self.since = None if scan.since is None else scale.moved(scale.read(scan.since), 0)
        self.closings = Closings(scale, self.step, self.delay)
        #: Open windows that need no check of a record's time. That holds until ``due``, so ``advance`` empties the set.
        self._accepting: set[int] = set()
        self._warn_from = _CROWDED * max_open
        # A sweep also visits the waiting records, so it must not run more often than they change.
        self._retire_every = max(scale.ticks(scan.expire or 0) // _SWEEPS, self.step, self.delay)
        self._forget_every = scale.ticks(HORIZON_S) // _SWEEPS
        self._retire_at = AFTER_ALL if scan.expire is None else BEFORE_ALL
        self._forget_at = BEFORE_ALL
        self.due = self._sweep_at = AFTER_ALL if is_batch else BEFORE_ALL

    def add(self, record: Any, time: Any, number: Any, key: Any, clock: Any, stamp: Timestamp | None = None) -> None:  # noqa: PLR0917
        """Let a record wait in its window, or set ``missed``. If an exception occurs, nothing changes."""
        entry = entry_for(record, time, stamp, self.records)
        if number in self._accepting:  # the fast path
            waiting = self.slices[number]
            if entries := waiting.get(key):
                entries += (entry,)
                self.records += 1
                return
            states = self._states
            if key in states.live or len(states.live) < self._warn_from:
                if key not in states.live:
                    states.revive(key, time)
                    self.open += 1
                waiting[key] = [entry]
                self.records += 1
                return
        self._add_checked(entry, int(number), key, clock)  # ``int`` raises ValueError if the record's time is NaN.

    def _add_checked(self, entry: Entry, own: int, key: Any, clock: Any) -> None:
        time = entry[0]
        states = self._states
        closings = self.closings
        if self.since is not None and self._scale.moved(time, 0) < self.since:
            self.ignored += 1
            self.records += 1
            return
        if self._is_batch:
            number = WHOLE_BATCH
        else:
            number = closings.window_for(own, clock)
            if number != own and self._reject_if_late(entry, own, number, key, clock):
                return
        if key not in states.live:
            if len(states.live) >= self.max_open:
                self.missed = "full", (self._bounds(own)[:2],)
                return
            if len(states.live) >= self._warn_from:
                self._warn_of_limit()
            states.revive(key, time)
            self.open = len(states.live)
        if not self._is_batch and closings.note_arrival(number, time, clock):
            self.due = clock
        if number not in self.slices:
            due = closings.add(number)
            if due < self.due:  # noqa: PLR1730  # min() is slower
                self.due = due
            self.slices[number] = {}
        elif not self._is_batch:
            self._accept_if_calm(number, clock)
        entries = self.slices[number].setdefault(key, [])
        entries += (entry,)
        self.records += 1

    def _reject_if_late(self, entry: Entry, own: int, first_open: int, key: Any, clock: Any) -> bool:
        """Set ``missed`` if a record whose own window has closed cannot join the first open window either."""
        time, stamp = entry[:2]
        states, closings = self._states, self.closings
        trusted = closings.trusted(clock)
        if not closings.is_beyond_horizon(own, trusted):
            needs_dropped_state = states.needs_dropped_state(key, time, trusted - closings.state_reach)
            if not needs_dropped_state and not states.has_passed(key, time, stamp):
                return False
            # The rest of this writer's backlog may follow, so a late record prolongs a pause too.
            if first_open in self.slices and closings.note_arrival(first_open, time, clock):
                self.due = clock
        self.missed = "late", (self._bounds(own)[:2],)
        return True

    def _warn_of_limit(self) -> None:
        self._warn_from = self.max_open
        logger("flocktime.stream").warning(
            "the scan has %s keys. At max_open=%s, it rejects the records of new keys. "
            "Raise max_open, set expire, or let step return the state None for a finished key, with initial=None",
            f"{len(self._states.live):,}",
            f"{self.max_open:,}",
        )

    def _accept_if_calm(self, number: int, clock: Any) -> None:
        """Open the fast path to a window, for as long as none of its records can need a check."""
        is_after_since = self.since is None or self.since <= self._scale.moved(number * self.step, 0)
        if is_after_since and self.closings.is_calm(number, clock):
            self.due = min(self.due, self.closings.heard_until)
            self._accepting.add(number)

    def advance(self, clock: Any, most: int = 0) -> bool:
        closings, limit = self.closings, len(self.outcomes) + most
        self._accepting.clear()
        latest = clock
        if closings.gaps:
            clock = closings.trusted(clock)
        while closings.numbers and (closes_at := closings.begin_closing(clock)) <= clock:
            if most and len(self.outcomes) >= limit:
                self.due = closes_at
                return False
            try:
                if self._is_batch:
                    self._close_batch()
                else:
                    self._close(closings.numbers[0])
            except OutOfTime:
                self.due = closes_at
                return False
            closings.end_closing()
            while self._errors:
                release_frames(self._errors.pop(), sys.exception())
        if self._sweep_at <= clock < AFTER_ALL:
            self._sweep(clock)
        self.open = len(self._states.live)
        self.due = closes_at if closings.numbers and closes_at < self._sweep_at else self._sweep_at
        if clock < latest:
            self.due = min(until for until in closings.gaps.values() if until > latest)
        return True

    def settled(self, clock: Any) -> Any:
        """Return the log clock as it would be without a pause: every window that was due by that time has closed."""
        numbers, clock = self.closings.numbers, self.closings.trusted(clock)
        return min(clock, self.closings.due(numbers[0]) - 1) if numbers else clock

    def _sweep(self, clock: Any) -> None:
        """Retire and forget keys. That happens at fixed times, so that ticks make no difference."""
        if self._retire_at <= clock:
            now = clock // self._retire_every * self._retire_every
            self._retire_expired(now)
            self._retire_at = now + self._retire_every
        if self._forget_at <= clock:
            now = clock // self._forget_every * self._forget_every
            self._states.forget(now - self.closings.reach, now - self.closings.state_reach)
            self._forget_at = now + self._forget_every
        self._sweep_at = min(self._retire_at, self._forget_at)

    def _retire_expired(self, now: Any) -> None:
        """Retire the keys whose states have expired for every punctual record. This changes no output."""
        states, waiting = self._states, self._waiting_keys()
        for key in states.expired(now - self.delay - self.step):
            if key not in waiting:
                self._pack(key)
                if carried := states.live.get(key):
                    states.retire(key, carried)

    def _waiting_keys(self) -> set[Any]:
        return {key for waiting in self.slices.values() for key, entries in waiting.items() if entries}

    def latest_records(self) -> dict[Any, tuple[Any, int]]:
        """Return the time and the timestamp up to which each known key has been stepped."""
        return {key: carried[:2] for key, carried in (self._states.retired | self._states.live).items()}

    def track_changes(self) -> None:
        """Omit the states from saved runs, because the caller stores the result of ``take_changes`` instead."""
        if self._states.changed is None:
            self._states.changed = set()

    def take_changes(self) -> dict[Any, Row | None]:
        """Return the saved form of each key that has changed since the previous call, or ``None`` if it was forgotten."""
        self.pack_all()
        return self._states.take_changes()

    def keys(self) -> Iterable[Any]:
        self.pack_all()  # Undoing a record can finish a key.
        return self._states.live if self._states.changed is None else ()

    def latest_panes(self) -> list[Pane]:
        return []

    def to_data(self) -> dict[str, Any]:
        self.pack_all()
        return {
            **self._shared_to_data({}),
            **self._states.to_data(self._waiting_keys()),
            **self.closings.to_data(),
            "slices": {},
            "windows": [],
            "entries": self.slices,
            "since": self.since,
            "totals": (self.ignored, self.overtaken, self.failed),
        }

    def restore(self, data: dict[str, Any]) -> None:
        states = self._states
        states.restore(data)
        self.closings.restore(data)
        # A later value would skip records that the saved states need.
        self.since = data["since"]
        self.ignored, self.overtaken, self.failed = data["totals"]
        self.slices = data["entries"]
        for number in self.slices:
            self.closings.add(number)
        waiting = self._waiting_keys()
        for key in [key for key, carried in states.live.items() if states.has_finished(carried) and key not in waiting]:
            states.retire(key, states.live[key])
        self.open = len(states.live)
        initial = self._stepper.initial
        self.failures = Failures(
            key for key, (_, stamp, state, _, _) in states.live.items() if stamp != NEVER_STEPPED and state != initial
        )

    def retime(self, earlier: Panes, clock: Any) -> None:
        """Do nothing, because the next record or tick closes the windows that are due."""
