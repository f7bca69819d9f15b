"""``Pending``: the panes for one transaction. A pane that a later pane replaces is neither encoded nor written."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from typing import Final, NamedTuple

from flocktime.stream._table import statements as sql
from flocktime.stream._table.cells import key_id
from flocktime.stream.outcomes import Pane

ROWS_PER_STATEMENT: Final = 500
#: Quoting more characters of values could take so long that PostgreSQL ends the idle transaction.
LENGTH_PER_STATEMENT: Final = 5_000_000
#: The start and the end of a window.
Bounds = tuple[object, object]


def bounds_of(pane: Pane) -> Bounds:
    """The bounds as a key. When daylight saving time ends, local times that are an hour apart can compare equal."""
    if isinstance(pane.start, datetime) and isinstance(pane.end, datetime):
        return pane.start.astimezone(UTC), pane.end.astimezone(UTC)
    return pane.start, pane.end


class _Change(NamedTuple):
    """The latest pane of a window, and the bounds of the rows that it or its dropped predecessors replace."""

    pane: Pane
    revision: int
    replaced: set[Bounds]
    #: Whether the pane also replaces a row of its own window that has a greater revision.
    is_rewound: bool


class Pending:
    """The changes to one partition of a table, in the order of their panes.

    Args:
        can_rewind: Whether a pane can replace a pane with a greater index, as in a loop after Redis has lost writes. On Kafka,
            the two indexes are not comparable.
    """

    def __init__(self, partition: int, run: str, *, can_rewind: bool = False) -> None:
        self._partition, self._run, self._can_rewind = partition, run, can_rewind
        #: By key, epoch and bounds.
        self._changes: dict[tuple[str, int, Bounds], _Change] = {}

    def __len__(self) -> int:
        return len(self._changes)

    def add(self, pane: Pane, revision: int | None = None) -> None:
        """Add a pane, by default with its own revision. A repeat of an older pane does not displace a newer pane."""
        changes, key, own = self._changes, key_id(pane.key), bounds_of(pane)
        replaced, dropped, is_rewound = set[Bounds](), [], False
        for old in pane.replaces:
            bounds = bounds_of(old)
            earlier = changes.get((key, pane.epoch, bounds))
            is_unwritten_early = earlier is not None and old.kind == earlier.pane.kind == "early"
            if not is_unwritten_early:  # If an earlier pass has written that row, it is deleted because it is covered.
                replaced.add(bounds)
            if bounds == own:
                is_rewound = self._can_rewind and old.index > pane.index
            elif earlier is not None:
                replaced = _united(replaced, earlier.replaced)
                dropped.append(bounds)
        if revision is None:
            revision = sql.revision_of(pane)
        if earlier := changes.get((key, pane.epoch, own)):
            if earlier.revision > revision and not is_rewound:
                pane, revision = earlier.pane, earlier.revision
            replaced, is_rewound = _united(replaced, earlier.replaced), is_rewound or earlier.is_rewound
        changes[key, pane.epoch, own] = _Change(pane, revision, replaced, is_rewound)
        for bounds in dropped:  # This comes last, so that an interrupt loses no change.
            changes.pop((key, pane.epoch, bounds), None)

    def one_by_one(self) -> Iterator[sql.Statement]:
        """The statements for any panes, including repeats."""
        for row, obsolete in self._rows():
            for place in obsolete:
                yield sql.DELETE_WINDOW, place
            yield sql.DELETE_COVERED, row
            yield sql.UPSERT, row

    def in_bulk(self) -> Iterator[sql.Statement]:
        """The same statements, but each for many rows. That changes their order, so the panes must be from one pass."""
        rows, places = [], []
        for row, obsolete in self._rows():
            rows.append(row)
            places += obsolete
        for statement, values in (sql.DELETE_WINDOW, places), (sql.DELETE_COVERED, rows), (sql.UPSERT_IF_CHANGED, rows):
            for chunk in _chunks(values):
                yield statement, chunk

    def _rows(self) -> Iterator[tuple[sql.Values, list[sql.Values]]]:
        """Each row to write, and the rows to delete before it."""
        bounds = cache(sql.bounds)  # All keys of a window have the same bounds.
        for (key, epoch, own), (pane, revision, replaced, is_rewound) in self._changes.items():
            place = {"key_id": key, "partition": self._partition, "epoch": epoch, "revision": revision}
            row = place | bounds(*own) | sql.content(pane, self._run)
            obsolete = [place | bounds(*each) for each in replaced if each != own]
            if is_rewound:
                obsolete.append(row)
            yield row, obsolete


def _chunks(rows: list[sql.Values]) -> Iterator[list[sql.Values]]:
    """Divide rows among statements. A chunk ends with the row that reaches either limit."""
    chunk, length = [], 0
    for row in rows:
        chunk.append(row)
        length += len(row.get("value", ""))
        if len(chunk) == ROWS_PER_STATEMENT or length >= LENGTH_PER_STATEMENT:
            yield chunk
            chunk, length = [], 0
    if chunk:
        yield chunk


def _united(one: set[Bounds], other: set[Bounds]) -> set[Bounds]:
    """Add the smaller set to the larger set. Copies would make the cost of a growing session quadratic."""
    if len(one) < len(other):
        one, other = other, one
    one |= other
    return one
