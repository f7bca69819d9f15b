"""What a changed query must emit for the messages before the committed offset.

The earlier query has left windows unfinished. The new query may close those windows before the committed offset, where a restart
usually emits nothing, and it may reject records that the earlier query had accepted.
"""

from __future__ import annotations

from dataclasses import astuple
from typing import Any
from zlib import crc32

from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.query import Query


def timing_checksum(query: Query) -> int:
    """Identify the settings that decide which windows accept a record, and when its result is emitted. It is never 0."""
    windowed, stream = query.windowed, query.windowed.stream
    window = [getattr(windowed.window, name, None) for name in ("size", "every", "offset", "zone")]
    delays = [stream.max_delay, windowed.lateness, stream.max_lead]
    settings = [*window, *delays, type(windowed.late).__name__, *astuple(windowed.late)]
    text = " ".join(str(each or 0).removesuffix(".0") for each in settings)
    return 1 + crc32(text.encode())


class Handover:
    """Collects the results that replace the unfinished windows of an earlier query.

    Only the latest pane of each window is emitted, after all asides. An intermediate pane could overwrite a more complete result.

    Args:
        open_from: The start of the earlier query's oldest unfinished window, as a time of the stream.
        position: The committed offset. It becomes the index of the panes, so that they replace the earlier query's panes.
    """

    def __init__(self, open_from: Any, position: int) -> None:
        self._open_from, self._position = open_from, position
        self.panes: dict[tuple[Any, Any], Pane] = {}

    def includes(self, outcome: Pane | Aside) -> bool:
        """Whether the outcome may concern a record of an unfinished window."""
        if isinstance(outcome, Pane):
            return bool(outcome.end > self._open_from)
        return not outcome.windows or any(end > self._open_from for _, end in outcome.windows)

    def hold(self, pane: Pane) -> None:
        """Keep a pane as the first result of its window."""
        if pane.kind == "late":
            pane = pane._replace(kind="on-time")
        self.panes[pane.key, pane.start] = pane._replace(index=self._position, replaces=())
