"""``ResultTable``: what a database contains about one result table, apart from its rows."""

from __future__ import annotations

from typing import Final, NamedTuple

from flocktime.cli._shared.console import CommandError
from flocktime.cli.compare.moments import MILLISECOND, MINUTE, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.stream._saving.damage import Damage
from flocktime.stream._table import statements
from flocktime.stream._table.outline import Outline
from flocktime.stream._table.progress import ProgressDetails

#: The names of the columns that ``Table`` creates.
COLUMNS: Final = list(statements.columns("", ""))
#: ``idle_until`` comes from the collector's clock, so it counts only with this margin for clock skew.
IDLE_MARGIN: Final = MINUTE


class Partition(NamedTuple):
    """A row of ``flocktime_progress``."""

    complete_until: int
    idle_until: int
    updated_at: int
    details: ProgressDetails

    @property
    def stored_until(self) -> int:
        """Each window that ends by this time has its row. A message from the future cannot move this time into the future."""
        return min(max(self.complete_until, self.idle_until - IDLE_MARGIN), self.updated_at)

    @property
    def read_until(self) -> int:
        """The arrival time up to which the collector has read the partition."""
        return int(MILLISECOND * max(self.details.clock_ms, self.details.idle_ms))


class ResultTable:
    """A table that ``follow`` has written. The constructor raises ``CommandError`` for any other table.

    Attributes:
        sql: The quoted name, with its schema on PostgreSQL, so that it does not depend on the search path.
        has_numbers: Whether the bounds of the windows are numbers instead of dates.
        records, bad: The totals of all partitions.
        outline: The query, or ``None`` unless all partitions have stored the same outline.
    """

    def __init__(self, snapshot: Snapshot, name: str) -> None:
        self.name = name
        is_numeric: dict[str, bool] = dict(snapshot.select(snapshot.dialect.select_columns.format(name=name)))
        if not is_numeric:
            raise CommandError(f"there is no table {name}. Check the name and the database, or start its collector")
        if missing := [column for column in COLUMNS if column not in is_numeric]:
            raise CommandError(f"{name} is no result table, because it lacks the columns {', '.join(missing)}")
        self._schema = [schema for (schema,) in snapshot.select(snapshot.dialect.select_schema.format(name=name))]
        self.sql = self.in_same_schema(name)
        self.columns = list(is_numeric)
        self.has_numbers = bool(is_numeric["window_end"])
        self.partitions: dict[int, Partition] = {}
        self.records = 0
        self.bad = 0
        self._read_progress(snapshot)
        outlines = {Outline.parse(each.details.query) for each in self.partitions.values()}
        self.outline = outlines.pop() if len(outlines) == 1 else None

    def in_same_schema(self, name: str) -> str:
        """Return the quoted name of a table or a view in this table's schema."""
        return quoted(*self._schema, name)

    def _read_progress(self, snapshot: Snapshot) -> None:
        rows = []
        if snapshot.select(snapshot.dialect.select_columns.format(name="flocktime_progress")):
            rows = snapshot.select(f"""SELECT partition, complete_until, idle_until, updated_at, records, bad, details
                FROM flocktime_progress WHERE table_name = '{self.name}' ORDER BY partition""")
        if not rows:
            raise CommandError(
                f"{self.name} has no progress in flocktime_progress, so Table.follow has not written it. Pass a table of "
                "follow, and not a view. If you have renamed the table, also rename its rows in the flocktime_ tables"
            )
        for number, complete_until, idle_until, updated_at, records, bad, details in rows:
            try:
                parsed = ProgressDetails.parse(details)
            except Damage as damage:
                raise CommandError(f"the progress of {self.name} is damaged in partition {number}: {damage}") from None
            self.partitions[number] = Partition(
                time_of(complete_until), time_of(idle_until), time_of(updated_at), parsed
            )
            self.records += records
            self.bad += bad


def quoted(*parts: str) -> str:
    """Return a name for SQL, such as ``"public"."calls"`` for a schema and a table."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in parts)
