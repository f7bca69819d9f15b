"""The windows of ``Stream.scan``: tumbling windows that pass each key's state on to the next window.

State changes follow "Signal handlers" in ARCHITECTURE.md. A window closes key by key, so a retry continues with the next key.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import itemgetter
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._open_windows.base import Panes, new_tuple
from flocktime.stream._scan.stepping import Carried, Entry, Rejection, Stepper, entry_for, packed, unpacked
from flocktime.stream.folds import Folding
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.times import AFTER_ALL, BEFORE_ALL, Microseconds, Numbers

_time_of: Final = itemgetter(0)
_stamp_of: Final = itemgetter(1)
#: Expired states are deleted this often during one period of ``expire``.
_SWEEPS: Final = 8
#: A batch keeps all its records in the slice with this number. Each state is then unpickled once, instead of once per window.
_WHOLE_BATCH: Final = 0
#: The carried timestamp of a key whose state includes no record yet. A restored run gives that key the current ``initial``.
_NEVER_STEPPED: Final = -1


class Scanned(Panes):
    """The states of a scan, and the records that wait for their window to close. ``slices`` contains lists of ``Entry``.

    Attributes:
        open: The number of keys that have a state or a waiting record.
        since: Records before this time are ignored. It is in ticks of epoch 0, or ``None``.
        has_stepped: Whether ``step`` has accepted a record since this run was started or restored.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds | Numbers, max_open: int, *, is_batch: bool) -> None:
        super().__init__(scan.windowed, scale, Folding(()), max_open)
        self.step = scale.ticks(scan.every)
        self.since = None if scan.since is None else scale.moved(scale.read(scan.since), 0)
        self.has_stepped = False
        self._is_batch = is_batch
        self._stepper = Stepper(scan, scale)
        self._carried: dict[Any, Carried] = {}
        #: The windows before this number have closed. It can lag behind the log clock, because empty windows have no timers.
        self._open_from = BEFORE_ALL
        #: Open windows that need no check of a record's time.
        self._accepting: set[int] = set()
        # A sweep also visits the waiting records, so it must not run more often than they change.
        self._sweep_every = max(self._stepper.idle_limit // _SWEEPS, self.step, self.delay)
        self._sweep_at = AFTER_ALL if scan.expire is None or is_batch else BEFORE_ALL
        self.due = self._sweep_at

    def add(self, record: Any, time: Any, number: Any, key: Any, clock: Any, stamp: Timestamp | None = None) -> None:  # noqa: PLR0917
        """Let a record wait in its window, or set ``missed``. If an exception occurs, nothing changes."""
        entry = entry_for(record, time, stamp, self.records)
        if number in self._accepting and (entries := self.slices[number].get(key)):  # the fast path
            entries += (entry,)
            self.records += 1
            return
        number = int(number)  # This raises ValueError if the record's time is NaN.
        if self.since is not None and self._scale.moved(time, 0) < self.since:
            self.ignored += 1
            self.records += 1
            return
        if number < self._open_from or (number + 1) * self.step + self.delay <= clock:
            self.missed = "late", (self._bounds(number)[:2],)
            return
        is_new = key not in self._carried
        if is_new and self.open >= self.max_open:
            self.missed = "full", (self._bounds(number)[:2],)
            return
        if self._is_batch:
            number = _WHOLE_BATCH
        if number not in self.slices:
            self._plan_close(number)
            self.slices[number] = {}
            if not self._is_batch and (self.since is None or self.since <= self._scale.moved(number * self.step, 0)):
                self._accepting.add(number)
        entries = self.slices[number].setdefault(key, [])
        if is_new:
            self._carried[key] = time, _NEVER_STEPPED, self._stepper.initial
            self.open += 1
        entries += (entry,)
        self.records += 1

    def _plan_close(self, number: int) -> None:
        self._plan((number + 1) * self.step + self.delay, number)

    def _bounds(self, number: Any) -> tuple[Any, Any, int]:
        start = number * self.step
        return self._scale.show(start), self._scale.show(start + self.step), self._scale.epoch(start)

    def advance(self, clock: Any, most: int = 0) -> bool:
        is_done = super().advance(clock, most)
        if is_done and self._sweep_at <= clock < AFTER_ALL:
            self._sweep(clock // self._sweep_every * self._sweep_every)
        self.due = min(self.due, self._sweep_at)
        return is_done

    def _sweep(self, now: Any) -> None:
        """Delete the states that have expired for every record that can still arrive. This changes no output."""
        earliest, has_expired = now - self.delay - self.step, self._stepper.has_expired
        waiting = set().union(*self.slices.values())
        kept = {
            key: each for key, each in self._carried.items() if key in waiting or not has_expired(each[0], earliest)
        }
        count = len(kept)
        self._carried, self.open, self._sweep_at = kept, count, now + self._sweep_every

    def _reach(self, number: int, _at: Any) -> None:
        """Close a window."""
        self._accepting.discard(number)
        self._open_from = max(self._open_from, number + 1)
        start, end, epoch = self._bounds(number)
        advance, states, outcomes = self._stepper.advance, self._carried, self.outcomes
        for key, entries in self.slices.get(number, {}).items():
            if len(entries) > 1:
                _sort(entries)
            elif not entries:
                continue
            carried, outputs, times, rejected = advance(states[key], entries)
            found: list[Pane | Aside] = []
            if self._is_batch:
                found += self._panes_of_batch(key, outputs, times)
            elif outputs:
                found.append(new_tuple(Pane, (key, start, end, epoch, {"outputs": outputs}, "on-time", 0, ())))
            if rejected:
                self._complete_with_asides(key, carried, found, rejected, entries)
                continue
            states[key] = carried
            outcomes += found
            del entries[:]
            self.has_stepped = True
        if self._is_batch:
            ordered = sorted(outcomes, key=_place_in_batch)
            outcomes *= 0
            outcomes += ordered
        self.slices.pop(number, None)

    def _complete_with_asides(
        self, key: Any, carried: Carried, panes: list[Pane | Aside], rejected: list[Rejection], entries: list[Entry]
    ) -> None:
        """Store a key's state and outcomes like ``_reach``, and count the rejected records."""
        asides = [
            Aside(
                record,
                position,
                "late" if error is None else "bad",
                (self._bounds(time // self.step)[:2],),
                None,
                error,
            )
            for (time, _, position, record, _), error in rejected
        ]
        bad = [each for each in asides if each.reason == "bad"]
        late_count, bad_count = len(asides) - len(bad), len(bad)
        has_stepped = len(rejected) < len(entries)
        self._carried[key] = carried
        self.outcomes += (*asides, *panes)
        del entries[:]
        self.overtaken += late_count
        self.failed += bad_count
        self.has_stepped |= has_stepped
        if bad and self.first_failure is None:
            self.first_failure = bad[0]

    def _panes_of_batch(self, key: Any, outputs: list[Any], times: list[Any]) -> list[Pane]:
        by_window: dict[Any, list[Any]] = {}
        for time, output in zip(times, outputs, strict=True):
            by_window.setdefault(time // self.step, []).append(output)
        return [
            new_tuple(Pane, (key, *self._bounds(number), {"outputs": own}, "on-time", 0, ()))
            for number, own in by_window.items()
        ]

    def keys(self) -> Iterable[Any]:
        return self._carried

    def latest_panes(self) -> list[Pane]:
        return []

    def to_data(self) -> dict[str, Any]:
        return {
            **self._shared_to_data({}),
            "slices": {},
            "windows": [],
            # The states are unpacked, because a nested pickle would escape the check of a checkpoint's classes.
            "states": [(key, time, stamp, unpacked(state)) for key, (time, stamp, state) in self._carried.items()],
            "entries": self.slices,
            "open_from": self._open_from,
            "since": self.since,
            "totals": (self.ignored, self.overtaken, self.failed),
        }

    def restore(self, data: dict[str, Any]) -> None:
        for key, time, stamp, state in data["states"]:
            self._carried[key] = time, stamp, self._stepper.initial if stamp == _NEVER_STEPPED else packed(state)
        self.open = len(self._carried)
        self.slices = data["entries"]
        self._open_from = data["open_from"]
        # A later value would skip records that the saved states need.
        self.since = data["since"]
        self.ignored, self.overtaken, self.failed = data["totals"]
        for number in self.slices:
            self._plan_close(number)

    def retime(self, earlier: Panes, clock: Any) -> None:
        """Do nothing, because ``restore`` has set the timers. The next record or tick closes the windows that are due."""


def _sort(entries: list[Entry]) -> None:
    """Sort by timestamp. If some records have none, sort by time, and let the timestamps and then the arrivals break ties."""
    if any(map(_stamp_of, entries)):
        entries.sort(key=_stamp_of)
    if not _stamp_of(entries[0]):
        entries.sort(key=_time_of)


def _place_in_batch(outcome: Pane | Aside) -> tuple[Any, ...]:
    """Asides come first, so that a bad record raises before the first pane. Panes follow in the order of their windows."""
    return (-1, outcome.position) if isinstance(outcome, Aside) else (outcome.epoch, outcome.start)
