"""The log line for a change of a clock's epoch, for both backends."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Literal

from flocktime._common.quoting import printable
from flocktime._process.log import is_due, logger

type Cause = Literal["timestamp", "advance", "joint step", "unknown"]

#: A caller that a slow or failing log handler must not interrupt sets this to a list, and logs the collected lines later.
postponed: ContextVar[list[str] | None] = ContextVar("postponed", default=None)


def log_epoch_change(
    name: str | None, node: int, page: str | None, epochs: tuple[int, int], cause: tuple[Cause, int, str | None]
) -> None:
    """Log that a clock has changed its epoch. Call it without a lock, because a log handler may use the clock.

    Args:
        name: The clock's name.
        node: The clock's node id.
        page: The path of the clock's host page.
        epochs: The epochs before and after the change.
        cause: What caused the change, the id of the node that caused it, and the reason for ``advance_epoch`` if it is known.
    """
    before, after = epochs
    if page is not None:
        # A process may open several clocks on one host page, and each of them reports the change.
        if not is_due(("epoch", page, node, after), every_s=float("inf")):
            return
        subject = f"host page {printable(page)}"
    elif name:
        subject = f"clock {printable(name)}"
    else:
        subject = "the clock"
    kind, origin, reason = cause
    why = {
        "timestamp": f"it received a timestamp from node {origin:012x}",
        "advance": f"advance_epoch was called on node {origin:012x}",
        "joint step": f"node {origin:012x} stepped back together with its flock",
        "unknown": "the cause was not recorded",
    }[kind]
    if reason:
        why = f"{why} ({printable(reason)})"
    line = f"{subject} (node {node:012x}) moved from epoch {before} to epoch {after}: {why}"
    lines = postponed.get()
    if lines is None:
        logger().warning("%s", line)
    else:
        lines.append(line)
