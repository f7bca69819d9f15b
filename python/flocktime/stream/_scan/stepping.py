"""Passes the records of one key through the ``step`` function of a scan, so that an exception changes nothing.

Between two windows, a state is a pickle or an immutable value. ``step`` therefore works on private copies of the state and the
record, which are discarded if ``step`` or a signal handler raises an exception.
"""

from __future__ import annotations

from copy import deepcopy
from datetime import date, datetime, timedelta
from decimal import Decimal
from pickle import dumps, loads
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._common.errors import error_line, short_repr
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._definition import ScanDefinition
from flocktime.stream.folds._copies import SCALARS
from flocktime.stream.times import AFTER_ALL, Microseconds

#: A waiting record: its event time in ticks, its timestamp as an integer or 0, its position in the input, a copy of the
#: record, and whether that copy is a dictionary of immutable values.
Entry = tuple[Any, int, int, Any, bool]
#: What a key carries to its next window: the time and the timestamp of its latest record, and the result of ``packed``.
Carried = tuple[Any, int, Any]
#: A record that is not in the state, and the exception. The exception is ``None`` if the record came too late.
Rejection = tuple[Entry, Exception | None]

_IMMUTABLE: Final = SCALARS | {Decimal, Timestamp, date, datetime, timedelta}
#: States of these types need no pickle. A state of type ``bytes`` does, because it would look like one.
_UNPACKED: Final = SCALARS - {bytes}


def packed(state: Any) -> Any:
    return state if type(state) in _UNPACKED else dumps(state)


def unpacked(state: Any) -> Any:
    return loads(state) if type(state) is bytes else state


def _copied(value: Any) -> Any:
    """Return a deep copy. For JSON, this function is several times as fast as ``deepcopy``."""
    kind = type(value)
    if kind is dict:
        if _IMMUTABLE.issuperset(map(type, value.values())):
            return value.copy()
        return {name: _copied(each) for name, each in value.items()}
    if kind is list or kind is tuple:
        return value[:] if _IMMUTABLE.issuperset(map(type, value)) else kind(map(_copied, value))
    if kind in _IMMUTABLE or kind.__module__ == "sqlite3":  # A sqlite3.Row is immutable, and cannot be copied.
        return value
    return deepcopy(value)


def entry_for(record: Any, time: Any, stamp: Timestamp | None, position: int) -> Entry:
    """Copy a record that will wait, because its source may reuse the object for the next record."""
    number = stamp.to_int() if stamp else 0
    if type(record) is dict:
        for value in record.values():  # For a few fields, a loop is faster than issuperset().
            if type(value) not in _IMMUTABLE:
                break
        else:
            return time, number, position, record.copy(), True
    try:
        return time, number, position, _copied(record), False
    except Exception as error:
        raise_interrupt(error)
        raise ValueError(
            f"a scan cannot copy this record ({error_line(repr(error))}), so pass a dict of standard values instead"
        ) from error


class _Overtaken(Exception):
    """The state already includes a record of a higher epoch, whose physical time is earlier."""


class Stepper:
    """Runs the ``step`` of a scan.

    Attributes:
        idle_limit: The scan's ``expire`` in ticks.
        initial: The result of ``packed`` for the first state.
    """

    def __init__(self, scan: ScanDefinition, scale: Microseconds) -> None:
        self._step = scan.step
        self._scale = scale
        self.idle_limit = 4 * AFTER_ALL if scan.expire is None else scale.ticks(scan.expire)
        self.initial = packed(loads(scan.initial))

    def has_expired(self, latest: Any, time: Any) -> bool:
        """Whether a state from the time ``latest`` has expired at ``time``. A new epoch does not count as a pause."""
        return bool(self._scale.moved(time, 0) - self._scale.moved(latest, 0) >= self.idle_limit)

    def advance(self, carried: Carried, entries: list[Entry]) -> tuple[Carried, list[Any], list[Any], list[Rejection]]:
        """Return what the key carries after these sorted records, the outputs, their event times, and the rejected records."""
        step, idle_limit = self._step, self.idle_limit
        latest_time, latest_stamp, state = carried
        outputs, times = [], []
        try:
            state = unpacked(state)
            for time, stamp, _, record, is_flat in entries:
                if 0 < stamp < latest_stamp:
                    raise _Overtaken
                if time - latest_time >= idle_limit and self.has_expired(latest_time, time):
                    state = unpacked(self.initial)
                latest_time, latest_stamp = time, stamp
                returned = step(state, record.copy() if is_flat else _copied(record))
                if not isinstance(returned, tuple) or len(returned) != 2:
                    raise TypeError(
                        f"step must return a tuple of the new state and an output or None, not {short_repr(returned)}"
                    )
                state, output = returned
                if output is not None:
                    # An output may contain a part of the state, which the next step modifies.
                    needs_copy = type(output) not in _IMMUTABLE and type(state) not in _UNPACKED
                    outputs.append(_copied(output) if needs_copy else output)
                    times.append(time)
            return (latest_time, latest_stamp, packed(state)), outputs, times, []
        except Exception as error:
            raise_interrupt(error)
            if len(entries) == 1:
                return carried, [], [], [(entries[0], None if type(error) is _Overtaken else error)]
        # Find the bad records by bisection, because pickling a large state after each record would be too slow.
        middle = len(entries) // 2
        carried, outputs, times, rejected = self.advance(carried, entries[:middle])
        carried, later_outputs, later_times, later_rejected = self.advance(carried, entries[middle:])
        return carried, outputs + later_outputs, times + later_times, rejected + later_rejected
