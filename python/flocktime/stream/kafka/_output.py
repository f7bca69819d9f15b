"""``Output``: puts checkpoints between a partition's outcomes, and holds back the panes that their message may still correct."""

from __future__ import annotations

from typing import Any, NamedTuple, cast

from flocktime.stream._open_windows.aligned import Aligned
from flocktime.stream._open_windows.base import Panes
from flocktime.stream.outcomes import Aside, Pane


class Checkpoint(NamedTuple):
    """A position that may be committed once all outcomes before it are acknowledged.

    Attributes:
        clock, record_clock: as in ``Commit``.
        message: the last one before the position; ``None`` if none was read.
        needed_ms: for sessions, the log clock from which a restart must read.
    """

    position: int
    clock: int
    record_clock: int
    message: Any
    needed_ms: int = 0


class Output:
    """The outcomes of consecutive messages. One checkpoint follows the outcomes of each message.

    Args:
        windows: The windows that emit the panes.
        batch: How many items accumulate before ``release`` returns any.
    """

    def __init__(self, windows: Panes, batch: int) -> None:
        self._windows, self._has_lateness = windows, windows.keep > windows.delay
        self._batch = self._release_at = batch
        self._items: list[Pane | Aside | Checkpoint] = []

    def add(self, outcomes: list[Pane | Aside], checkpoint: Checkpoint) -> None:
        """Add outcomes of the message before the checkpoint."""
        items = self._items
        if items and cast("Checkpoint", items[-1]).position == checkpoint.position:  # The message has several records.
            items.pop()
        items += outcomes
        items.append(checkpoint)

    def release(self, message: Any) -> list[Pane | Aside | Checkpoint]:
        """If many items have accumulated, remove and return the first items, which the current message cannot change."""
        if len(self._items) < self._release_at:
            return []
        items = self.remaining()
        settled = items[:-1]  # The last checkpoint must follow any further outcomes of its message.
        if self._has_lateness:
            # The start of a session does not show whether the session has expired.
            expired = self._windows.expired_start() if isinstance(self._windows, Aligned) else None
            offset = message.offset()
            for place, item in enumerate(settled):
                if isinstance(item, Pane) and item.index > offset and (expired is None or item.start > expired):
                    del settled[place:]  # This pane may still be joined with a correction.
                    break
        self._items = items[len(settled) :]
        self._release_at = self._batch + 2 * len(self._items)  # Doubling keeps the cost of the repeated joins linear.
        return settled

    def remaining(self) -> list[Pane | Aside | Checkpoint]:
        """The items that were not released."""
        return _without_ties(self._items) if self._has_lateness else self._items


def _without_ties(found: list[Pane | Aside | Checkpoint]) -> list[Pane | Aside | Checkpoint]:
    """Join the panes of one window that one message has led to. They have the same index, so a sink could not order them."""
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
