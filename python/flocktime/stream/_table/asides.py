"""The rejected events that ``follow`` stores in ``flocktime_asides``, in the transactions of their partition.

Each row's ``id`` is a hash of its event, so an event that is read again gets no second row.

The asides since a partition's latest checkpoint form its *open batch*. An ordinary restart reads their events again, possibly
with a corrected query that counts them. So it deletes that batch, except for the rows that the user has marked as handled.

Every later version must compute the same ids: see ``docs/development/progress-format.md``.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from flocktime._process.log import is_due, logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._table import statements as sql
from flocktime.stream._table.aside_cells import described, record_json
from flocktime.stream._table.cells import time_text
from flocktime.stream._table.database import Rows
from flocktime.stream.outcomes import Aside, Pane

#: The end of the log line for an aside.
ADVICE: Final = "Such records are stored in flocktime_asides"
#: A transaction is due once a partition has so many bytes of asides in memory.
PENDING_BYTES: Final = 1_000_000
#: The limit for the asides of one result table. A wrong query must not fill the database.
MOST_BYTES: Final = 1_000_000_000
#: One transaction deletes at most so many rows, so that it stays within a ``statement_timeout``.
PIECE_ROWS: Final = 2_000
#: The size of a table's asides is extrapolated from so many rows.
SAMPLE_ROWS: Final = 10_000
#: While the limit is reached, the size is measured again at this interval, because the user may have deleted rows.
MEASURE_S: Final = 5.0
#: One statement inserts about so many bytes. The collector can renew its lease only between two statements.
_STATEMENT_BYTES: Final = 100_000
#: The bytes of a row apart from its record, its windows and its error, with its index entries.
_OVERHEAD: Final = 300
_ERROR_LENGTH: Final = 1_000
_ID_DIGITS: Final = 32

TABLE: Final = "flocktime_asides"
CREATE: Final = (
    "CREATE TABLE flocktime_asides (table_name text, id text, partition integer, position text, reason text, record text, "
    "windows text, error text, stored_at {date}, handled_at {date}, batch text, number integer, size integer, "
    "PRIMARY KEY (table_name, id), UNIQUE (table_name, batch, number))"
)
_COLUMNS: Final = "table_name, id, partition, position, reason, record, windows, error, stored_at, batch, number, size"
INSERT: Final = sql.Private(f"""INSERT INTO flocktime_asides ({_COLUMNS})
    VALUES (:name, :id, :partition, :position, :reason, :record, :windows, :error, CURRENT_TIMESTAMP, :batch, :number, :size)
    ON CONFLICT (table_name, id) DO NOTHING""")
DELETE_PIECE: Final = """DELETE FROM flocktime_asides
    WHERE table_name = :name AND batch = :batch AND number >= :first AND number < :after AND handled_at IS NULL"""
SELECT_ONE: Final = "SELECT 1 FROM flocktime_asides WHERE table_name = :name AND id = :id"
SELECT_SAMPLE: Final = """SELECT count(*), coalesce(sum(size), 0), max(id)
    FROM (SELECT id, size FROM flocktime_asides WHERE table_name = :name ORDER BY id LIMIT :rows) AS sample"""
#: These statements change nothing, but fail if a privilege or a column is missing.
PROBES: Final[tuple[sql.Statement, ...]] = (
    (f"INSERT INTO flocktime_asides ({_COLUMNS}) SELECT {_COLUMNS} FROM flocktime_asides WHERE 0 = 1", {}),
    ("DELETE FROM flocktime_asides WHERE handled_at IS NULL AND 0 = 1", {}),
)


class OpenBatch(NamedTuple):
    """The asides that were stored after a partition's latest checkpoint."""

    #: Their value in the column ``batch``.
    name: str
    #: Their values in the column ``number`` are less than this.
    size: int = 0
    #: The positions of the first and the last event, or ``None`` if no aside has a position.
    first: str | None = None
    last: str | None = None

    @staticmethod
    def is_valid(stored: Any) -> bool:
        """Whether a JSON value is null, or contains the fields of a batch."""
        match stored:
            case None:
                return True
            case [str(name), int(size), first, last]:
                is_text = name.isascii() and name.isprintable()
                return is_text and 0 <= size < 2**31 and (first is last is None or _are_positions(first, last))
        return False


def _are_positions(*values: object) -> bool:
    """Whether each value is a Kafka offset or the id of a Redis entry."""
    for value in values:
        if not isinstance(value, str) or not value.isascii() or len(value) > 41:
            return False
        if not all(part.isdecimal() and int(part) < 2**64 for part in value.split("-", 1)):
            return False
    return True


class Kept:
    """The asides of one partition that the next transaction stores. It does no I/O.

    Attributes:
        size: The approximate size of their rows, in bytes.
        failures: The failed results whose pane has not been passed to ``add_failures`` yet.
        batch: The open batch, as of the latest commit.
    """

    def __init__(self, partition: int) -> None:
        self._partition = partition
        self._rows: list[sql.Values] = []
        self.size = 0
        self.failures: list[Aside] = []
        self.batch: OpenBatch | None = None
        #: The latest position that ``add_message`` has received, and how often each record has occurred there.
        self._offset = -1
        self._repeats = Counter[str]()

    def add_entry(self, aside: Aside, entry_id: str | None, identity: str, partition: int | None = 0) -> None:
        """Add an aside from Redis or a scan. ``identity`` is a text that distinguishes its event from all others."""
        self._add(aside, entry_id, record_json(aside.record), identity)
        self._rows[-1]["partition"] = partition

    def add_message(self, aside: Aside, offset: int) -> None:
        """Add an aside from Kafka. The record is a part of its identity, because a recreated topic reuses offsets."""
        if offset != self._offset:
            self._offset = offset
            self._repeats.clear()
        record = record_json(aside.record)
        self._repeats[record] += 1  # One message can contain equal records.
        self._add(aside, str(offset), record, f"{offset} {self._repeats[record]} {record}")

    def add_without_record(self, aside: Aside) -> None:
        """Add an omitted window, or a failed result. Only the pane that follows a failed result identifies its window."""
        if aside.windows:
            self._add_window(aside, "")
        else:
            self.failures.append(aside)

    def add_failures(self, pane: Pane | None) -> None:
        """Add the waiting failed results, which belong to this pane."""
        for aside in self.failures:
            if pane is None:
                self._add_window(aside, "")
            else:
                self._add_window(aside._replace(windows=((pane.start, pane.end),)), f"key {described(pane.key)}: ")
        self.failures.clear()

    def rows(self, table: str, token: str) -> tuple[list[sql.Values], OpenBatch]:
        """Return the rows for ``INSERT``, and the open batch that includes them. ``token`` is the commit's token."""
        batch = self.batch or OpenBatch(f"{token}-{self._partition}")
        numbered = enumerate(self._rows, batch.size)
        rows = [{**row, "name": table, "batch": batch.name, "number": number} for number, row in numbered]
        if positions := [row["position"] for row in self._rows if row["position"] is not None]:
            batch = batch._replace(first=batch.first or positions[0], last=positions[-1])
        return rows, batch._replace(size=batch.size + len(self._rows))

    def last_id(self) -> str:
        """Return the id of the aside that was added last."""
        return str(self._rows[-1]["id"])

    def clear(self) -> None:
        self._rows = []
        self.size = 0

    def _add_window(self, aside: Aside, prefix: str) -> None:
        self._add(aside, None, None, f"{_windows_json(aside)} {prefix}{described(aside.error)}", prefix)

    def _add(self, aside: Aside, position: str | None, record: str | None, identity: str, prefix: str = "") -> None:
        from hashlib import sha256  # Imported late, because few programs need it.

        windows = _windows_json(aside)
        error = None if aside.error is None else (prefix + described(aside.error))[:_ERROR_LENGTH]
        size = _OVERHEAD + len(record or "") + len(windows or "") + len(error or "")
        digest = sha256(f"{self._partition} {identity}".encode()).hexdigest()
        self._rows.append(
            {
                "id": digest[:_ID_DIGITS],
                "partition": self._partition,
                "position": position,
                "reason": aside.reason,
                "record": record,
                "windows": windows,
                "error": error,
                "size": size,
            }
        )
        self.size += size


def _windows_json(aside: Aside) -> str | None:
    if not aside.windows:
        return None
    return json.dumps([[time_text(start), time_text(end)] for start, end in aside.windows])


def pieces(rows: list[sql.Values]) -> list[list[sql.Values]]:
    """Return the rows for each ``INSERT``. Partitions share these statements, because each statement costs a round trip."""
    found: list[list[sql.Values]] = []
    room = 0
    for row in rows:
        if room <= 0:
            found.append([])
            room = _STATEMENT_BYTES
        found[-1].append(row)
        room -= row["size"]
    return found


def deletions(table: str, batch: OpenBatch) -> Iterator[tuple[sql.Statement, OpenBatch | None]]:
    """Yield the statements that delete a batch from its end, each with the part of the batch that remains after it."""
    for first in reversed(range(0, batch.size, PIECE_ROWS)):
        values = {"name": table, "batch": batch.name, "first": first, "after": min(first + PIECE_ROWS, batch.size)}
        yield (DELETE_PIECE, values), (batch._replace(size=first) if first else None)


class Budget:
    """Limits the asides of one result table to ``MOST_BYTES``. Several collectors can together exceed the limit a little.

    Args:
        table: The name of the result table.
        select: A function that executes a query in its own transaction.
    """

    def __init__(self, table: str, select: Callable[[sql.Statement], Rows]) -> None:
        self._table = table
        self._select = select
        #: How many bytes may be stored before the next measurement.
        self._allowed = 0
        #: The monotonic time until which the limit is considered to be reached.
        self._full_until = 0.0

    def allows(self, size: int) -> bool:
        """Whether to store so many bytes. If not, log an error each minute."""
        if self._allowed < size and monotonic() >= self._full_until:
            room = MOST_BYTES - self._used()
            if room > 0:
                self._allowed = size + min(room, MOST_BYTES // 20)
            else:
                self._full_until = monotonic() + MEASURE_S
        if self._allowed >= size:
            self._allowed -= size
            return True
        if is_due(("too many asides", self._table), 60):
            logger("flocktime.stream").error(
                "the table %s has reached the limit of %d MB in flocktime_asides, so further rejected events are lost. "
                "Correct the query or add a filter, and delete the rows of flocktime_asides that you have handled",
                self._table,
                MOST_BYTES // 1_000_000,
            )
        return False

    def note_deletion(self) -> None:
        self._full_until = 0.0

    def _used(self) -> int:
        """Estimate the size of the stored asides. Reading all rows could exceed a ``statement_timeout``, or the lease."""
        [(rows, size, last_id)] = self._select((SELECT_SAMPLE, {"name": self._table, "rows": SAMPLE_ROWS}))
        if rows < SAMPLE_ROWS:
            return int(size)
        # The ids are hashes, so the greatest id of the sample shows which fraction of all rows the sample contains.
        return int(size) * (1 << 4 * _ID_DIGITS) // int(last_id, 16)
