"""``Gap``: the deleted or skipped messages before the offset at which a member begins to read a partition.

If a window may need those messages, its pane is replaced by an aside, which reports that the window was omitted.
"""

from __future__ import annotations

from typing import Any

from flocktime.stream.kafka._outcomes import RecordsDeleted
from flocktime.stream.outcomes import Aside, Pane


class Gap:
    """Decides which windows are omitted, because their incomplete panes would overwrite complete results.

    Args:
        is_skipped: True if the missing messages were skipped but still exist. False if Kafka has deleted them.

    Attributes:
        last_start: The windows that start at this moment or earlier may lack messages. It is ``None`` if no gap is known.
    """

    def __init__(self, *, is_skipped: bool) -> None:
        self._is_skipped = is_skipped
        #: The key, start and end of each window for which an aside was emitted instead of an early pane.
        self._reported: set[object] = set()
        self.last_start: Any = None

    def affects(self, pane: Pane) -> bool:
        """Whether the pane's window may lack messages."""
        return self.last_start is not None and pane.start <= self.last_start

    def asides_for(self, pane: Pane) -> list[Aside]:
        """Return the aside to emit instead of a pane that may lack messages, or nothing if its window was already reported.

        The window of an idle partition may never close, so an omitted window is reported at its first pane, even if that pane
        is early. Further early or on-time panes of that window cause no aside. A late pane always causes an aside, because it
        means that further records have arrived, and those records are omitted too.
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
