"""The records that wait for their window to close: private copies, and their order."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy, deepcopy
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from operator import itemgetter
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._common.errors import error_line
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._columns import learn_if_atomic
from flocktime.stream.folds._copies import SCALARS

#: A waiting record: its event time in ticks, its timestamp as an integer or 0, its position in the input, a copy of the
#: record, and whether that copy is a dictionary of immutable values. An entry without a position is an *alarm*: it has no record,
#: and lets the key's timers before its time fire.
Entry = tuple[Any, int, int | None, Any, bool]

#: The types whose values need no copy. ``copied`` adds further types, such as enums, when it meets them.
IMMUTABLE: Final[set[Any]] = {*SCALARS, Decimal, Timestamp, date, datetime, timedelta}
#: The timestamp of a key whose state includes no record yet.
NEVER_STEPPED: Final = -1

#: A class that defines any of these methods can make a shallow copy share its state with the original.
_COPYING_METHODS: Final = (
    "__new__",
    "__copy__",
    "__deepcopy__",
    "__getstate__",
    "__setstate__",
    "__reduce__",
    "__reduce_ex__",
)

_time_of: Final = itemgetter(0)
_stamp_of: Final = itemgetter(1)


def copied(value: Any) -> Any:
    """Return a deep copy. For JSON, this function is several times as fast as ``deepcopy``."""
    kind: Any = type(value)
    if kind is dict:
        found = value.copy()
        for name, each in value.items():
            if type(each) not in IMMUTABLE:
                found[name] = copied(each)
        return found
    if kind is list or kind is tuple:
        items = [each if type(each) in IMMUTABLE else copied(each) for each in value]
        return items if kind is list else tuple(items)
    if kind in IMMUTABLE or kind.__module__ == "sqlite3":  # A sqlite3.Row is immutable, and cannot be copied.
        return value
    if _has_only_attributes(kind) and _has_flat_attributes(value):
        return copy(value)
    learn_if_atomic(kind, IMMUTABLE)
    return deepcopy(value)


def _are_immutable(values: Iterable[Any]) -> bool:
    for value in values:  # noqa: SIM110  # For a few values, a loop is faster than all() or issuperset().
        if type(value) not in IMMUTABLE:
            return False
    return True


def _has_flat_attributes(value: object) -> bool:
    """Whether all attributes of an object are immutable, as in a dataclass of numbers and strings."""
    state: Any = object.__getstate__(value)
    if type(state) is tuple:  # The class has slots.
        attributes, slots = state
        return not attributes and _are_immutable(slots.values())
    return state is not None and _are_immutable(state.values())


@lru_cache
def _has_only_attributes(kind: Any) -> bool:
    """Whether a class has no built-in base with contents, such as ``list``, and does not define how it is copied."""
    return all(getattr(kind, name, None) is getattr(object, name, None) for name in _COPYING_METHODS)


def entry_for(record: Any, time: Any, stamp: Timestamp | None, position: int) -> Entry:
    """Copy a record that will wait, because its source may reuse the object for the next record."""
    number = stamp.to_int() if stamp else 0
    if type(record) is dict:
        for value in record.values():  # For a few fields, a loop is faster than issuperset().
            if type(value) not in IMMUTABLE:
                break
        else:
            return time, number, position, record.copy(), True
    try:
        return time, number, position, copied(record), False
    except Exception as error:
        raise_interrupt(error)
        raise ValueError(
            f"a scan cannot copy this record ({error_line(repr(error))}), so pass a dict of standard values instead"
        ) from error


def alarm_at(time: Any) -> Entry:
    return time, 0, None, None, True


def is_alarm(entry: Entry) -> bool:
    return entry[2] is None


def sort(entries: list[Entry]) -> None:
    """Sort by timestamp. If some records have none, sort by time, and let the timestamps and then the arrivals break ties."""
    if entries[-1][2] is None:  # An alarm is appended only to sorted entries.
        return
    if any(map(_stamp_of, entries)):
        entries.sort(key=_stamp_of)
    if not _stamp_of(entries[0]):
        entries.sort(key=_time_of)


def precedes(time: Any, stamp: int, latest_time: Any, latest_stamp: int) -> bool:
    """Whether a record belongs before a key's latest record. Timestamps decide if both records have one."""
    if latest_stamp == NEVER_STEPPED:
        return False
    if stamp and latest_stamp:
        return stamp < latest_stamp
    return bool(time < latest_time)
