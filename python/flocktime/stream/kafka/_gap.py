"""``Gap``: the unread messages before a partition's first offset. A window that may need them gets an aside instead of a pane."""

from __future__ import annotations

from typing import Any

from flocktime.stream.kafka._outcomes import RecordsDeleted
from flocktime.stream.outcomes import Aside, Pane


class Gap:
    """Decides which windows are omitted, because their incomplete panes would overwrite complete results.

    Args:
        is_skipped: Whether Kafka still has messages before the first offset. Otherwise it has deleted them.

    Attributes:
        last_start: The windows that start at this moment or earlier may lack messages. It is ``None`` if no gap is known.
    """

    def __init__(self, *, is_skipped: bool) -> None:
        self._is_skipped = is_skipped
        #: The open windows that already have their aside, as key, start and end.
        self._reported: set[object] = set()
        self.last_start: Any = None

    def affects(self, pane: Pane) -> bool:
        """Whether the pane's window may lack messages."""
        return self.last_start is not None and pane.start <= self.last_start

    def asides_for(self, pane: Pane) -> list[Aside]:
        """The aside that replaces such a pane, unless its window has had one.

        An early pane gets an aside too, because the window of an idle partition may never close. A late pane always gets an
        aside, because it stands for further records.
        """
        window = pane.key, pane.start, pane.end
        if window in self._reported and pane.kind != "late":
            return []
        if pane.kind == "early":
            self._reported.add(window)
        why = f"Kafka has deleted messages that the window of {pane.key!r} may need"
        if self._is_skipped:
            why = f"the group began, or its offset was moved, after messages that the window of {pane.key!r} may need"
        return [Aside(None, None, "bad", ((pane.start, pane.end),), error=RecordsDeleted(why))]
