"""``Writer``: the transactions of ``Table.write`` and ``Table.replace``.

``Pending.one_by_one`` defines what a write does. The other ways in this module store the same rows with less work.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from functools import partial
from numbers import Number
from typing import Final

from flocktime.stream._table import statements as sql
from flocktime.stream._table.cells import key_id
from flocktime.stream._table.database import Rows, Shortcut
from flocktime.stream._table.pending import Pending, bounds_of
from flocktime.stream._table.postgresql_bulk import MANY_ROWS
from flocktime.stream._table.store import FIRST_WRITE, Store
from flocktime.stream.outcomes import Pane

#: After a faster way has failed, this many lists do not try it. The cause, such as a trigger or a timeout, usually lasts.
PAUSED_LISTS: Final = 20
#: The SQLSTATE of a statement that has exceeded PostgreSQL's ``statement_timeout``.
_QUERY_CANCELED: Final = "57014"


class Writer:
    """Writes to a table without progress or fencing. Threads can share it.

    Each write but the first takes two round trips: one locks and reads the run, and the other writes and commits.
    """

    def __init__(self, store: Store, *, expects_split_keys: bool) -> None:
        self._store = store
        self._expects_split_keys = expects_split_keys
        #: The statement that reads the table's run before each write. It is ``None`` until the first write has prepared the
        #: table.
        self._select_run: sql.Statement | None = None
        self._lists = 0
        #: The numbers of the lists from which on the shortcut, and any statements for many rows, are tried again.
        self._shortcut_from = 0
        self._bulk_from = 0

    def write(self, panes: list[Pane], partition: int, *, is_from_kafka: bool) -> None:
        """Store at least one pane in one transaction, and warn if the last pane reveals a problem."""
        pending = Pending(partition, self._store.run, can_rewind=not is_from_kafka)
        for pane in panes:
            pending.add(_in_utc(pane))
        last = panes[-1]
        finds_split = is_from_kafka and not self._expects_split_keys
        find_conflict = sql.find_conflict(last, partition, or_split=finds_split)

        if len(pending) >= MANY_ROWS:
            findings = self._write_many(pending, last.start, find_conflict)
        elif len(pending) == 1:
            find_split = [sql.find_split(last, partition)] if finds_split else []
            findings = self._write_one(pending, last.start, find_conflict, find_split)
        else:
            findings = self.commit([*pending.one_by_one(), find_conflict], partition, last.start)
        self._select_run = sql.select_run_near(last, partition)
        self._store.warn_of(findings)

    def commit(self, statements: list[sql.Statement], partition: int, sample_time: object) -> Rows:
        """Execute statements in one transaction.

        ``sample_time`` is any window bound, and determines whether the bounds are numbers or dates. It is ``None`` for an
        empty batch.
        """
        return self._store.perform(partial(self._transaction, statements, partition, sample_time))

    def _write_one(
        self, pending: Pending, sample_time: object, find_conflict: sql.Statement, find_split: list[sql.Statement]
    ) -> Rows:
        """Store one pane. Usually, one lookup proves that the three general searches would find nothing."""
        [(row, obsolete)] = pending.rows()
        if obsolete:
            return self.commit([*pending.one_by_one(), find_conflict], pending.partition, sample_time)

        def transaction() -> Rows:
            if self._begin(pending.partition, sample_time, [(sql.SELECT_IN_THE_WAY, row)]):
                statements = [(sql.DELETE_COVERED, row), (sql.UPSERT, row), find_conflict]
            else:
                statements = [(sql.UPSERT_UNCHECKED, row), *find_split]
            return self._store.database.execute([*statements, sql.COMMIT])

        return self._store.perform(transaction)

    def _write_many(self, pending: Pending, sample_time: object, find_conflict: sql.Statement) -> Rows:
        """Store a list in the fastest way that its panes, the table and the connection allow."""

        def plainly(statements: Iterator[sql.Statement]) -> Callable[[], Rows]:
            return partial(self._transaction, [*statements, find_conflict], pending.partition, sample_time)

        self._lists += 1
        findings = None
        if shortcut := self._shortcut(pending, sample_time):
            insert = partial(self._insert, shortcut, find_conflict, pending.partition, sample_time)
            findings = self._try(insert)
        if findings is None and self._lists >= self._bulk_from:
            findings = self._try(plainly(pending.in_groups()))
        if findings is None:
            findings = self._store.perform(plainly(pending.one_by_one()))
        return findings

    def _shortcut(self, pending: Pending, sample_time: object) -> Shortcut | None:
        if self._lists < max(self._shortcut_from, self._bulk_from) or not pending.is_new:
            return None
        # The shortcut would keep an early pane although a later pane with the same start covers it.
        if len({(key_id(pane.key), pane.start) for pane in pending.new_panes()}) < len(pending):
            return None
        database = self._store.database
        if self._select_run is None:
            database.choose_time_type(has_numbers=isinstance(sample_time, Number))
        return database.shortcut([pending])

    def _insert(
        self, shortcut: Shortcut, find_conflict: sql.Statement, partition: int, sample_time: object
    ) -> Rows | None:
        """Insert the rows of a shortcut. If it meets an obstacle, store nothing and return ``None``."""
        database = self._store.database
        if self._begin(partition, sample_time, shortcut.checks, shortcut.preparation):
            self._shortcut_from = self._lists + PAUSED_LISTS
            database.execute([sql.COMMIT])
            return None
        return database.execute([*shortcut.inserts, find_conflict, sql.COMMIT])

    def _try(self, transaction: Callable[[], Rows | None]) -> Rows | None:
        """Perform a transaction whose statements handle many rows. Return ``None`` if separate statements may do better.

        A large statement can exceed ``statement_timeout``, or take so long to upload that the server ends the session. If the
        database rejects a row, the separate statements raise that error again.
        """
        attempts = iter([transaction])

        def only_once() -> Rows | None:
            attempt = next(attempts, None)
            if attempt is None:  # The connection was lost, and has been opened again.
                self._bulk_from = self._lists + PAUSED_LISTS
                return None
            return attempt()

        try:
            return self._store.perform(only_once)
        except Exception as error:
            sqlstate = getattr(error, "sqlstate", None)  # Only the errors that PostgreSQL has sent have this code.
            if sqlstate is None or (sqlstate != _QUERY_CANCELED and self._store.database.is_outage(error)):
                raise
            self._bulk_from = self._lists + PAUSED_LISTS
            return None

    def _transaction(self, statements: list[sql.Statement], partition: int, sample_time: object) -> Rows:
        database = self._store.database
        self._begin(partition, sample_time)
        # An empty batch cannot create the table, because the type of the bounds is unknown.
        if sample_time is None and not self._store.columns():
            return database.execute([sql.COMMIT])
        return database.execute([*statements, sql.COMMIT])

    def _begin(
        self,
        partition: int,
        sample_time: object,
        checks: Sequence[sql.Statement] = (),
        preparation: Sequence[sql.Statement] = (),
    ) -> bool:
        """Lock the partition, check the table's run, and return whether one of the checks has a result.

        ``preparation`` precedes the checks, and has no result. The first write also prepares the table.
        """
        store = self._store
        database = store.database
        if self._select_run:
            results = list(database.results([*database.begin(partition), self._select_run, *preparation, *checks]))
            owners, *obstacles = results[-1 - len(checks) :]
            store.check_run(owners)
            return any(obstacles)
        database.execute(database.begin(FIRST_WRITE, partition))
        columns = store.columns()
        if sample_time is not None:
            store.prepare(columns, has_numbers=isinstance(sample_time, Number))
        elif columns:
            store.prepare(columns, has_numbers=columns.get("window_start") == "numeric")
        return any(list(database.results([*preparation, *checks])))


def _in_utc(pane: Pane) -> Pane:
    """The shortcut compares bounds, and needs them in UTC for the reason that ``bounds_of`` explains."""
    start, end = pane.start, pane.end
    if isinstance(start, datetime) and isinstance(end, datetime) and not (start.tzinfo is end.tzinfo is UTC):
        utc_start, utc_end = bounds_of(pane)
        return pane._replace(start=utc_start, end=utc_end)
    return pane
