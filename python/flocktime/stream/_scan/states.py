"""``States``: what each key of a scan carries, from its first record until no delayed record can need it any more."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from flocktime.stream._scan.entries import NEVER_STEPPED, precedes
from flocktime.stream._scan.stepping import Carried, Stepper, packed, unpacked
from flocktime.stream.times import BEFORE_ALL, Microseconds

#: The saved form of a key: whether it is live, whether it has a state of its own, and then the fields of ``Carried``. The state
#: is unpacked, because a nested pickle would escape the check of a checkpoint's classes.
Row = tuple[bool, bool, Any, int, Any, Any, Any]


class States:
    """The keys of a scan. A key is *retired* once it has finished or its state has expired, and is forgotten after the horizon.

    A delayed record can still need a retired key. It must not reopen a finished order, and it continues an expired state if
    it is older than the expiry, and that state is still kept.

    Attributes:
        live: The keys that count towards ``max_open``.
        retired: The other known keys. If an interruption leaves a key in both dictionaries, ``live`` applies.
        changed: The keys that have changed since ``take_changes``, or ``None`` if a saved run contains all states.
    """

    def __init__(self, stepper: Stepper, scale: Microseconds, *, any_order: bool) -> None:
        self._any_order = any_order
        self._stepper = stepper
        self._scale = scale
        self.live: dict[Any, Carried] = {}
        self.retired: dict[Any, Carried] = {}
        self.changed: set[Any] | None = None
        #: The time and the timestamp of the latest record of all forgotten keys. An unknown key may be one of them.
        self._forgotten: tuple[Any, int] = (BEFORE_ALL, 0)

    def has_finished(self, carried: Carried) -> bool:
        return carried[2] is None and carried[3] is None and self._stepper.initial is None

    def has_passed(self, key: Any, time: Any, stamp: int) -> bool:
        """Whether a delayed record is late for its key."""
        carried = self.live.get(key) or self.retired.get(key)
        if carried is None or carried[1] == NEVER_STEPPED:
            return time < self._forgotten[0] and precedes(time, stamp, *self._forgotten)
        latest_time, latest_stamp, _, _, fired = carried
        if self._any_order:
            return False
        if fired is not None and self._scale.moved(time, 0) <= self._scale.moved(fired, 0):
            return True
        is_duplicate = stamp == latest_stamp != 0
        return is_duplicate or precedes(time, stamp, latest_time, latest_stamp)

    def needs_dropped_state(self, key: Any, time: Any, earliest_with_state: Any) -> bool:
        """Whether a record would continue a state that ``forget`` may drop. It does not matter if that has happened yet."""
        carried = self.live.get(key) or self.retired.get(key)
        if carried is None or not self._may_drop(carried, earliest_with_state):
            return False
        return not self._stepper.has_expired(carried[0], time)

    def _may_drop(self, carried: Carried, earliest_with_state: Any) -> bool:
        """With ``any_order``, no state is dropped, because no record may be late."""
        if carried[2] is self._stepper.initial or carried[3] is not None or self._any_order:
            return False
        return self._stepper.has_expired(carried[0], earliest_with_state)

    def revive(self, key: Any, time: Any) -> Carried:
        """Make a retired or unknown key live, for a record of this time."""
        carried = self.retired.get(key)
        if carried is None:
            carried = self.live[key] = time, NEVER_STEPPED, self._stepper.initial, None, None
        else:
            self.live[key] = carried
            del self.retired[key]
        return carried

    def retire(self, key: Any, carried: Carried) -> None:
        self.retired[key] = carried
        del self.live[key]

    def expired(self, time: Any) -> list[Any]:
        """Return the live keys whose states have expired at this time. A pending timer keeps a state from expiring."""
        has_expired = self._stepper.has_expired
        return [key for key, carried in self.live.items() if carried[3] is None and has_expired(carried[0], time)]

    def forget(self, earliest: Any, earliest_with_state: Any) -> None:
        """Forget the retired keys that make no difference to a record of the time ``earliest`` or later.

        Also drop the states that have expired by ``earliest_with_state``. Such a key counts as finished at its expiry, so that
        an earlier record is late.
        """
        stepper, moved = self._stepper, self._scale.moved
        forgotten_time, forgotten_stamp = self._forgotten
        kept = {}
        for key, carried in self.retired.items():
            time, stamp, state, _, fired = carried
            has_state = state is not stepper.initial
            if stepper.has_expired(time, earliest) or (not has_state and moved(time, 0) < moved(earliest, 0)):
                forgotten_time, forgotten_stamp = max(forgotten_time, time), max(forgotten_stamp, stamp)
            elif self._may_drop(carried, earliest_with_state):
                kept[key] = time + stepper.idle_limit, 0, stepper.initial, None, fired
            else:
                kept[key] = carried
        if self.changed is not None:
            self.changed.update(key for key, carried in self.retired.items() if kept.get(key) is not carried)
        self.retired, self._forgotten = kept, (forgotten_time, forgotten_stamp)

    def take_changes(self) -> dict[Any, Row | None]:
        """Return the row of each changed key, or ``None`` if the key needs no row. No state may be alive."""
        assert self.changed is not None
        rows = {key: self._row(key) for key in self.changed}
        self.changed = set()
        return rows

    def _row(self, key: Any) -> Row | None:
        is_live = key in self.live
        carried = self.live[key] if is_live else self.retired.get(key)
        if carried is None or carried[1] == NEVER_STEPPED:
            return None
        time, stamp, state, timer, fired = carried
        if not is_live and state is self._stepper.initial:
            return False, False, time, stamp, None, timer, fired
        return is_live, True, time, stamp, unpacked(state), timer, fired

    def _load(self, rows: Iterable[tuple[Any, Row]]) -> None:
        """Add saved keys. A key without a state of its own gets the current ``initial``."""
        for key, (is_live, has_state, time, stamp, state, timer, fired) in rows:
            keys = self.live if is_live else self.retired
            keys[key] = time, stamp, packed(state) if has_state else self._stepper.initial, timer, fired

    def to_data(self, waiting: set[Any]) -> dict[str, Any]:
        """Return the saved form, in which the ``waiting`` keys are live. No state may be alive."""
        if self.changed is not None:
            return {"states": [], "forgotten": self._forgotten}
        live = self.live | {key: self.retired[key] for key in waiting if key not in self.live and key in self.retired}
        return {
            "states": [(key, time, stamp, unpacked(state)) for key, (time, stamp, state, _, _) in live.items()],
            "timers": {key: carried[3:] for key, carried in live.items() if carried[3:] != (None, None)},
            "rows": [(key, row) for key in self.retired if key not in live and (row := self._row(key))],
            "forgotten": self._forgotten,
        }

    def restore(self, data: dict[str, Any]) -> None:
        """Restore the result of ``to_data``."""
        timers, initial = data.get("timers", {}), self._stepper.initial
        for key, time, stamp, state in data["states"]:
            timer, fired = timers.get(key, (None, None))
            self.live[key] = time, stamp, initial if stamp == NEVER_STEPPED else packed(state), timer, fired
        self._load(data.get("rows", ()))
        self._forgotten = data["forgotten"]


def pending_timers(data: dict[str, Any]) -> int:
    """Return the number of pending timers in the result of ``States.to_data``."""
    timers = [timer for timer, _ in data.get("timers", {}).values()]
    timers += [timer for _, (*_, timer, _) in data.get("rows", ())]
    return sum(timer is not None for timer in timers)
