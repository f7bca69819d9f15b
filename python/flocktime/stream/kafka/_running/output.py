"""``Output``: inserts commit points between a partition's outcomes, which are its panes and asides.

If one message causes several panes for the same window, ``Output`` merges them into one pane.
"""

from __future__ import annotations

from typing import Any, NamedTuple, cast

from flocktime.stream._open_windows.aligned import Aligned
from flocktime.stream._open_windows.base import Panes
from flocktime.stream.outcomes import Aside, Pane


class CommitPoint(NamedTuple):
    """An offset that may be committed once the sink has acknowledged all outcomes before it.

    Attributes:
        position: The next offset to read.
        clock: As in ``OffsetMetadata``.
        message: The last message before the position, or ``None`` if no message was read.
        needed_ms: For sessions, the least timestamp of a message that a restart must replay.
    """

    position: int
    clock: int
    message: Any
    needed_ms: int = 0


#: What a partition emits.
Item = Pane | Aside | CommitPoint


class Output:
    """The outcomes of consecutive messages. One commit point follows the outcomes of each message.

    Args:
        windows: The windows that emit the panes.
        batch: How many items accumulate before ``release`` returns any.
    """

    def __init__(self, windows: Panes, batch: int) -> None:
        self._windows = windows
        self._has_lateness = windows.keep > windows.delay
        self._batch = batch
        self._release_at = batch
        self._items: list[Item] = []

    def add(self, outcomes: list[Pane | Aside], point: CommitPoint) -> None:
        """Add outcomes of the current message, and the commit point after that message."""
        items = self._items
        # If this message has already caused outcomes, move its commit point behind the new outcomes. Otherwise the message
        # could be committed before the sink has received all of its outcomes.
        if items and cast("CommitPoint", items[-1]).position == point.position:
            items.pop()
        items += outcomes
        items.append(point)

    def release(self, message: Any) -> list[Item]:
        """Remove and return the items that are ready to emit, or nothing if too few items have accumulated.

        ``message`` is the current message. An item is ready if the remaining records of that message cannot change it.
        """
        if len(self._items) < self._release_at:
            return []
        items = self.remaining()
        settled = items[:-1]  # The last commit point must follow any further outcomes of its message.
        if self._has_lateness:
            # With ``lateness``, a later record of the current message can correct a pane that this message has already caused.
            # The pane and its correction would have the same index, so the sink could not tell which is newer. So find the first
            # pane of this message that can still be corrected, and hold back that pane and all later items.
            #
            # A pane cannot be corrected once its window has *expired* (accepts no more records). For tumbling and sliding
            # windows, the pane's start shows whether the window has expired. For sessions, the start does not show that, so all
            # panes of this message are held back.
            expired = self._windows.expired_start() if isinstance(self._windows, Aligned) else None
            offset = message.offset()
            for place, item in enumerate(settled):
                if isinstance(item, Pane) and item.index > offset and (expired is None or item.start > expired):
                    del settled[place:]  # ``_without_ties`` may still merge this pane with a correction.
                    break
        self._items = items[len(settled) :]
        # The held items are scanned again at the next release. Wait until their number has at least doubled, so that the total
        # cost of the scans stays linear.
        self._release_at = self._batch + 2 * len(self._items)
        return settled

    def remaining(self) -> list[Item]:
        """The items that were not released."""
        return _without_ties(self._items) if self._has_lateness else self._items


def _without_ties(found: list[Item]) -> list[Item]:
    """Merge the panes that one message has caused for the same window.

    These panes have the same index, so without the merge, a sink could not tell which pane is the latest.
    """
    joined: dict[object, Any] = {}
    for place, item in enumerate(found):
        if isinstance(item, Pane):
            tie = item.key, item.start, item.end, item.index
            first = joined.setdefault(tie, item)
            if first is not item:
                kind = item.kind if first.kind == "early" else first.kind
                joined[tie] = item._replace(kind=kind, replaces=first.replaces)
        else:
            joined[place] = item
    return list(joined.values())
