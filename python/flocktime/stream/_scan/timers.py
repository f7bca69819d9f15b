"""``Timed``: a scan with ``on_timer``. It visits a key in the window of its timer, even if the key has no record there.

State changes follow "Signal handlers" in ARCHITECTURE.md. Visiting a key again is harmless, because a timer fires only once.
"""

from __future__ import annotations

from typing import Any, Final

from flocktime._process.log import logger
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._scan.entries import Entry, alarm_at, is_alarm, sort
from flocktime.stream._scan.key_steps import WHOLE_BATCH
from flocktime.stream._scan.scanned import Scanned
from flocktime.stream._scan.stepping import Carried, Rejection
from flocktime.stream.times import AFTER_ALL, BEFORE_ALL, Microseconds, Numbers

#: At the end of the input, a key's timers are taken to repeat for ever if they have not ended after this many.
_LONGEST_CHAIN: Final = 100


class Timed(Scanned):
    """A scan with one timer for each key. The timer is a part of what the key carries."""

    def __init__(self, scan: ScanDefinition, scale: Microseconds | Numbers, max_open: int, *, is_batch: bool) -> None:
        super().__init__(scan, scale, max_open, is_batch=is_batch)
        #: The keys to visit, by window number, and the earliest such number for each key. A key is listed in the window of its
        #: timer, or in an earlier window. So postponing or cancelling a timer changes nothing here.
        self._visits: dict[int, set[Any]] = {}
        self._next_visit: dict[Any, int] = {}
        #: In a batch that is closing, the number of the latest window with a record.
        self._last = BEFORE_ALL
        #: The epoch of the log clock.
        self._epoch = 0

    def advance(self, clock: Any, most: int = 0) -> bool:
        self._epoch = max(self._epoch, self._scale.epoch(clock))
        return super().advance(clock, most)

    def _close(self, number: int) -> None:
        live = self._states.live
        visits = self._visits.setdefault(number, set())
        waiting = self.slices.setdefault(number, {})
        visits.update(waiting)
        # The windows of an earlier epoch close all at once, although their time has not come.
        if self._scale.epoch(number * self.step) >= self._epoch:
            self._add_alarms(waiting, visits, (number + 1) * self.step)
        super()._close(number)
        self.failures.has_fired = self._stepper.has_fired
        for key in visits:
            if self._next_visit.get(key) == number:
                del self._next_visit[key]
            if key in live and (timer := live[key][3]) is not None:
                self._plan_visit(key, timer, number + 1)
        del self._visits[number]

    def _add_alarms(self, waiting: dict[Any, list[Entry]], keys: set[Any], end: Any) -> None:
        """Let the timers of these keys fire up to ``end``, after their records. The order of keys is the same in each replay."""
        alarm, live = alarm_at(end), self._states.live
        for entries in waiting.values():
            if entries and not is_alarm(entries[-1]):
                sort(entries)
                entries.append(alarm)
        timers = {
            key: self._stepper.in_epoch_of(live[key][3], end) for key in keys if key not in waiting and key in live
        }
        due = [key for key, timer in timers.items() if timer is not None and timer < end]
        for key in sorted(due, key=lambda key: (timers[key], repr(key))):
            waiting[key] = [alarm]

    def _plan_visit(self, key: Any, timer: Any, earliest: int) -> None:
        if self._epoch:
            timer = self._scale.moved(timer, self._epoch)
        number = max(int(timer // self.step), earliest)
        if number < self._next_visit.get(key, AFTER_ALL):
            if number not in self._visits:
                self.due = min(self.due, self.closings.add(number))
                self._visits[number] = set()
            self._visits[number].add(key)
            self._next_visit[key] = number

    def _close_batch(self) -> None:
        waiting = self.slices.get(WHOLE_BATCH, {})
        if self._last == BEFORE_ALL:
            self._last = max(entry[0] for entries in waiting.values() for entry in entries) // self.step
        self._add_alarms(waiting, set(), (self._last + 1) * self.step)
        super()._close_batch()

    def finish(self, most: int = 0) -> bool:
        """Close the windows up to the last record as usual. Then fire the remaining timers."""
        self.closings.end_input()
        if self.slices and not self.advance(self.closings.due(max(self.slices)), most):
            return False
        self._stepper.has_timed_outputs = True
        endless = [key for key in list(self._states.live) if not self._run_out(key)]
        self._sort_outcomes()
        self.open = len(self._states.live)
        if endless:
            logger("flocktime.stream").warning(
                "the input has ended, and the timers of %s keys keep repeating, so each has fired only once more. "
                "For later outputs, end the input with a later record that passes the query's filters",
                f"{len(endless):,}",
            )
        return True

    def _run_out(self, key: Any) -> bool:
        """Fire a key's timers until they end, and return true. If they do not end, fire only the pending timer."""
        self._pack(key)
        before = self._states.live.get(key)
        if before is None or before[3] is None:
            return True
        if self._epoch:
            before = (*before[:3], self._scale.moved(before[3], self._epoch), before[4])
        carried, outputs, rejected = self._fire_chain(before, _LONGEST_CHAIN)
        has_ended = carried[3] is None
        if not has_ended:
            carried, outputs, rejected = self._fire_chain(before, 1)
        panes = self._panes_of_batch(key, outputs)
        self._store_with_asides(key, (*carried[:3], None, carried[4]), rejected)
        self.outcomes += panes
        return has_ended

    def _fire_chain(self, carried: Carried, most: int) -> tuple[Carried, list[Any], list[Rejection]]:
        outputs: list[Any] = []
        rejected: list[Rejection] = []
        for _ in range(most):
            if carried[3] is None:
                break
            carried = self._stepper.fire(carried, outputs, rejected)
        return carried, outputs, rejected

    def to_data(self) -> dict[str, Any]:
        return {**super().to_data(), "last": self._last, "epoch": self._epoch}

    def restore(self, data: dict[str, Any]) -> None:
        super().restore(data)
        self._last, self._epoch = data.get("last", BEFORE_ALL), data.get("epoch", 0)
        for key, carried in self._states.live.items():
            if carried[3] is not None and not self._is_batch:
                self._plan_visit(key, carried[3], data["open_from"])
