"""Handles a message for a ``CausalBuffer`` if its log has already passed the message's position.

Usually the message is a duplicate. But a broker that redelivers unacknowledged messages sends them after newer ones, and until
then their positions look like a gap in the log. The buffer remembers gaps instead of waiting for them, because the gaps of a
compacted topic never fill.

The message can also be new although its position is not, because the program numbers each lane separately.
"""

from __future__ import annotations

from typing import Final

from flocktime._common.errors import short_repr
from flocktime._process.log import logger
from flocktime.order.delivery import Log
from flocktime.order.version_vector import VersionVector

REMEDY: Final = (
    "Read each log in order, with one cursor that starts at the saved position, "
    "instead of letting the broker redeliver unacknowledged messages"
)
_UNCERTAIN: Final = "It counts as a duplicate, but the buffer cannot tell whether it was ever handled"


def was_handled(lane: str, position: int, origin: Log, restored: VersionVector) -> bool:
    """Return whether to treat a message as a duplicate. Its log must already have reached ``position``.

    A message is new only if it fills a known gap and is beyond its lane's saved position. If the buffer cannot tell whether the
    message was handled, it assumes a duplicate, and warns once per log. Directly after a restart, this function does not warn,
    but ``end_replay`` may warn later.
    """
    if origin.is_restarting():
        origin.replayed = position if position < origin.arrived else 0
        return True
    if origin.has_skipped(position):
        saved = restored.get(lane, 0)
        if position > saved:
            return False
        is_certain = position == saved
    else:
        is_certain = origin.remembers(position)
    if not is_certain:
        _warn_once(origin, position, _UNCERTAIN)
    return True


def end_replay(origin: Log) -> None:
    """Warn that a replay after a restart has jumped from old messages to new messages, and skipped the saved position.

    For example, the saved position is 10, and positions 4, 7 and 11 arrive. A consumer that had merely resumed too early would
    also have received position 10. The jump suggests that the broker redelivers only unacknowledged messages, which may never
    have been handled.
    """
    _warn_once(origin, origin.replayed, _UNCERTAIN)
    origin.replayed = 0


def check_lane(lane: str, position: int, origin: Log, lane_bound: int) -> None:
    """Raise an error if the log has passed ``position``, but ``lane`` provably never had that position.

    ``lane_bound`` is at least the greatest position that the lane ever had.
    """
    owner = origin.owners.get(position)
    if owner == lane:
        return
    if owner is None:
        if position <= max(lane_bound, origin.declared):
            return
        if not origin.remembers(position):  # The position may also lie in a forgotten gap.
            raise _out_of_order(lane, position, origin.arrived)
    other = "another lane" if owner is None else short_repr(owner)
    raise ValueError(
        f"position {position} of {short_repr(lane)} was already pushed in {other}, so this message is not a duplicate. "
        f"All lanes of {short_repr(origin.name)} share one sequence of positions. Pass the position in the whole log. "
        f"If your messages are numbered per key, make each key a log, such as {short_repr(lane.replace('#', '-'))}"
    )


def check_late(lane: str, position: int, origin: Log, lane_position: int) -> None:
    """Check a late message that was never handled. Raise an error if its lane is already past ``position``, or else warn."""
    # An out-of-order delivery would set the lane's saved position back. After a restart, later messages would be handled twice.
    if position < lane_position:
        raise _out_of_order(lane, position, lane_position)
    _warn_once(origin, position, "It is delivered with late=True, possibly after messages that depend on it")


def _out_of_order(lane: str, position: int, later: int) -> ValueError:
    return ValueError(
        f"position {position} of {short_repr(lane)} was never handled, but arrived after position {later}, "
        f"so it cannot be delivered in order. Handle or store this message yourself. {REMEDY}"
    )


def _warn_once(origin: Log, position: int, consequence: str) -> None:
    if consequence not in origin.warnings:
        origin.warnings += (consequence,)
        logger().warning(
            "CausalBuffer received position %d of %s after position %d. %s. %s.",
            position,
            short_repr(origin.name),
            origin.arrived,
            consequence,
            REMEDY,
        )
