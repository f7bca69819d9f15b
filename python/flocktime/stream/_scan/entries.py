"""The records that wait for their window to close: private copies, and their order."""

from __future__ import annotations

from copy import deepcopy
from datetime import date, datetime, timedelta
from decimal import Decimal
from operator import itemgetter
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._common.errors import error_line
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream.folds._copies import SCALARS

#: A waiting record: its event time in ticks, its timestamp as an integer or 0, its position in the input, a copy of the
#: record, and whether that copy is a dictionary of immutable values. An entry without a position is an *alarm*: it has no record,
#: and lets the key's timers before its time fire.
Entry = tuple[Any, int, int | None, Any, bool]

IMMUTABLE: Final = SCALARS | {Decimal, Timestamp, date, datetime, timedelta}
#: The timestamp of a key whose state includes no record yet.
NEVER_STEPPED: Final = -1

_time_of: Final = itemgetter(0)
_stamp_of: Final = itemgetter(1)


def copied(value: Any) -> Any:
    """Return a deep copy. For JSON, this function is several times as fast as ``deepcopy``."""
    kind = type(value)
    if kind is dict:
        if IMMUTABLE.issuperset(map(type, value.values())):
            return value.copy()
        return {name: copied(each) for name, each in value.items()}
    if kind is list or kind is tuple:
        return value[:] if IMMUTABLE.issuperset(map(type, value)) else kind(map(copied, value))
    if kind in IMMUTABLE or kind.__module__ == "sqlite3":  # A sqlite3.Row is immutable, and cannot be copied.
        return value
    return deepcopy(value)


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
