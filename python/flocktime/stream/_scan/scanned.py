"""The windows of ``Stream.scan``: tumbling windows that pass each key's state on to the next window.

State changes follow "Signal handlers" in ARCHITECTURE.md. A window closes key by key, so a retry continues with the next key.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._process.interrupts import raise_interrupt
from flocktime._process.log import logger
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._open_windows.base import OutOfTime, Panes, new_tuple
from flocktime.stream._scan.closings import HORIZON_S, Closings
from flocktime.stream._scan.entries import NEVER_STEPPED, Entry, entry_for, is_alarm, sort
from flocktime.stream._scan.failures import Failures, release_frames
from flocktime.stream._scan.states import Row, States
from flocktime.stream._scan.stepping import Alive, Carried, Rejection, Stepper
from flocktime.stream.folds import Folding
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.times import AFTER_ALL, BEFORE_ALL, Microseconds, Numbers

#: Keys are retired this often during one period of ``expire``, and forgotten this often during one horizon.
_SWEEPS: Final = 8
#: A batch keeps all its records in the slice with this number. Each state is then unpickled once, instead of once per window.
WHOLE_BATCH: Final = 0
#: At most this many large states stay alive, because an object needs about ten times the memory of its pickle.
_MOST_ALIVE: Final = 10_000
#: A warning is logged when the keys reach this share of ``max_open``.
_CROWDED: Final = 0.8


class Scanned(Panes):
    """The states of a scan, and the records that wait for their window to close. ``slices`` contains lists of ``Entry``.

    Attributes:
        open: The number of keys that have a state or a waiting record.
        since: Records before this time are ignored. It is in ticks of epoch 0, or ``None``.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds | Numbers, max_open: int, *, is_batch: bool) -> None:
        super().__init__(scan.windowed, scale, Folding(()), max_open)
        self.step = scale.ticks(scan.every)
        self.since = None if scan.since is None else scale.moved(scale.read(scan.since), 0)
        self.failures = Failures()
        self._is_batch = is_batch
        self._stepper = Stepper(scan, scale, is_batch=is_batch)
        self._states = States(self._stepper, scale, any_order=scan.any_order)
        self.closings = Closings(scale, self.step, self.delay)
        #: Open windows that need no check of a record's time. That holds until ``due``, so ``advance`` empties the set.
        self._accepting: set[int] = set()
        #: The keys whose states may be alive.
        self._alive: dict[Any, None] = {}
        #: The exceptions of the window that is closing.
        self._errors: list[Exception] = []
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
        time, states, closings = entry[0], self._states, self.closings
        if self.since is not None and self._scale.moved(time, 0) < self.since:
            self.ignored += 1
            self.records += 1
            return
        if self._is_batch:
            number = WHOLE_BATCH
        elif (number := closings.window_for(own, clock)) != own and self._is_late(
            entry, own, key, closings.trusted(clock)
        ):
            # The rest of this writer's backlog may follow, so a late record prolongs a pause too.
            is_recent = not closings.is_beyond_horizon(own, closings.trusted(clock))
            if is_recent and number in self.slices and closings.note_arrival(number, time, clock):
                self.due = clock
            self.missed = "late", (self._bounds(own)[:2],)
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

    def _is_late(self, entry: Entry, own: int, key: Any, clock: Any) -> bool:
        """Whether a record whose own window has closed cannot join a later window."""
        if self.closings.is_beyond_horizon(own, clock):
            return True
        time, stamp = entry[:2]
        if self._states.has_passed(key, time, stamp):
            return True
        return self._states.needs_dropped_state(key, time, clock - self.closings.state_reach)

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

    def _bounds(self, number: Any) -> tuple[Any, Any, int]:
        start = number * self.step
        if type(start) is int and type(self._scale) is Numbers:  # Such ticks need no conversion.
            return start, start + self.step, 0
        return self._scale.show(start), self._scale.show(start + self.step), self._scale.epoch(start)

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

    def _close(self, number: int) -> None:
        states, live, outcomes = self._states, self._states.live, self.outcomes
        start, end, epoch = self._bounds(number)
        waiting: Iterable[tuple[Any, list[Entry]]] = self.slices.get(number, {}).items()
        if self.is_out_of_time is not None:
            waiting = _in_time(waiting, self.is_out_of_time)
        for key, entries in waiting:
            if len(entries) > 1:
                sort(entries)
            elif not entries:
                continue
            before = live.get(key) or states.revive(key, entries[0][0])
            try:
                carried, outputs = self._stepper.run(before, entries)
            except Exception as error:
                raise_interrupt(error)
                carried = None
            if carried is None:
                self._close_with_asides(number, key, entries)
                continue
            if self.failures.is_watching:
                self._note_success(key, before, entries)
            panes: tuple[Pane, ...] = ()
            if outputs:
                panes = (new_tuple(Pane, (key, start, end, epoch, {"outputs": outputs}, "on-time", 0, ())),)
            if carried[2] is None and carried[3] is None and self._stepper.initial is None:
                states.retire(key, carried)
            elif type(carried[2]) is Alive:
                self._store(key, carried)
            else:
                live[key] = carried
            outcomes += panes
            del entries[:]
        if states.changed is not None:
            states.changed.update(self.slices.get(number, ()))
        self.slices.pop(number, None)

    def _close_batch(self) -> None:
        for key, entries in self.slices.get(WHOLE_BATCH, {}).items():
            if entries:
                sort(entries)
                self._close_with_asides(WHOLE_BATCH, key, entries)
        self._sort_outcomes()
        self.slices.pop(WHOLE_BATCH, None)

    def _sort_outcomes(self) -> None:
        outcomes = self.outcomes
        ordered = sorted(outcomes, key=_place_in_batch)
        outcomes *= 0
        outcomes += ordered

    def _store(self, key: Any, carried: Carried) -> None:
        """Replace what a live key carries. That change is the last thing that this method does."""
        if type(carried[2]) is Alive and key not in self._alive:
            if len(self._alive) >= _MOST_ALIVE:
                self.pack_all()
            self._alive[key] = None
        if self._states.has_finished(carried):
            self._states.retire(key, carried)
        else:
            self._states.live[key] = carried

    def _note_success(self, key: Any, before: Carried, entries: list[Entry]) -> None:
        if not is_alarm(entries[0]):
            has_expired = before[3] is None and self._stepper.has_expired(before[0], entries[0][0])
            self.failures.note_success(key, had_state=not has_expired)

    def _close_with_asides(self, number: int, key: Any, entries: list[Entry]) -> None:
        """Step a key's records like ``_close``, and report those that fail."""
        self._pack(key)
        before = self._states.live.get(key) or self._states.revive(key, entries[0][0])
        (carried, outputs), rejected = self._stepper.recover(before, entries)
        omitted = {entry[2] for entry, _ in rejected}
        if any(not is_alarm(entry) and entry[2] not in omitted for entry in entries):
            self._note_success(key, before, entries)
        panes = []
        if self._is_batch:
            panes = self._panes_of_batch(key, outputs)
        elif outputs:
            panes = [Pane(key, *self._bounds(number), {"outputs": outputs}, "on-time", 0, ())]
        self._store_with_asides(key, carried, rejected)
        self.outcomes += panes
        del entries[:]

    def _store_with_asides(self, key: Any, carried: Carried, rejected: list[Rejection]) -> None:
        """Replace what a live key carries, and report the records that its state lacks."""
        asides = []
        for (time, _, position, record, _), error in rejected:
            windows = (self._bounds(time // self.step)[:2],)
            if position is None:
                self.failures.note_failed_timer()
                timer = {"key": key, "timer": self._scale.show(time)}
                asides.append(Aside(timer, None, "bad", windows, None, error))
            else:
                asides.append(Aside(record, position, "late" if error is None else "bad", windows, None, error))
            if error is not None:
                self._errors.append(error)
        bad = [each for each in asides if each.reason == "bad" and each.position is not None]
        late_count, bad_count = sum(each.reason == "late" for each in asides), len(bad)
        if bad:
            self.failures.note_failure(key)
        self._store(key, carried)
        self.outcomes += asides
        self.overtaken += late_count
        self.failed += bad_count
        if bad and self.first_failure is None:
            self.first_failure = bad[0]

    def _pack(self, key: Any) -> None:
        carried = self._states.live.get(key)
        if carried is not None and type(carried[2]) is Alive:
            self._store_with_asides(key, *self._stepper.pack(carried))

    def pack_all(self) -> None:
        """Pickle the states that are alive. This adds an aside for each record that has made that impossible."""
        for key in self._alive:
            self._pack(key)
        self._alive = {}

    def _panes_of_batch(self, key: Any, outputs: list[tuple[Any, Any]]) -> list[Pane]:
        by_window: dict[Any, list[Any]] = {}
        for time, output in outputs:
            by_window.setdefault(time // self.step, []).append(output)
        return [
            new_tuple(Pane, (key, *self._bounds(number), {"outputs": own}, "on-time", 0, ()))
            for number, own in by_window.items()
        ]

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


def _in_time(
    waiting: Iterable[tuple[Any, list[Entry]]], is_out_of_time: Callable[[], bool]
) -> Iterator[tuple[Any, list[Entry]]]:
    """Yield the keys that still have records. Raise ``OutOfTime`` only after such a key, so that each attempt makes progress."""
    for key, entries in waiting:
        if entries:
            yield key, entries
            if is_out_of_time():
                raise OutOfTime


def _place_in_batch(outcome: Pane | Aside) -> tuple[Any, ...]:
    """Asides come first, so that a bad record raises before the first pane. Panes follow in the order of their windows."""
    if isinstance(outcome, Aside):
        return -1, AFTER_ALL if outcome.position is None else outcome.position
    return outcome.epoch, outcome.start
