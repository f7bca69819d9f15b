"""``Switch``: the rules for a safe cut that apply to all kinds of window.

A view takes the old table's windows that end by the *cut*, and the new table's windows that end after it. So the old table must
have its rows up to the cut, and the new table must have all events of every later window.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Final, NamedTuple

from flocktime.cli.compare.moments import MILLISECOND, MINUTE, text_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.tables import Partition, ResultTable
from flocktime.stream._table.outline import Outline
from flocktime.stream.times import microseconds

#: The new collector may be this far behind the old collector. Two running collectors are never at exactly the same place.
MOST_BEHIND: Final = MINUTE


class Unsafe(Exception):
    """A cut is not safe, or cannot be checked. The message says why, and what to do."""


class Limit(NamedTuple):
    """A bound for the cut, with its reason and the remedy."""

    time: int
    reason: str


class Side(NamedTuple):
    """A table whose query is known."""

    table: ResultTable
    query: Outline


class Switch(ABC):
    """The cuts between two tables. The constructor raises ``Unsafe`` if no cut can be checked yet."""

    def __init__(self, snapshot: Snapshot, old: Side, new: Side) -> None:
        self._snapshot = snapshot
        self._old = old
        self._new = new
        if not snapshot.select(f"SELECT 1 FROM {new.table.sql} LIMIT 1"):
            raise Unsafe(
                f"{new.table.name} has no rows. Its collector has read {new.table.records:,} records, of which "
                f"{new.table.bad:,} were bad. Check the new query's filters and columns, or wait until a window closes"
            )
        for number in range(max(old.table.partitions | new.table.partitions) + 1):
            self._check_partition(number)

    @abstractmethod
    def final_until(self) -> int:
        """The old table's rows that end by this time will not change, so its collector is not needed for them."""

    @abstractmethod
    def first_cut(self, low: int, high: int) -> int | None:
        """Return the earliest time from ``low`` to ``high`` at which the windows allow a cut."""

    @abstractmethod
    def last_cut(self, low: int, high: int) -> int | None:
        """Return the latest time from ``low`` to ``high`` at which the windows allow a cut."""

    @abstractmethod
    def check_windows(self, cut: int) -> None:
        """Raise ``Unsafe`` unless the windows allow a cut at this time."""

    @abstractmethod
    def explain_no_cut(self, earliest: Limit, latest: Limit) -> str:
        """Explain why the windows allow no cut between these limits, which are in order."""

    @abstractmethod
    def _last_end_of_windows_with(self, event_time: int) -> int:
        """Return the latest end of a new window that can contain an event with this time, or with an earlier time."""

    @abstractmethod
    def _limits_of_progress(self) -> Iterator[Limit]:
        """Yield the upper limits that follow from the progress of the collectors."""

    def earliest(self) -> Limit:
        number = max(self._new.table.partitions, key=self._missed_until)
        missed_until = self._missed_until(number)
        end = self._last_end_of_windows_with(missed_until + microseconds(self._new.query.max_lead))
        return Limit(
            end,
            f"{self._new.table.name} may lack the events that arrived in partition {number} before {text_of(missed_until)}, "
            f"which affects its windows up to {text_of(end)}",
        )

    def latest(self) -> Limit:
        return min([*self._limits_of_progress(), *self._limits_of_old_gaps()])

    def _check_partition(self, number: int) -> None:
        for table in self._old.table, self._new.table:
            partition = table.partitions.get(number)
            if partition is None or not partition.read_until or not partition.details.gap_until_ms:
                raise Unsafe(f"{table.name} has no progress in partition {number} yet. Let its collector run")
        read_until = self._new.table.partitions[number].read_until
        if read_until < self._old.table.partitions[number].read_until - MOST_BEHIND:
            raise Unsafe(
                f"the collector of {self._new.table.name} has read partition {number} only up to {text_of(read_until)}. "
                f"Let it run until it has caught up with {self._old.table.name}"
            )

    def _missed_until(self, number: int) -> int:
        """Return an upper bound for the arrival of each event that the new table may lack in a partition."""
        old = self._old.table.partitions[number].details
        new = self._new.table.partitions[number].details
        until_ms = new.gap_until_ms
        if not new.clock_ms and MILLISECOND * (until_ms - old.idle_ms) <= MOST_BEHIND:
            # The new collector has found the partition empty, but the old collector knows when its last message arrived.
            until_ms = min(until_ms, old.clock_ms)
        if old.loss_ms:
            # A collector notices that Redis has lost entries only if it has read them before.
            until_ms = max(until_ms, old.loss_ms, old.gap_until_ms)
        return int(MILLISECOND * max(until_ms, new.loss_ms))

    def _limits_of_old_gaps(self) -> Iterator[Limit]:
        """If only the old run has missed events, the view must take their windows from the new table."""
        accepts = microseconds(self._old.query.max_delay + self._old.query.lateness)
        for number, partition in self._old.table.partitions.items():
            gap_from = int(MILLISECOND * partition.details.gap_from_ms)
            if has_skipped(partition) and self._missed_until(number) < gap_from:
                yield Limit(
                    gap_from - accepts,
                    f"{self._old.table.name} may lack events that arrived in partition {number} after {text_of(gap_from)}. "
                    "Choose an earlier cut, or start the new query again in another table",
                )


def has_skipped(partition: Partition) -> bool:
    """Whether a run has skipped or lost events after its start. Moving an offset back skips nothing."""
    return 0 < partition.details.gap_from_ms <= partition.details.gap_until_ms
