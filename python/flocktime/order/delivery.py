"""``Delivery`` is a message in a ``CausalBuffer``. ``Log`` is the buffer's state for the log that a message came from.

This module is internal. Its name has no underscore because stored pickles of deliveries contain that name.
"""

from __future__ import annotations

from bisect import bisect_right
from math import inf
from typing import TYPE_CHECKING, Any, Final

from flocktime.order.version_vector import MAX_POSITION, VersionVector

if TYPE_CHECKING:
    from flocktime.order._causal.held import Held


NOTHING: Final = VersionVector()
#: The number of gaps (ranges of skipped positions) that a log keeps when it forgets its oldest gaps to save memory. That happens
#: when a new gap opens and the log already has at least ``2 * MAX_GAPS``. A late message splits its gap into two gaps, which both
#: count even if they are empty.
MAX_GAPS: Final = 5_000
#: A log remembers the lanes of its first ``MAX_OWNERS`` messages, and of about as many messages that are replayed after a
#: restart. The first messages matter most: if lanes are numbered per key, each new key repeats the lowest positions.
#: ``applied`` has no lanes below a log's low-water mark. After a restart with ``applied={"orders": 3}``, the first lane that
#: brings position 1 therefore counts as a redelivery, and only the second lane raises ``ValueError``. Up to the last position of
#: a forgotten lane, or of a skip with ``advance``, only the first ``MAX_OWNERS`` messages are checked reliably.
MAX_OWNERS: Final = 100


class Delivery:
    """A message that ``CausalBuffer.pop`` has returned. Pass it to ``CausalBuffer.done`` once you have handled it.

    Attributes:
        message: The object that was pushed.
        log: The message's log or lane.
        position: The message's position in the log.
        missing: A ``VersionVector`` of the dependencies that the buffer stopped waiting for. Usually empty.
        late: Whether the buffer may already have released a message that depends on this message. It is true if a recent delivery
            listed this position in ``missing``, or if a higher position of the same log arrived first.
    """

    __slots__ = (
        "_after",
        "_earlier",
        "_held",
        "_is_popped",
        "_lane_end",
        "_later",
        "_next_in_lane",
        "_number",
        "_origin",
        "late",
        "log",
        "message",
        "missing",
        "position",
    )

    #: These three attributes are set only if the log has lanes. ``_earlier`` and ``_later`` link the log's unapplied messages.
    #: ``_number`` numbers the messages as they arrive, so that ``Log.following`` can count them by subtraction. A late message
    #: that is inserted before another message shares that message's number.
    _earlier: Delivery | None
    _later: Delivery | None
    _number: int

    def __init__(self, message: Any, log: str, position: int, after: VersionVector, origin: Log) -> None:
        self.message = message
        self.log = log
        self.position = position
        self.missing = NOTHING
        self.late = False
        self._after = after
        self._origin = origin
        #: What the message waits for; ``None`` if it is ready or being handled.
        self._held: Held | None = None
        self._is_popped = False
        #: The messages of a lane form a linked list. In the first message, ``_lane_end`` points to the last message, or is
        #: ``None`` if the lane has only one message.
        self._next_in_lane: Delivery | None = None
        self._lane_end: Delivery | None = None

    @property
    def past(self) -> VersionVector:
        """A ``VersionVector`` of this message and its dependencies. Attach it to the messages that you send in response."""
        return self._after | VersionVector._of({self.log: self.position})

    def __repr__(self) -> str:
        flags = (f", missing={self.missing!r}" if self.missing else "") + (", late=True" if self.late else "")
        return f"<Delivery of {self.log}={self.position}{flags}>"


class Log:
    """A log whose messages arrive in a ``CausalBuffer``.

    Attributes:
        name: its name.
        has_lanes: whether its messages have lanes.
        arrived: the greatest position that has arrived, was restored, or was passed to ``progress.advance``.
        declared: the greatest position that was restored, or that ``progress.advance`` has skipped. A position up to here need
            not have arrived in any lane.
        owners: the lanes of some positions (see ``MAX_OWNERS``). This attribute is set only if the log has lanes.
        expected: the greatest position that may be pushed next. It is normally ``MAX_POSITION``. If the full buffer rejects
            the log's next message, ``expected`` becomes that message's position, so that no later message can overtake it.
        held: how many of its messages wait for others.
        held_bytes: the sum of ``Held.size`` over its held messages.
        first: the head of the linked list of unapplied messages, if the log has lanes.
        moved_at: approximately when the log last advanced. This time is updated only when the buffer reads the clock.
        standstill: the start and end of the latest period in which the log was idle for longer than ``max_wait``.
        start: normally the position just before the first new message. For example, it is 99 if that message had position 100.
            Messages that are replayed after a restart are not new.
        replayed: while old messages are replayed after a restart, the position of the latest replayed message. It is 0 if there
            is no replay, or once the replay has reached the saved position.
        warnings: the kinds of warnings that have been logged.
    """

    __slots__ = (
        "_count",
        "_gaps",
        "_known_from",
        "_last",
        "arrived",
        "declared",
        "expected",
        "first",
        "has_lanes",
        "held",
        "held_bytes",
        "moved_at",
        "name",
        "owners",
        "replayed",
        "standstill",
        "start",
        "warnings",
    )

    def __init__(self, name: str, has_lanes: bool, arrived: int) -> None:
        self.name = name
        self.has_lanes = has_lanes
        self.arrived = self.start = self.declared = arrived
        if has_lanes:
            self.owners: dict[int, str] = {}
        self.expected = MAX_POSITION
        self.held = self.held_bytes = self.replayed = self._count = 0
        self.first: Delivery | None = None
        self.moved_at = -inf
        self.standstill = (-inf, -inf)
        self.warnings: tuple[str, ...] = ()
        self._last: Delivery | None = None
        #: The ranges of positions that have not arrived, in ascending order: start, stop, start, stop, and so on.
        self._gaps: list[int] = []
        #: Gaps before this position are unknown, because they lie before a restart or have been forgotten.
        self._known_from = arrived

    @property
    def following(self) -> int:
        """The number of messages from the oldest unapplied message (``first``) onwards, or 0 if ``first`` is ``None``.

        The count is approximate if late messages have filled gaps.
        """
        return self._count - self.first._number if self.first else 0

    def has_skipped(self, position: int) -> bool:
        """Whether a later position has arrived, but this position has not."""
        return bisect_right(self._gaps, position) % 2 == 1

    def remembers(self, position: int) -> bool:
        """Return whether the record of gaps goes back as far as ``position``, so that ``has_skipped(position)`` is reliable."""
        return position >= self._known_from

    def is_restarting(self) -> bool:
        """Return whether the log is still at the saved position from which it started."""
        return self.arrived == self._known_from

    def arrive(self, position: int) -> None:
        """Record the arrival of a position, which either advances the log or fills an earlier gap."""
        if position < self.arrived:
            index = bisect_right(self._gaps, position)
            self._gaps[index:index] = position, position + 1
            return
        if position > self.arrived + 1:
            if self.is_restarting():
                self.start = position - 1
            if len(self._gaps) >= 4 * MAX_GAPS:
                self._known_from = self._gaps[-2 * MAX_GAPS - 1]
                del self._gaps[: -2 * MAX_GAPS]
            self._gaps += self.arrived + 1, position
        self.arrived, self.expected = position, MAX_POSITION

    def note_replay(self, lane: str, position: int) -> None:
        """Remember the lane of a message that was applied before it arrived, if there is room."""
        if len(self.owners) < 2 * MAX_OWNERS:
            self.owners[position] = lane

    def append(self, delivery: Delivery) -> None:
        """Record the arrival of a message with a lane, and insert it into the list of unapplied messages by position."""
        earlier, later = self._last, None
        if delivery.position < self.arrived:
            delivery.late = True
            earlier, later = None, self.first
            while later and later.position < delivery.position:
                earlier, later = later, later._later
        if self._count < MAX_OWNERS:
            self.owners[delivery.position] = delivery.log
        self.arrive(delivery.position)
        delivery._earlier, delivery._later = earlier, later
        if earlier:
            earlier._later = delivery
        else:
            self.first = delivery
        if later:
            later._earlier, delivery._number = delivery, later._number
        else:
            self._last, delivery._number = delivery, self._count
        self._count += 1

    def remove(self, delivery: Delivery) -> None:
        """Remove a message from the list of unapplied messages. This method is idempotent."""
        earlier, later = delivery._earlier, delivery._later
        if earlier:
            earlier._later = later
        elif self.first is delivery:
            self.first = later
        if later:
            later._earlier = earlier
        elif self._last is delivery:
            self._last = earlier
        delivery._earlier = delivery._later = None
