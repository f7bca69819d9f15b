"""``Overwrites``: lets the results of a run replace the rows of an earlier run, whatever their revisions.

If the progress of a table was deleted, the query numbers its panes from 0 again. A changed query may then emit fewer panes for a
window, so the greater revision of the old row would hide them. But usually the query is the same, and its results must not fire
``UPDATE`` triggers. So no row is changed in advance, and the panes are stored as usual. In addition, each window's *last* pane
overwrites the window's row if their results differ.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from flocktime.stream._table import statements as sql
from flocktime.stream._table.cells import key_id
from flocktime.stream._table.pending import Bounds, Pending, bounds_of, in_parts
from flocktime.stream._table.progress import Progress
from flocktime.stream.outcomes import Aside, Pane

_Window = tuple[str, int, Bounds]


class Overwrites:
    """The panes of one partition that may still have to overwrite an old row. It does no I/O.

    Only the windows that end after ``ends_after`` and start by ``starts_by`` are affected. Both have the type of ``Pane.end``.
    """

    def __init__(self, progress: Progress, *, ends_after: Any, starts_by: Any, has_sessions: bool) -> None:
        self._progress = progress
        self._ends_after = ends_after
        self._starts_by = starts_by
        self._has_sessions = has_sessions
        self._latest: dict[_Window, Pane] = {}
        #: The panes of sessions since the latest commit.
        self._sessions = self._new_pending()

    def add(self, pane: Pane) -> None:
        for replaced in pane.replaces:
            self._latest.pop(_window_of(replaced), None)
        if pane.start <= self._starts_by and pane.end > self._ends_after:
            self._latest[_window_of(pane)] = pane
            if self._has_sessions:
                self._sessions.add(pane)

    def prepare_commit(self, waiting: Iterable[Pane | Aside], expired_until: Any, *, has_caught_up: bool) -> None:
        """Add the statements for the last panes to the next transaction.

        Args:
            waiting: The outcomes that the query has computed, but not delivered yet.
            expired_until: The windows that end by this time get no further panes.
            has_caught_up: Whether the query has read all events. The latest pane of each window is then its last pane so far.
        """
        self._delete_merged_sessions()
        superseded = {_window_of(old) for each in waiting if isinstance(each, Pane) for old in each.replaces}
        expired = self._new_pending()
        unexpired = self._new_pending()
        for window, pane in list(self._latest.items()):
            if window in superseded:
                continue
            if pane.kind != "early" and pane.end <= expired_until:
                expired.add(self._latest.pop(window))
            elif has_caught_up:
                unexpired.add(self._latest.pop(window))
        for statement, pending in (sql.OVERWRITE_RESULT, expired), (sql.OVERWRITE_ROW, unexpired):
            self._progress.after_panes += in_parts(statement, [row for row, _ in pending.rows()])

    def _delete_merged_sessions(self) -> None:
        rows = list(self._sessions.rows())
        self._sessions = self._new_pending()
        # Delete the rows of earlier panes first, because they must not count as old sessions.
        self._progress.before_panes += in_parts(sql.DELETE_WINDOW, [place for _, places in rows for place in places])
        self._progress.before_panes += in_parts(sql.DELETE_MERGED, [row for row, _ in rows])

    def _new_pending(self) -> Pending:
        return Pending(self._progress.partition, self._progress.pending.run)


def _window_of(pane: Pane) -> _Window:
    return key_id(pane.key), pane.epoch, bounds_of(pane)
