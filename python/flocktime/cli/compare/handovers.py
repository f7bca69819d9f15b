"""The cut per key, for sessions that are too busy for a common cut.

The view takes each old session that starts before the cut. A key's *handover* is the end of the last such session, or else the
cut. The view takes the new sessions that start at or after their key's handover. It then contains each event of both queries
exactly once, provided that no other session of the key spans the time from the cut to the handover.

That normally holds if the new query only removes events or shortens the gap, because each new session then lies within an old
session. The rows are checked nevertheless.
"""

from __future__ import annotations

from typing import NamedTuple

from flocktime._common.errors import short_repr
from flocktime.cli.compare.moments import literal, text_of, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Side


class Row(NamedTuple):
    """A stored session."""

    #: The columns ``key_id``, ``partition`` and ``epoch``.
    identity: tuple[str, int, int]
    key: str | None
    start: int
    end: int


class Handovers:
    """The handovers of all keys for one cut.

    Attributes:
        last: The latest handover. The cut is safe only if each session that starts before this time has its final row.
    """

    def __init__(self, snapshot: Snapshot, old: Side, new: Side, cut: int) -> None:
        self._snapshot = snapshot
        self._old = old
        self._new = new
        self._cut = cut
        # The rows are sorted by their end, so each key keeps its latest end.
        self._times = {row.identity: row.end for row in self._rows(old, starting_before=cut)}
        self.last = max(self._times.values(), default=cut)

    def obstacle(self) -> str | None:
        """Describe a session whose events the view could omit, if there is such a session."""
        for row in self._rows(self._new, starting_before=self.last):
            handover = self._times.get(row.identity, self._cut)
            if row.start < handover < row.end:
                return (
                    f"a session of {short_repr(row.key)} in {self._new.table.name} spans {text_of(handover)}, where that key "
                    "would switch tables"
                )
        for row in self._rows(self._old, starting_before=self.last):
            if self._cut <= row.start < self._times.get(row.identity, self._cut):
                return f"two sessions of {short_repr(row.key)} overlap in {self._old.table.name}"
        return None

    def _rows(self, side: Side, starting_before: int) -> list[Row]:
        """Return the sessions that end after the cut, and start before this time."""
        unit = side.query.unit
        rows = self._snapshot.select(f"""SELECT key_id, partition, epoch, key, window_start, window_end FROM {side.table.sql}
            WHERE window_end > {literal(self._cut, unit)} AND window_start < {literal(starting_before, unit)}
            ORDER BY window_end""")
        return [
            Row((key_id, partition, epoch), key, time_of(start, unit), time_of(end, unit))
            for key_id, partition, epoch, key, start, end in rows
        ]
