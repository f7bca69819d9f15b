"""``Handover``: emits the results that would otherwise be lost when a deployment changes the query's windows or delays.

At its last commit, the earlier query had *unfinished* windows, which still accepted records. The new query replays the messages
before that commit, and a replay normally emits nothing. But the new query may close those windows during the replay, or reject
records that the earlier query had accepted. Those panes and asides must be emitted.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from flocktime.stream.kafka._running.timing import Timing
from flocktime.stream.outcomes import Aside, Pane


class Unfinished(NamedTuple):
    """Where the unfinished windows of an earlier query begin. ``OffsetMetadata`` describes the attributes."""

    kept_from_ms: int
    open_from_ms: int


class Handover:
    """Collects the results that replace the unfinished windows of an earlier query.

    Asides are emitted at once. Panes are held until the replay ends, and only the latest pane of each window is emitted,
    because an intermediate pane could overwrite a more complete result.

    Attributes:
        panes: The latest pane of each window, by key and start.
    """

    def __init__(self, unfinished: Unfinished, timing: Timing, committed_offset: int) -> None:
        #: The start of the first window to emit.
        self._kept_from = timing.window_start(unfinished.kept_from_ms)
        #: The start of the first window that the earlier query had not closed.
        self._open_from = timing.window_start(unfinished.open_from_ms)
        self._committed_offset = committed_offset
        self.panes: dict[tuple[Any, Any], Pane] = {}

    def includes(self, outcome: Pane | Aside) -> bool:
        """Whether a pane or an aside belongs to the earlier query's unfinished windows, or to any later window.

        An aside that lists no windows is always included, because its record may have been in an unfinished window.
        """
        if isinstance(outcome, Pane):
            return bool(outcome.start >= self._kept_from)
        return not outcome.windows or any(start >= self._kept_from for start, _ in outcome.windows)

    def hold(self, pane: Pane, position: int) -> None:
        """Hold a pane until the replay ends, when it is emitted as the on-time pane of its window.

        ``position`` is the offset after the message that caused the pane.
        """
        # Drop an early pane. It may be stale by the end of the replay, and an on-time pane will follow.
        if pane.kind == "early":
            return
        # Of two panes for one window, a sink keeps the pane with the greater index. If the earlier query had not closed this
        # window, it has emitted at most early panes. Use the committed offset as the index, so that this pane replaces them. If
        # the earlier query had closed the window, its result may include messages after ``position``. Use ``position`` as the
        # index, so that this pane cannot overwrite such a result.
        index = self._committed_offset if pane.start >= self._open_from else position
        self.panes[pane.key, pane.start] = pane._replace(kind="on-time", index=index, replaces=())
