"""Passes the records of one key through the ``step`` function of a scan, so that an exception changes nothing.

Between two windows, a state is an immutable value, a pickle, or ``Alive``. ``step`` works on private copies of the state and the
record, which are discarded if ``step`` or a signal handler raises an exception.
"""

from __future__ import annotations

import sys
from pickle import dumps, loads
from typing import Any, Final, NamedTuple

from flocktime._common.errors import short_repr
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._scan.entries import IMMUTABLE, Entry, alarm_at, copied, precedes
from flocktime.stream._scan.failures import release_frames
from flocktime.stream.folds._copies import SCALARS
from flocktime.stream.times import LONGEST, SAME_EPOCH, Microseconds, duration

#: What a key carries to its next window: the time and the timestamp of its latest record, its state, the time of its pending
#: timer, and the time of its latest fired timer. The last two can be ``None``. A fired timer also advances the first time.
Carried = tuple[Any, int, Any, Any, Any]
#: A record that is not in the state, and the exception. The exception is ``None`` if the record came too late. For a failed
#: timer, the entry is an alarm at the timer's time.
Rejection = tuple[Entry, Exception | None]
#: What a key carries after some records, and their outputs.
Stepped = tuple[Carried, list[Any]]

#: States of these types need no pickle. A state of type ``bytes`` does, because it would look like one.
_UNPACKED: Final = SCALARS - {bytes}
#: A state stays alive if its pickle has at least this size.
_LARGE_BYTES: Final = 1024
#: A large state is pickled again after one record for each this many bytes, so the cost of a record is constant.
_BYTES_PER_RECORD: Final = 64


class Alive(NamedTuple):
    """A large state that stays unpickled, because pickling it after each window would take quadratic time.

    Attributes:
        base: What the key carried when its state was last pickled.
        log: The records since then, from which the state is computed again after a failure. Later versions of the state share
            this list, so only the first ``length`` records count.
        current: A list with the state. It is empty after a step has taken the state, and failed.
    """

    base: Carried
    log: list[Entry]
    length: int
    current: list[Any]


def packed(state: Any) -> Any:
    return state if type(state) in _UNPACKED else dumps(state)


def unpacked(state: Any) -> Any:
    return loads(state) if type(state) is bytes else state


class _Overtaken(Exception):
    """The state already includes a record of a higher epoch, whose physical time is earlier."""


class Stepper:
    """Runs the ``step`` of a scan.

    Attributes:
        idle_limit: The scan's ``expire`` in ticks, or ``None``.
        has_fired: Whether ``on_timer`` has ever returned a valid result.
        has_timed_outputs: Whether each output is a pair of its event time and itself, because several windows close at once.
        initial: The result of ``packed`` for the first state.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds, *, is_batch: bool) -> None:
        self._step = scan.step
        self._on_timer = scan.on_timer
        self._any_order = scan.any_order
        self.has_fired = False
        self._scale = scale
        self.has_timed_outputs = is_batch
        self.idle_limit = None if scan.expire is None else scale.ticks(scan.expire)
        self.initial = packed(loads(scan.initial))

    def has_expired(self, latest: Any, time: Any) -> bool:
        """Whether a state from the time ``latest`` has expired at ``time``. A new epoch does not count as a pause."""
        if self.idle_limit is None:
            return False
        return bool(self._scale.moved(time, 0) - self._scale.moved(latest, 0) >= self.idle_limit)

    def run(self, carried: Carried, entries: list[Entry], may_stay_alive: bool = True) -> Stepped:  # noqa: PLR0912  # the hot loop
        """Apply sorted records to what a key carries. If this raises an exception, call ``recover``."""
        step = self._step
        idle_limit = self.idle_limit
        has_timed_outputs = self.has_timed_outputs
        latest_time, latest_stamp, state, timer, fired = carried
        outputs: list[Any] = []
        alive = None
        if type(state) is bytes:
            if len(state) >= _LARGE_BYTES:
                alive = Alive(carried, [], 0, [])
            state = loads(state)
        elif type(state) is Alive:
            alive = state
            state = alive.current.pop()
        has_timers = self._on_timer is not None
        for time, stamp, position, record, is_flat in entries:
            if has_timers:
                timer = self.in_epoch_of(timer, time)
                while timer is not None and timer < time:
                    latest_time = fired = timer
                    state, timer = self._call_on_timer(state, timer, outputs)
                if position is None:
                    continue
            if (time < latest_time or stamp < latest_stamp) and precedes(time, stamp, latest_time, latest_stamp):
                if not self._any_order:
                    raise _Overtaken
            else:
                if (
                    idle_limit
                    and time - latest_time >= idle_limit
                    and timer is None
                    and self.has_expired(latest_time, time)
                ):
                    state = unpacked(self.initial)
                latest_time = time
                latest_stamp = stamp
            returned = step(state, record.copy() if is_flat else copied(record))
            if type(returned) is not tuple or len(returned) != 2:
                returned, timer = self._split("step", returned, latest_time, timer)
            state, output = returned
            if output is not None:
                # An output may contain a part of the state, which the next step modifies.
                if type(output) not in IMMUTABLE and type(state) not in _UNPACKED:
                    output = copied(output)
                outputs.append((time, output) if has_timed_outputs else output)
        if type(state) in _UNPACKED:
            return (latest_time, latest_stamp, state, timer, fired), outputs
        if alive is None or not may_stay_alive:
            return (latest_time, latest_stamp, dumps(state), timer, fired), outputs
        base, log, length, _ = alive
        log[length:] = entries
        if len(log) * _BYTES_PER_RECORD >= len(base[2]):
            base, log = (latest_time, latest_stamp, dumps(state), timer, fired), []
        return (latest_time, latest_stamp, Alive(base, log, len(log), [state]), timer, fired), outputs

    def in_epoch_of(self, timer: Any, time: Any) -> Any:
        """Return a timer or ``None`` in the epoch of ``time``. It keeps its physical time, because a new epoch is no pause."""
        if timer is None or abs(time - timer) < SAME_EPOCH:
            return timer
        return self._scale.moved(timer, self._scale.epoch(time))

    def _call_on_timer(self, state: Any, time: Any, outputs: list[Any]) -> tuple[Any, Any]:
        """Fire a timer, append its output, and return the new state and the next timer."""
        assert self._on_timer is not None
        (state, output), timer = self._split("on_timer", self._on_timer(state, self._scale.show(time)), time, None)
        if output is not None:
            output = copied(output)
            outputs.append((time, output) if self.has_timed_outputs else output)
        self.has_fired = True
        return state, timer

    def _split(self, name: str, returned: Any, time: Any, timer: Any) -> tuple[Any, Any]:
        """Check what a function has returned at ``time``. Return the state with the output, and the key's timer."""
        if isinstance(returned, tuple) and len(returned) == 2:
            return returned, timer
        if not isinstance(returned, tuple) or len(returned) != 3:
            raise TypeError(
                f"{name} must return a tuple of the new state and an output or None, not {short_repr(returned)}"
            )
        if self._on_timer is None:
            raise TypeError(
                "step has returned three values, but the third sets a timer: pass on_timer=, or return two values"
            )
        state, output, seconds = returned
        if seconds is None:
            return (state, output), None
        if type(seconds) is not int or not 0 < seconds < LONGEST:  # Most timers need no slow validation.
            seconds = duration(f"the timer that {name} returns", seconds, least=1e-6)
        timer = time + self._scale.ticks(seconds)
        if timer <= time:
            raise ValueError(
                f"a timer of {seconds} s is too short for the precision of the event times: use a longer timer"
            )
        return (state, output), timer

    def fire(self, carried: Carried, outputs: list[Any], rejected: list[Rejection]) -> Carried:
        """Fire only the pending timer of a state that is not alive. A timer that fails leaves the state as it was."""
        _, stamp, state, time, _ = carried
        own_outputs: list[Any] = []
        handled = sys.exception()
        try:
            new_state, timer = self._call_on_timer(unpacked(state), time, own_outputs)
            state = packed(new_state)
        except Exception as error:
            raise_interrupt(error)
            release_frames(error, handled)
            rejected.append((alarm_at(time), error))
            return time, stamp, state, None, time
        outputs += own_outputs
        return time, stamp, state, timer, time

    def recover(self, carried: Carried, entries: list[Entry]) -> tuple[Stepped, list[Rejection]]:
        """Like ``run``, but omit the records that fail, and return them too.

        Bisection finds them, because pickling a large state after each record would be too slow.
        """
        carried, rejected = self.pack(carried)
        outputs: list[Any] = []
        parts = [entries]
        handled = sys.exception()
        while parts:
            part = parts.pop()
            try:
                carried, own_outputs = self.run(carried, part, may_stay_alive=False)
            except Exception as error:
                raise_interrupt(error)
                if len(part) > 1:
                    middle = len(part) // 2
                    parts += part[middle:], part[:middle]
                elif (timer := self.in_epoch_of(carried[3], part[0][0])) is not None and timer < part[0][0]:
                    # Either a timer or the record has failed, so run them one by one.
                    carried = (*carried[:3], timer, carried[4])
                    while carried[3] is not None and carried[3] < part[0][0]:
                        carried = self.fire(carried, outputs, rejected)
                    parts.append(part)
                elif type(error) is _Overtaken:
                    rejected.append((part[0], None))
                else:
                    release_frames(error, handled)
                    rejected.append((part[0], error))
            else:
                outputs += own_outputs
        return (carried, outputs), rejected

    def pack(self, carried: Carried) -> tuple[Carried, list[Rejection]]:
        """Pickle a state that is alive. If records have made that impossible, undo them, and return them too."""
        time, stamp, alive, timer, fired = carried
        if type(alive) is not Alive:
            return carried, []
        if not alive.length:
            return alive.base, []
        if alive.current:
            try:
                return (time, stamp, dumps(alive.current[0]), timer, fired), []
            except Exception as error:  # The replay below reports this error, with the record that has caused it.
                raise_interrupt(error)
        (carried, _), rejected = self.recover(alive.base, alive.log[: alive.length])
        return carried, rejected
