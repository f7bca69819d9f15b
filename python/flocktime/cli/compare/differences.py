"""Counts the equal and the different rows of two tables. The database does the work, so memory does not grow with the rows."""

from __future__ import annotations

from collections.abc import Callable
from operator import attrgetter
from typing import Final, NamedTuple

from flocktime.cli.compare.moments import SECOND, literal, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.tables import ResultTable
from flocktime.stream.times import UNITS

#: The lengths of a period, in seconds. The report uses the first length that needs at most ``MOST_PERIODS`` periods.
LENGTHS_S: Final = (60, 600, 3600, 86_400)
MOST_PERIODS: Final = 48
EXAMPLES: Final = 3
SAME_KEY: Final = "one.key_id = other.key_id AND one.partition = other.partition AND one.epoch = other.epoch"
_SAME_ROW: Final = f"{SAME_KEY} AND one.window_end = other.window_end AND one.window_start = other.window_start"


class Period(NamedTuple):
    """The rows whose windows end after ``start``, and by ``end``."""

    start: int
    end: int
    equal: int
    changed: int
    only_old: int
    only_new: int


class Example(NamedTuple):
    """A row that differs. Its values are JSON, or ``None`` in the table that lacks the row."""

    key: str | None
    window_start: int
    window_end: int
    old: str | None
    new: str | None


class Differences:
    """Compares two tables whose bounds are both dates, or both numbers in ``unit``."""

    def __init__(self, snapshot: Snapshot, old: ResultTable, new: ResultTable, unit: str | None) -> None:
        self._snapshot = snapshot
        self._old = old
        self._new = new
        self._unit = unit
        self._are_equal = snapshot.dialect.are_equal.format("one.value", "other.value")

    def periods(self) -> list[Period]:
        """Return each period that has rows, from the period of the new table's first row on."""
        select = self._snapshot.select
        [(first, last)] = select(f"SELECT min(window_end), max(window_end) FROM {self._new.sql}")
        if first is None:
            return []
        first, last = time_of(first, self._unit), time_of(last, self._unit)
        fitting = (each for each in LENGTHS_S if last - first <= MOST_PERIODS * each * SECOND)
        length_s = next(fitting, LENGTHS_S[-1])
        length = length_s * SECOND
        start = (first - 1) // length * length
        number = self._number_of_period(length_s)
        in_old = select(f"""SELECT {number}, count(*), count(other.key_id), count(*) FILTER (WHERE {self._are_equal})
            FROM {self._old.sql} AS one LEFT JOIN {self._new.sql} AS other ON {_SAME_ROW}
            WHERE one.window_end > {literal(start, self._unit)} GROUP BY 1""")
        in_new = select(f"SELECT {number}, count(*) FROM {self._new.sql} AS one GROUP BY 1")
        old_counts = {int(number) * length: counts for number, *counts in in_old}
        new_counts = {int(number) * length: count for number, count in in_new}
        found = []
        for end in sorted(old_counts.keys() | new_counts.keys()):
            old_rows, shared, equal = old_counts.get(end, (0, 0, 0))
            new_rows = new_counts.get(end, 0)
            found.append(Period(end - length, end, equal, shared - equal, old_rows - shared, new_rows - shared))
        return found

    def changed(self, periods: list[Period]) -> list[Example]:
        """Return examples of changed rows."""
        return self._examples(
            _typical(periods, attrgetter("changed")),
            "CAST(one.value AS text), CAST(other.value AS text)",
            f"{self._old.sql} AS one JOIN {self._new.sql} AS other ON {_SAME_ROW}",
            f"NOT ({self._are_equal})",
        )

    def only_old(self, periods: list[Period]) -> list[Example]:
        """Return examples of rows that only the old table contains."""
        return self._examples(
            _typical(periods, attrgetter("only_old")),
            "CAST(one.value AS text), NULL",
            f"{self._old.sql} AS one",
            f"NOT EXISTS (SELECT 1 FROM {self._new.sql} AS other WHERE {_SAME_ROW})",
        )

    def only_new(self, periods: list[Period]) -> list[Example]:
        """Return examples of rows that only the new table contains."""
        return self._examples(
            _typical(periods, attrgetter("only_new")),
            "NULL, CAST(one.value AS text)",
            f"{self._new.sql} AS one",
            f"NOT EXISTS (SELECT 1 FROM {self._old.sql} AS other WHERE {_SAME_ROW})",
        )

    def _examples(self, period: Period | None, values: str, tables: str, condition: str) -> list[Example]:
        """Select the first rows of a period that meet a condition. The other arguments are SQL."""
        if period is None:
            return []
        rows = self._snapshot.select(f"""SELECT one.key, one.window_start, one.window_end, {values} FROM {tables}
            WHERE one.window_end > {literal(period.start, self._unit)} AND one.window_end <= {literal(period.end, self._unit)}
                AND {condition}
            ORDER BY one.key_id, one.partition, one.epoch, one.window_end LIMIT {EXAMPLES}""")
        return [
            Example(key, time_of(start, self._unit), time_of(end, self._unit), old, new)
            for key, start, end, old, new in rows
        ]

    def _number_of_period(self, length_s: int) -> str:
        """Return the SQL for the number of periods from 1970 to the end of a row's period."""
        dialect = self._snapshot.dialect
        if self._unit is None:
            return dialect.quotient.format(dialect.seconds.format("one.window_end"), length_s)
        return dialect.quotient.format("one.window_end", length_s * UNITS[self._unit])


def _typical(periods: list[Period], count: Callable[[Period], int]) -> Period | None:
    """Return the latest period with the most rows of a kind, or ``None`` if there is no such row.

    The first period may lack deleted events, and one collector may be ahead in the last period. So the others are preferred.
    """
    for candidates in periods[1:-1], periods:
        if any(map(count, candidates)):
            return max(reversed(candidates), key=count)
    return None
