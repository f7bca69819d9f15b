"""``KeySteps``: steps the keys of a closing window, stores their states, and emits their panes and asides.

State changes follow "Signal handlers" in ARCHITECTURE.md. A window closes key by key, so a retry continues with the next key.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._open_windows.base import OutOfTime, Panes, new_tuple
from flocktime.stream._scan.entries import Entry, is_alarm, sort
from flocktime.stream._scan.failures import Failures
from flocktime.stream._scan.states import States
from flocktime.stream._scan.stepping import Alive, Carried, Rejection, Stepper
from flocktime.stream.folds import Folding
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.times import AFTER_ALL, Microseconds, Numbers

#: A batch keeps all its records in the slice with this number. Each state is then unpickled once, instead of once per window.
WHOLE_BATCH: Final = 0
#: At most this many large states stay alive, because an object needs about ten times the memory of its pickle.
_MOST_ALIVE: Final = 10_000


class KeySteps(Panes):
    """The base class of ``Scanned``, which decides when a window closes. ``slices`` contains lists of ``Entry``."""

    def __init__(self, scan: ScanDefinition, scale: Microseconds | Numbers, max_open: int, *, is_batch: bool) -> None:
        super().__init__(scan.windowed, scale, Folding(()), max_open)
        self.step = scale.ticks(scan.every)
        self.failures = Failures()
        self._is_batch = is_batch
        self._stepper = Stepper(scan, scale, is_batch=is_batch)
        self._states = States(self._stepper, scale, any_order=scan.any_order)
        #: The keys whose states may be alive.
        self._alive: dict[Any, None] = {}
        #: The exceptions of the window that is closing.
        self._errors: list[Exception] = []

    def _bounds(self, number: Any) -> tuple[Any, Any, int]:
        start = number * self.step
        if type(start) is int and type(self._scale) is Numbers:  # Such ticks need no conversion.
            return start, start + self.step, 0
        return self._scale.show(start), self._scale.show(start + self.step), self._scale.epoch(start)

    def _close(self, number: int) -> None:
        states = self._states
        live = self._states.live
        outcomes = self.outcomes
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
            self.failures.note_success(key, had_state=self._has_state(before, entries[0][0]))

    def _has_state(self, carried: Carried, time: Any) -> bool:
        """Whether a record of this time continues a key's state, instead of beginning again with ``initial``."""
        return carried[3] is not None or not self._stepper.has_expired(carried[0], time)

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
                    self.failures.note_failure(key, had_state=self._has_state(self._states.live[key], time))
            if error is not None:
                self._errors.append(error)
        bad = [each for each in asides if each.reason == "bad" and each.position is not None]
        late_count, bad_count = sum(each.reason == "late" for each in asides), len(bad)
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
