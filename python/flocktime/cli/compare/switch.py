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
    """A cut is not safe, or cannot be checked. The message says why, and what to do.

    Attributes:
        retry_at: The earliest time at which another attempt can succeed, if waiting is the remedy.
    """

    def __init__(self, reason: str, retry_at: int | None = None) -> None:
        if retry_at is not None:
            reason += f". Try again after {text_of(retry_at)}"
        super().__init__(reason)
        self.retry_at = retry_at


class Limit(NamedTuple):
    """A bound for the cut, with its reason and the remedy."""

    time: int
    reason: str


class Cut(NamedTuple):
    """A safe cut."""

    time: int
    #: For a cut per key, the latest end of an old session that starts before ``time``. See ``handovers.py``.
    last_handover: int | None = None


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
        for number in range(max(old.table.partitions | new.table.partitions) + 1):
            for table in old.table, new.table:
                if number not in table.partitions or not table.partitions[number].details.gap_until_ms:
                    raise no_progress(table, number)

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
    def check_windows(self, cut: int) -> Cut:
        """Raise ``Unsafe`` unless the windows allow a cut at this time."""

    @abstractmethod
    def explain_no_cut(self, earliest: Limit, latest: Limit) -> Unsafe:
        """Explain why the windows allow no cut between these limits."""

    @abstractmethod
    def _first_end_after(self, time: int) -> int:
        """Return the earliest end of a new window after this time, which is the end of its last incomplete window."""

    @abstractmethod
    def _ready_at(self, cut: int) -> int:
        """Return the earliest arrival time at which the collectors' progress can allow this cut."""

    @abstractmethod
    def _last_end_of_windows_with(self, event_time: int) -> int:
        """Return the latest end of a new window that can contain an event with this time, or with an earlier time."""

    @abstractmethod
    def _limits_of_progress(self) -> Iterator[Limit]:
        """Yield the upper limits that follow from the progress of the collectors."""

    def check_progress(self) -> None:
        """Raise ``Unsafe`` if the new table has no rows, or if its collector is far behind."""
        self._check_has_rows()
        for number in self._new.table.partitions:
            self._check_caught_up(number)

    def _check_has_rows(self) -> None:
        """Raise ``Unsafe`` if the new table is empty. The query is suspect only once a complete window has closed."""
        table, query = self._new
        if self._snapshot.select(f"SELECT 1 FROM {table.sql} LIMIT 1"):
            return
        counts = f"Its collector has read {table.records:,} records, of which {table.bad:,} were bad"
        earliest = self.earliest()
        end = self._first_end_after(earliest.time)
        if end <= min(each.stored_until for each in table.partitions.values()):
            raise Unsafe(
                f"{table.name} has no rows. {counts}. Check the new query's filters and columns, or wait until a window "
                "with matching events closes"
            )
        raise Unsafe(
            f"{table.name} has no rows yet. {counts}. {earliest.reason}. The collector omits each window whose events the "
            "source may have deleted",
            self._not_before(end + microseconds(query.max_delay)),
        )

    def retry_at(self, cut: int) -> int | None:
        """Return when a cut that is too late can become safe, or ``None`` if waiting cannot help."""
        if any(limit.time < cut for limit in self._limits_of_old_gaps()):
            return None
        return self._not_before(self._ready_at(cut))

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

    def _not_before(self, time: int) -> int:
        """If this time has passed, an open session or an idle partition is the obstacle. Then suggest waiting a minute."""
        now = max(each.read_until for each in self._old.table.partitions.values())
        return time if time > now else now + MINUTE

    def _check_caught_up(self, number: int) -> None:
        for table in self._old.table, self._new.table:
            if not table.partitions[number].read_until:
                raise no_progress(table, number)
        read_until = self._new.table.partitions[number].read_until
        if read_until < self._old.table.partitions[number].read_until - MOST_BEHIND:
            raise Unsafe(
                f"the collector of {self._new.table.name} has read partition {number} only up to {text_of(read_until)}. "
                f"Let it run, and try again once it has caught up with {self._old.table.name}"
            )

    def _missed_until(self, number: int) -> int:
        """Return an upper bound for the arrival of each event that the new table may lack in a partition."""
        old = self._old.table.partitions[number].details
        new = self._new.table.partitions[number].details
        until_ms = new.gap_until_ms
        # A recreated topic resets the log clock, so the old collector no longer knows the time of the last message.
        has_forgotten = old.gap_from_ms and not old.clock_ms
        if not new.clock_ms and not has_forgotten and MILLISECOND * (until_ms - old.idle_ms) <= MOST_BEHIND:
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


def no_progress(table: ResultTable, partition: int) -> Unsafe:
    reason = f"{table.name} has no progress in partition {partition} yet. Let its collector run, and try again in 10 s"
    if partition > 0 and list(table.partitions) == [0]:
        reason += (
            f". If {table.name} belongs to a scan, it merges all partitions, so it cannot be compared with a window query. "
            "In that case, let readers choose between the tables"
        )
    return Unsafe(reason)


def has_skipped(partition: Partition) -> bool:
    """Whether a run has skipped or lost events after its start. Moving an offset back skips nothing."""
    return 0 < partition.details.gap_from_ms <= partition.details.gap_until_ms
