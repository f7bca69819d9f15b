"""Dates and numbers in stream queries, as CSV files and JSON supply them.

The first byte selects the query. Each further line is a record: a JSON object, or a CSV row with a time, a key and a value.

- A query uses each record or puts it aside, and a saved run gives the same results as an uninterrupted run.
- A cell is read, or is rejected with a ``TypeError``, a ``ValueError``, or an ``OverflowError`` that explains it.
- The fast paths for times and numbers give the same results as the general parsers.
"""

import json
import math
from contextlib import suppress
from decimal import Decimal

import flocktime.stream as fs
from flocktime.stream._columns import number
from flocktime.stream.times import Microseconds, Numbers, WrongTime
from tests.fuzz.targets._queries import START_MS, queries_of, record

PARSERS = ["stream/_columns.py", "stream/times.py", "_parsing/iso_times.py"]
MAX_LENGTH = 6000
IS_JSON = True

STREAMS = [
    fs.Stream(time="at"),
    fs.Stream(time="at", arrival="at"),
    fs.Stream(time="at", arrival="received", max_delay=2),
    fs.Stream(time="at", unit="s"),
    fs.Stream(time="at", arrival="at", unit="ms"),
    fs.Stream(time="at", arrival="received", unit="ns", max_delay=2),
]
QUERIES = queries_of(STREAMS)
SCALES = [Microseconds(None), Microseconds("s"), Microseconds("ns"), Numbers("ms")]
MOST_RECORDS = 6
REJECTED = "rejected"

DATES = [
    record(0)["iso"],
    record(0)["flocktime"],
    "2026-03-01 12:00:00.123456789Z",
    "20260301T120000z",
    "2026-03-01 01:00:00 PM +0100",
    "2026-03-01 13:00:00.5 +0100 CET m=+1.5",
    "01/Mar/2026:13:00:00 +0100",
    "25/03/2026 12:00:00 +00:00",
    "2026-03-01 12:00:00",
    "Mar  1 12:00:00",
]
NUMBERS = [START_MS, str(START_MS), 1772366400.25, "1772366400.25", "1.7723664e9", " 17 "]
VALUES = [1, 2.5, "3", "-0.25", "1e3", "NA", None, "12345678901234567.5", True]


class Text(str):
    """The fast paths accept only the exact type ``str``, so this subclass reaches the general parsers."""

    __slots__ = ()


def seeds():
    for choice, query in enumerate(QUERIES):
        times = NUMBERS if query.windowed.stream.unit else DATES
        lines = []
        for place in range(choice, choice + 3):
            time = times[place % len(times)]
            value = VALUES[place % len(VALUES)]
            if choice % 3:
                lines.append(json.dumps({"at": time, "received": times[0], "key": "a", "value": value}))
            else:
                lines.append(f"{time},a,{value}")
        yield bytes([choice]) + "\n".join(lines).encode()


def check(data):
    if not data:
        return
    lines = data[1:].decode(errors="surrogateescape").split("\n")
    records = [record_of(line) for line in lines[:MOST_RECORDS]]
    for each in records:
        check_time(each.get("at"))
        check_number(each.get("value"))
    check_query(QUERIES[data[0] % len(QUERIES)], records)


def record_of(line):
    if line.startswith("{"):
        with suppress(ValueError, RecursionError):
            return json.loads(line)
    cells = dict(zip(["at", "key", "value"], line.split(",", 2), strict=False))
    return {**cells, "received": cells["at"]}


def result_of(read, cell, errors=(TypeError, ValueError)):
    try:
        return read(cell)
    except errors:
        return REJECTED
    except OverflowError as error:
        assert "too large for any unit" in str(error)
        return REJECTED


def check_time(cell):
    """A time is read or rejected, and the fast path agrees with the general parser."""
    for scale in SCALES:
        ticks = result_of(scale.read, cell)
        if isinstance(cell, str):
            assert ticks == result_of(scale.read, Text(cell))


def check_number(cell):
    """A number is read, or rejected with a ``TypeError``. Text gives the nearest number, also on the fast path."""
    found = result_of(number, cell, TypeError)
    if isinstance(cell, str):
        assert found == result_of(number, Text(cell), TypeError)
        if found not in (None, REJECTED) and math.isfinite(found):
            assert float(found) == float(Decimal(cell))


def check_query(query, records):
    """No record ends the run, and saving the run before the last record does not change its panes."""
    whole = query.start()
    panes = panes_of(whole, records) + only_panes(whole.finish())
    assert whole.report().records == len(records)

    first = query.start()
    continued = panes_of(first, records[:-1])
    try:
        state = first.save(repeat=False)
    except TypeError as error:  # ``save`` documents this error for a value that cannot be pickled.
        assert isinstance(error.__cause__, RecursionError)
        return
    second = query.start(state=state)
    continued += panes_of(second, records[-1:]) + only_panes(second.finish())
    assert [pane[:4] for pane in continued] == [pane[:4] for pane in panes]


def panes_of(run, records):
    panes = []
    for each in records:
        with suppress(WrongTime):  # Only the first record raises this error, and the run can continue.
            panes += only_panes(run.feed([each]))
    return panes


def only_panes(outcomes):
    return [each for each in outcomes if isinstance(each, fs.Pane)]
