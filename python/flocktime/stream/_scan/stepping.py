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
from flocktime.stream._scan.entries import IMMUTABLE, Entry, copied, precedes
from flocktime.stream._scan.failures import release_frames
from flocktime.stream.folds._copies import SCALARS
from flocktime.stream.times import Microseconds

#: What a key carries to its next window: the time and the timestamp of its latest record, and its state.
Carried = tuple[Any, int, Any]
#: A record that is not in the state, and the exception. The exception is ``None`` if the record came too late.
Rejection = tuple[Entry, Exception | None]
#: What a key carries after some records, and their outputs. In a batch, each output is a pair with its event time.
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
        initial: The result of ``packed`` for the first state.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds, *, is_batch: bool) -> None:
        self._step = scan.step
        self._any_order = scan.any_order
        self._scale = scale
        self._is_batch = is_batch
        self.idle_limit = None if scan.expire is None else scale.ticks(scan.expire)
        self.initial = packed(loads(scan.initial))

    def has_expired(self, latest: Any, time: Any) -> bool:
        """Whether a state from the time ``latest`` has expired at ``time``. A new epoch does not count as a pause."""
        if self.idle_limit is None:
            return False
        return bool(self._scale.moved(time, 0) - self._scale.moved(latest, 0) >= self.idle_limit)

    def run(self, carried: Carried, entries: list[Entry], may_stay_alive: bool = True) -> Stepped:  # noqa: PLR0912  # the hot loop
        """Apply sorted records to what a key carries. If this raises an exception, call ``recover``."""
        step, idle_limit, is_batch = self._step, self.idle_limit, self._is_batch
        latest_time, latest_stamp, state = carried
        outputs = []
        alive = None
        if type(state) is bytes:
            if len(state) >= _LARGE_BYTES:
                alive = Alive(carried, [], 0, [])
            state = loads(state)
        elif type(state) is Alive:
            alive = state
            state = alive.current.pop()
        for time, stamp, _, record, is_flat in entries:
            if (time < latest_time or stamp < latest_stamp) and precedes(time, stamp, latest_time, latest_stamp):
                if not self._any_order:
                    raise _Overtaken
            else:
                if idle_limit and time - latest_time >= idle_limit and self.has_expired(latest_time, time):
                    state = unpacked(self.initial)
                latest_time = time
                latest_stamp = stamp
            returned = step(state, record.copy() if is_flat else copied(record))
            if (type(returned) is not tuple and not isinstance(returned, tuple)) or len(returned) != 2:
                raise TypeError(
                    f"step must return a tuple of the new state and an output or None, not {short_repr(returned)}"
                )
            state, output = returned
            if output is not None:
                # An output may contain a part of the state, which the next step modifies.
                if type(output) not in IMMUTABLE and type(state) not in _UNPACKED:
                    output = copied(output)
                outputs.append((time, output) if is_batch else output)
        if type(state) in _UNPACKED:
            return (latest_time, latest_stamp, state), outputs
        if alive is None or not may_stay_alive:
            return (latest_time, latest_stamp, dumps(state)), outputs
        base, log, length, _ = alive
        log[length:] = entries
        if len(log) * _BYTES_PER_RECORD >= len(base[2]):
            base, log = (latest_time, latest_stamp, dumps(state)), []
        return (latest_time, latest_stamp, Alive(base, log, len(log), [state])), outputs

    def recover(self, carried: Carried, entries: list[Entry]) -> tuple[Stepped, list[Rejection]]:
        """Like ``run``, but omit the records that fail, and return them too.

        Bisection finds them, because pickling a large state after each record would be too slow.
        """
        carried, rejected = self.pack(carried)
        outputs = []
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
        time, stamp, alive = carried
        if type(alive) is not Alive:
            return carried, []
        if not alive.length:
            return alive.base, []
        if alive.current:
            try:
                return (time, stamp, dumps(alive.current[0])), []
            except Exception as error:  # The replay below reports this error, with the record that has caused it.
                raise_interrupt(error)
        (carried, _), rejected = self.recover(alive.base, alive.log[: alive.length])
        return carried, rejected
