"""``CausalBuffer``: returns the messages of several logs, each after the messages that it depends on.

This module admits and releases messages. ``_overdue`` decides when to stop waiting for a dependency.

A signal handler may raise an exception in the middle of any method, and the program may then repeat the call. Python runs signal
handlers at the start of a function, after a call into C code, and at the end of a loop's body. A method that changes state
therefore normally begins with the steps that are safe to repeat, such as adding entries to heaps. The changes that must happen
only once come last, with no call or loop between them.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterable
from datetime import timedelta
from functools import partial
from heapq import heappop
from typing import Any, Final, Literal
from weakref import ref

from flocktime._common.arguments import integer, seconds
from flocktime._common.errors import short_repr
from flocktime._common.stats import _Snapshot
from flocktime._process.monotonic import monotonic
from flocktime.order._causal.held import Held, Waits
from flocktime.order._causal.overdue import WARN_AFTER_S, HoldPolicy, OverduePolicy
from flocktime.order._causal.redelivery import check_lane, check_late, end_replay, was_handled
from flocktime.order._causal.snapshot import Snapshot
from flocktime.order._progress import BufferProgress, Progress
from flocktime.order.delivery import NOTHING, Delivery, Log
from flocktime.order.version_vector import (
    MAX_NAME,
    MAX_POSITION,
    VersionVector,
    check_name,
    check_position,
    covers,
    log_of,
)

#: The maximum number of missing dependencies to remember, so that they can be marked as ``late`` if they still arrive.
MAX_MISSED: Final = 10_000
#: Limits how far a log with lanes can run ahead of its oldest unapplied message. Once this many messages have arrived, counting
#: from that message, the buffer rejects further messages unless they fill an earlier gap. This limits memory use: while a message
#: is unapplied, the buffer must remember a position for the lane of each later message.
MAX_FOLLOWING: Final = 100_000
#: To keep calls short, ``_follow`` and ``_release_overdue`` each stop after examining this many held messages. During ``pop``,
#: both methods continue past this limit while no message is ready.
MOST_EXAMINED: Final = 100
#: Stands for an omitted ``max_wait``, so that the error can explain the choice.
_REQUIRED: Final[Any] = ...


class CausalBufferFull(Exception):
    """The buffer has no room for a message. Push the message again after the next ``pop`` or ``done``, or at ``due``.

    Until you do, the buffer also rejects all later messages from the same log. However, a rejected message does not block its
    log if the buffer had already accepted a later message from that log.

    Attributes:
        message: The rejected message.
        log: The message's log or lane.
        position: The message's position in the log.
    """

    __module__ = "flocktime.order"
    message: Any = None
    log: str = ""
    position: int = 0

    def __init__(self, text: str, **evidence: Any) -> None:
        super().__init__(text)
        self.__dict__.update(evidence)


class CausalBufferStats(_Snapshot):
    """A snapshot of the counters of a ``CausalBuffer``.

    Attributes:
        ready: The number of messages that ``pop`` can return now.
        held: The number of messages that are waiting for other messages.
        held_bytes: The total size of the held messages. Each message counts as at most half of ``max_bytes``.
        delivered: The number of messages that ``pop`` has returned.
        incomplete: The number of messages that were released with ``missing`` dependencies.
        late: The number of messages that were delivered with ``late=True``.
        duplicates: The number of times that ``push`` returned ``"duplicate"``.
        refused: The number of times that ``push`` raised ``CausalBufferFull``.
    """

    ready: int
    held: int
    held_bytes: int
    delivered: int
    incomplete: int
    late: int
    duplicates: int
    refused: int


class CausalBuffer:
    """A reordering buffer that delivers each message from several logs only after the messages that it depends on.

    The messages of one lane, or of a log without lanes, are delivered one at a time. Other deliveries can be handled in
    parallel. Push the messages of each log in order. Positions may have gaps. Only one thread at a time may use the buffer,
    but any thread may use ``progress``.

    In a log with lanes, there can be at most 100,000 messages from the oldest unapplied message to the newest message, both
    included. A message that fills an earlier gap is exempt from this limit.

    The buffer never forgets a log, so its memory grows by about 550 bytes per log. To drop finished logs, wait until every
    pushed message is done, and create a new buffer whose ``applied`` omits those logs and their lanes.

    Unless you pass ``now``, ``due`` is measured with ``time.clock_gettime(time.CLOCK_MONOTONIC)``, which equals
    ``time.monotonic()`` on Linux. On Windows, it is measured with ``time.perf_counter()``.

    A held message blocks its lane, and all messages that depend on a blocked message. You must therefore choose what happens
    if a dependency does not arrive:

    - If ``max_wait`` is a duration, the message is delivered anyway, and ``Delivery.missing`` lists the dependency. The buffer
      cannot tell a position that a busy log will never reach from a backlog. Such a message can wait longer than ``max_wait``
      (see ``max_backlog_wait``), and the ``flocktime`` logger emits a warning. If messages depend on each other in a cycle, one
      of them is delivered with ``missing``.
    - If ``max_wait`` is ``None``, the message is held for as long as it takes, even if the buffer is full. ``missing`` is always
      empty. ``pop`` logs a warning after 30 s, and then every 5 minutes. To give up on a lost dependency, pass its position to
      ``progress.advance``. Messages that depend on each other in a cycle are never delivered.

    If you first read a Kafka partition at offset ``n``, call ``buffer.progress.advance("orders/3", n)``. Otherwise a
    message that depends on an earlier offset waits until the partition's first message arrives, or until ``max_wait``
    has passed.

    Args:
        logs: The logs that you push to this buffer. Dependencies on other logs are ignored, and ``push`` raises
            ``ValueError`` for their messages. ``None`` means all logs.
        applied: The positions that were applied before a restart.
        max_wait: Required. How long a message waits for a dependency whose log is idle, in seconds or as a ``timedelta``.
            A message keeps waiting while one of its dependencies is being handled. ``None`` means no limit.
        max_backlog_wait: How long a message waits in total for a dependency whose log is advancing, in seconds or as a
            ``timedelta``. It must be at least ``max_wait``. With ``None``, the limit is 120 times ``max_wait``, and the buffer
            gives up earlier if the log advances too slowly to reach the dependency in time. The buffer estimates that pace only
            for positions below 10**12, which it treats as message counts. It cannot be combined with ``max_wait=None``.
        max_items: The maximum number of held messages. One log can use at most half of this.
        max_bytes: The maximum total size of held messages. One log can use at most half of this. A larger message is
            counted as exactly half.

    Raises:
        ValueError: An argument is out of range, or ``max_backlog_wait`` is combined with ``max_wait=None``.
        TypeError: ``max_wait`` is omitted, or an argument has the wrong type.

    >>> buffer = CausalBuffer(max_wait=None)
    >>> buffer.push("paid", "payments/0", 1, after=VersionVector({"orders/3": 7}))
    'held'
    >>> buffer.push("created", "orders/3", 7)
    'ready'
    >>> while delivery := buffer.pop():
    ...     print(delivery.message)
    ...     buffer.done(delivery)
    created
    paid
    """

    def __init__(
        self,
        *,
        logs: Iterable[str] | None = None,
        applied: VersionVector = NOTHING,
        max_wait: float | timedelta | None = _REQUIRED,
        max_backlog_wait: float | timedelta | None = None,
        max_items: int = 10_000,
        max_bytes: int = 64 << 20,
    ) -> None:
        _check_vector("applied", applied)
        _check_choice(max_wait, max_backlog_wait)
        #: How long a message is held before ``_overdue_policy`` decides about it.
        self._max_wait = WARN_AFTER_S if max_wait is None else seconds("max_wait", max_wait, 0)
        self._max_items = integer("max_items", max_items, 2, 2**31)
        self._max_bytes = integer("max_bytes", max_bytes, 2, 2**63)
        self._logs: dict[str, Log] = {}
        #: The first unapplied message of each lane. A log without lanes counts as one lane.
        self._first: dict[str, Delivery] = {}
        self._progress = BufferProgress(logs, partial(_has_unapplied, self._logs, self._first))
        self._positions = self._progress.positions
        self._positions.update(applied)
        #: The result of ``applied`` that shares ``_positions``. The reference is weak, so a discarded result is never copied.
        self._snapshot: ref[Snapshot] | None = None
        #: The number of positions at which ``done`` next calls ``drop_covered_lanes``.
        self._drop_lanes_at = 0
        self._restored = applied
        #: Positions that ``progress.advance`` declared while a log or lane had earlier unapplied messages. ``done`` applies
        #: a lane's position from here, and a log's position through ``Log.arrived``.
        self._postponed: dict[str, int] = {}
        #: For each log, the greatest position that ``progress.advance`` declared for any of its lanes.
        self._lanes_advanced: dict[str, int] = {}
        self._ready: deque[Delivery] = deque()
        self._waits = Waits()
        self._overdue_policy: HoldPolicy | OverduePolicy
        if max_wait is None:
            self._overdue_policy = HoldPolicy(self._waits)
        else:
            self._overdue_policy = OverduePolicy(
                self._max_wait,
                max_backlog_wait,
                logs=self._logs,
                first=self._first,
                positions=self._positions,
                postponed=self._postponed,
                waits=self._waits,
            )
        #: The logs that have advanced since the buffer last read the clock. ``_note_moves`` updates their ``moved_at`` at the
        #: next reading, so that most calls need not read the clock. Pushing a log's next message counts as an advance, even if
        #: the message is rejected.
        self._moved: dict[Log, None] = {}
        #: Newly applied positions that messages were waiting for. An entry stays until all of those messages have been examined.
        self._reached: deque[tuple[str, int]] = deque()
        #: Dependencies that were still missing when a message was released. At most ``MAX_MISSED`` are kept.
        self._missed: OrderedDict[tuple[str, int], None] = OrderedDict()
        self._held = self._held_bytes = 0
        self._counts = dict.fromkeys(("delivered", "incomplete", "late", "duplicates", "refused"), 0)

    def push(  # noqa: PLR0912  # Not split into helpers, to avoid the cost of extra calls.
        self,
        message: Any,
        log: str,
        position: int,
        *,
        after: VersionVector = NOTHING,
        size: int = 0,
        now: float | None = None,
    ) -> Literal["ready", "held", "duplicate"]:
        """Add a message that has arrived.

        Args:
            message: Any object.
            log: The message's log, or its lane, such as ``orders/3#17``. Within a log, all messages have a lane or none do.
            position: The message's position in the whole log, not in its lane. For Kafka, this is the offset + 1.
            after: The positions that must be applied first. Dependencies on the message itself, or on later messages of its
                log, are ignored.
            size: The message's size in bytes, which counts towards ``max_bytes``.
            now: The current time in seconds on a monotonic clock. By default, the system's monotonic clock is used.

        Returns:
            ``"ready"`` if ``pop`` can return the message, ``"held"`` if it waits for other messages, or ``"duplicate"`` if it
            was already pushed or applied. A message that fills an earlier gap in its log is normally not a duplicate. It is
            delivered with ``late=True`` if the buffer can tell that its lane stays in order. Otherwise, ``push`` raises
            ``ValueError``.

        Raises:
            CausalBufferFull: There is no room for the message. A message that does not have to wait is normally still accepted,
                but not if ``max_items`` messages are waiting for ``pop``.
            ValueError: An argument has an invalid value. Also raised if a new message can no longer be delivered in order,
                because a later message of its lane arrived first. A log without lanes counts as one lane. Also raised if
                the position belongs to another lane. If you number your messages per key, make each key a log.
            TypeError: An argument has the wrong type.
        """
        origin = self._logs.get(log)
        if origin is None or origin.has_lanes:
            origin = self._origin(log)
        if self._progress.news:
            self._catch_up()
        if (
            position.__class__ is not int
            or after.__class__ is not VersionVector
            or size.__class__ is not int
            or size < 0
        ):
            _check_vector("after", after)
            size = integer("size", size, 0, 2**63)
            position = check_position(log, position)
        is_next = origin.arrived < position <= origin.expected
        if is_next:
            self._moved[origin] = None
            if origin.replayed:
                end_replay(origin)
        if (origin.has_lanes or not is_next) and self._is_duplicate(message, log, position, origin):
            self._counts["duplicates"] += 1
            return "duplicate"
        first = self._first.get(log)
        if position > origin.arrived + 1 and (origin.first if origin.has_lanes else first) is None:
            self._reach(origin.name, position - 1)  # Assume that the skipped positions contain no messages.
        unmet: dict[str, int] = {}
        for name, needed in after._positions.items():
            if self._positions.get(name, 0) < needed:
                unmet = self._unmet(after, origin, position)
                break
        delivery = Delivery(message, log, position, after, origin)
        if first is not None or unmet:
            self._hold(delivery, first, unmet, size, now)
            return "held"
        if len(self._ready) >= self._max_items:
            raise self._full(message, log, position, f"{self._max_items} messages wait for pop(), which is max_items")
        if origin.has_lanes:
            origin.append(delivery)
        else:
            origin.arrive(position)
        self._first[log] = delivery
        self._ready.append(delivery)
        return "ready"

    def pop(self, now: float | None = None) -> Delivery | None:
        """Remove and return the next message whose dependencies are applied, or return ``None`` if there is none.

        A message that has been held for ``max_wait`` can be delivered without its dependencies, which ``Delivery.missing`` then
        lists. Normally, this happens once the logs of those dependencies have been idle for ``max_wait``. For a log that is still
        advancing, see ``max_backlog_wait``. Dependencies that are themselves held in the buffer are delivered first, unless they
        form a cycle. With ``max_wait=None``, the message stays held, and this method logs a warning instead.

        Args:
            now: The current time, as for ``push``. This is not a timeout: ``pop`` never blocks.

        >>> buffer = CausalBuffer(max_wait=0)
        >>> _ = buffer.push("answer", "b", 1, after=VersionVector({"a": 7}))
        >>> buffer.pop().missing
        VersionVector({'a': 7})
        >>> _ = buffer.push("question", "a", 7)
        >>> buffer.pop().late
        True
        """
        if self._progress.news:
            self._catch_up()
        if self._reached:
            self._follow(until_ready=True)
        if (timers := self._waits.timers) and not self._reached:
            time = monotonic() if now is None else now
            if self._moved:
                self._note_moves(time)
            if timers[0][0] <= time:
                self._release_overdue(time)
        if not self._ready:
            return None
        delivery = self._ready[0]
        if delivery.late or (self._missed and self._was_missed(delivery)):
            delivery.late = True
            self._counts["late"] += 1
        self._counts["delivered"] += 1
        delivery._is_popped = True
        del self._ready[0]
        return delivery

    def done(self, delivery: Delivery) -> None:
        """Mark a delivery as applied. This releases the messages that depend on it.

        Raises:
            ValueError: The delivery belongs to another buffer, or is already marked as done.
        """
        log, origin, following = delivery.log, delivery._origin, delivery._next_in_lane
        if self._first.get(log) is not delivery:
            raise ValueError(f"{delivery!r} belongs to another buffer, or is already marked as done")
        if self._progress.news:
            self._catch_up()
        self._moved[origin] = None
        if origin.has_lanes:
            origin.remove(delivery)
            self._reach(log, delivery.position)
            self._reach(origin.name, origin.first.position - 1 if origin.first else origin.arrived)
            if len(self._positions) >= self._drop_lanes_at:
                self._drop_lanes_at = self._progress.drop_covered_lanes()
            if log in self._postponed:
                self._reach(log, min(self._postponed[log], following.position - 1 if following else MAX_POSITION))
                if following is None:
                    del self._postponed[log]
        else:
            self._reach(log, origin.arrived if following is None else following.position - 1)
        if following is None:
            del self._first[log]
        else:
            if following._held is not None:
                self._examine(following._held, True)
            self._first[log] = following
            following._lane_end = None if delivery._lane_end is following else delivery._lane_end
            # Unlink the delivery, so that a program that keeps it does not keep the later messages alive.
            delivery._next_in_lane = delivery._lane_end = None

    @property
    def applied(self) -> VersionVector:
        """The applied positions. The position of a log is its low-water mark, up to which every message is done.

        The result is an immutable snapshot. Reading one position, as in ``buffer.applied[log]``, takes constant time. If you
        keep the snapshot, the buffer copies all positions once, before it next advances.
        """
        if self._progress.news:
            self._catch_up()
        snapshot = None if self._snapshot is None else self._snapshot()
        if snapshot is None:
            snapshot = Snapshot(self._positions)
            self._snapshot = ref(snapshot)
        return snapshot

    @property
    def progress(self) -> Progress:
        """The ``Progress`` of this buffer, on which other threads and tasks can wait.

        Call ``progress.advance(log, position)`` to declare that no further messages up to that position will be pushed. The
        position counts as applied once the earlier messages of that log or lane are done. The call does not replace ``done``.
        It also skips a rejected message up to that position, so push such a message again first if you need it.
        """
        return self._progress

    @property
    def due(self) -> float | None:
        """The time of the next timeout, or ``None`` if no timeout is pending.

        Call ``pop`` again at this time, even if nothing else has happened. The time is on the same clock as the ``now`` argument.
        With ``max_wait=None``, it is the time of the next warning about a held message.
        """
        return self._waits.due

    def stats(self) -> CausalBufferStats:
        """Return a snapshot of the counters."""
        return CausalBufferStats(ready=len(self._ready), held=self._held, held_bytes=self._held_bytes, **self._counts)

    def __repr__(self) -> str:
        return f"<flocktime.order.CausalBuffer: {len(self._ready)} messages ready, {self._held} held>"

    # The methods below accept or reject arriving messages.

    def _origin(self, name: str) -> Log:
        """Validate the name of a log or lane, and return its ``Log``, which is created on first use."""
        if name.__class__ is not str or len(name) > MAX_NAME or not name.isascii():
            check_name(name)
        log, has_lane, _ = name.partition("#")
        origin = self._logs.get(log)
        if origin is None:
            check_name(log)
            if not self._progress.tracks(log):
                raise ValueError(f"{short_repr(log)} is not among the logs of this buffer. Add it to logs=")
            origin = self._logs[log] = Log(log, bool(has_lane), self._positions.get(log, 0))
        if origin.has_lanes != bool(has_lane):
            raise ValueError(
                f"{short_repr(log)} mixes messages with and without a lane. Without a key, use the lane {short_repr(log + '#')}"
            )
        return origin

    def _is_duplicate(self, message: Any, log: str, position: int, origin: Log) -> bool:
        """Return whether to treat a message as a duplicate. Raise an error if it is new but cannot be accepted now."""
        if not origin.arrived < position <= origin.expected:
            check_position(log, position)
            if position > origin.expected:
                why = f"position {origin.expected} was rejected earlier and must be pushed first"
                raise self._full(message, log, position, why)
            if origin.has_lanes and not origin.has_skipped(position):
                self._check_lane(log, position, origin)
            if was_handled(log, position, origin, self._restored):
                return True
            check_late(log, position, origin, self._lane_position(log, origin))
            return False
        if origin.first is not None and origin.following >= MAX_FOLLOWING:
            raise self._full(
                message, log, position, f"{MAX_FOLLOWING} messages follow a message that is not applied yet"
            )
        if position > self._positions.get(log, 0) and (log not in self._postponed or position > self._postponed[log]):
            return False
        if origin.first is None:
            self._reach(origin.name, position)
        origin.note_replay(log, position)
        origin.arrive(position)  # The message is a duplicate in its lane, but its position is new to the log.
        return True

    def _check_lane(self, lane: str, position: int, origin: Log) -> None:
        """Raise an error if a message would count as a duplicate only because another lane had its position."""
        lane_bound = max(
            self._lane_position(lane, origin),
            self._positions.get(lane, 0),
            self._postponed.get(lane, 0),
            self._progress.dropped_up_to(origin.name),
        )
        advanced = min(lane_bound, self._lanes_advanced.get(origin.name, 0))
        if position <= max(advanced, self._restored.get(lane, 0)):
            return  # The program itself has declared that the lane is past this position.
        check_lane(lane, position, origin, lane_bound)
        if position <= self._restored.get(origin.name, 0):
            origin.note_replay(lane, position)

    def _lane_position(self, lane: str, origin: Log) -> int:
        """Return the position of the lane's latest message, or an upper bound if the lane was dropped to save memory."""
        if not origin.has_lanes:
            return origin.arrived
        if (first := self._first.get(lane)) is not None:
            return (first._lane_end or first).position
        return self._positions.get(lane) or self._progress.dropped_up_to(origin.name)

    def _unmet(self, after: VersionVector, origin: Log, position: int) -> dict[str, int]:
        """Return the unapplied dependencies that a message must wait for.

        Ignore dependencies on untracked logs, on the message itself, and on later messages of its log.
        """
        return {
            name: needed
            for name, needed in self._progress.missing_without_news(after).items()
            if needed < position or log_of(name) != origin.name
        }

    def _hold(
        self, delivery: Delivery, first: Delivery | None, unmet: dict[str, int], size: int, now: float | None
    ) -> None:
        """Hold a message that must wait for its dependencies, or for earlier messages of its lane."""
        origin, half = delivery._origin, self._max_bytes // 2
        size = min(size, half)
        why = ""
        if self._held >= self._max_items or origin.held >= self._max_items // 2:
            why = f"{self._held} messages are held, {origin.held} of them from {short_repr(origin.name)}"
        elif self._held_bytes + size > self._max_bytes or origin.held_bytes + size > half:
            why = f"{self._held_bytes} bytes are held, {origin.held_bytes} of them from {short_repr(origin.name)}"
        if why:
            raise self._full(delivery.message, delivery.log, delivery.position, why)
        held = Held(delivery, size, unmet.items())
        if unmet:
            time = monotonic() if now is None else now
            self._note_moves(time)
            held.since, held.due = time, time + self._max_wait
            held.applied = {name: self._positions.get(log_of(name), 0) for name in unmet}
            self._waits.add(held, *held.unmet[-1])
            self._waits.time(held)
            self._waits.limit_memory()
        if origin.has_lanes:
            origin.append(delivery)
        else:
            origin.arrive(delivery.position)
        self._held, origin.held = self._held + 1, origin.held + 1
        self._held_bytes, origin.held_bytes = self._held_bytes + size, origin.held_bytes + size
        delivery._held = held
        if first is None:
            self._first[delivery.log] = delivery
        else:
            last = first._lane_end or first
            last._next_in_lane = first._lane_end = delivery

    def _full(self, message: Any, log: str, position: int, why: str) -> CausalBufferFull:
        self._counts["refused"] += 1
        origin = self._logs[log_of(log)]
        if position > origin.arrived:
            origin.expected = min(origin.expected, position)
        return CausalBufferFull(
            f"the buffer is full: {why}. Push the message again after the next pop() or done()",
            message=message,
            log=log,
            position=position,
        )

    # The methods below decide when held messages are released.

    def _catch_up(self) -> None:
        """Apply the positions that were passed to ``progress.advance`` since the last call."""
        for name, position in [*self._progress.news.items()]:
            if (origin := self._logs.get(name)) is not None:
                self._moved[origin] = None
                if position > origin.arrived:
                    origin.arrived = origin.declared = position
                if origin.expected <= origin.arrived:
                    origin.expected = MAX_POSITION
            elif (log := log_of(name)) != name:
                self._lanes_advanced[log] = max(position, self._lanes_advanced.get(log, 0))
            if _has_unapplied(self._logs, self._first, name, position):
                self._postponed[name] = max(position, self._postponed.get(name, 0))
            else:
                self._reach(name, position)
            self._progress.forget(name, position)

    def _reach(self, name: str, position: int) -> None:
        """Record that a log or lane has been applied up to ``position``, and notify the messages and callers that wait for it."""
        if position > self._positions.get(name, 0):
            if self._snapshot is not None:
                if (snapshot := self._snapshot()) is not None:
                    snapshot.detach()
                self._snapshot = None
            self._positions[name] = position
        if (heap := self._waits.positions.get(name)) and heap[0][0] <= position:
            self._reached += ((name, position),)
            self._follow()
        if self._progress.waiters:
            self._progress.wake(name, position)

    def _follow(self, *, until_ready: bool = False) -> None:
        """Examine the held messages that were waiting for the positions in ``_reached``."""
        examined = 0
        while self._reached and (examined < MOST_EXAMINED or (until_ready and not self._ready)):
            examined += 1
            name, position = self._reached[0]
            if (held := self._waits.reach(name, position)) is None:
                del self._reached[0]
            else:
                self._examine(held)
                # Remove the entry of ``held``. It is still at the top of the heap, because entries from ``_examine`` sort later.
                heappop(self._waits.positions[name])

    def _examine(self, held: Held, is_first: bool = False) -> None:
        """Release a message if its dependencies are applied and it is first in its lane.

        Pass ``is_first`` if the message is about to become the first.
        """
        if (delivery := held.delivery) is None:
            return
        held.blocker, is_first = None, is_first or self._first.get(delivery.log) is delivery
        while held.unmet and covers(self._positions, *held.unmet[-1]):
            del held.unmet[-1]
        if held.unmet:
            if is_first:
                self._waits.time(held)
            self._waits.add(held, *held.unmet[-1])
        elif is_first:
            self._release(delivery, held)
        else:
            held.dependency = None

    def _release(self, delivery: Delivery, held: Held) -> None:
        """Let ``pop`` return a message that was held."""
        origin, size = delivery._origin, held.size
        self._held, origin.held = self._held - 1, origin.held - 1
        self._held_bytes, origin.held_bytes = self._held_bytes - size, origin.held_bytes - size
        delivery._held = held.delivery = held.dependency = None
        self._ready += (delivery,)

    def _note_moves(self, now: float) -> None:
        for origin in self._moved:
            if now - origin.moved_at > self._max_wait:
                origin.standstill = origin.moved_at, now
            origin.moved_at = now
        self._moved.clear()

    def _release_overdue(self, now: float) -> None:
        examined = 0
        ends: dict[Delivery, Delivery] = {}
        while (examined < MOST_EXAMINED or not self._ready) and (held := self._waits.overdue(now)):
            examined += 1
            # Skip a message that is not first in its lane. It is examined again when it becomes the first.
            if held.delivery is not None and self._first.get(held.delivery.log) is held.delivery:
                release = self._overdue_policy.decide(held.delivery, ends, now)
                if release is not None:
                    self._go_without(release.delivery, release.held, release.missing)
            heappop(self._waits.timers)

    def _go_without(self, delivery: Delivery, held: Held, missing: dict[str, int]) -> None:
        """Release a message although the dependencies in ``missing`` have not been applied."""
        self._missed.update(dict.fromkeys(missing.items()))
        while len(self._missed) > MAX_MISSED:
            self._missed.popitem(last=False)
        delivery.missing = VersionVector._of(missing)
        self._release(delivery, held)
        self._counts["incomplete"] += 1

    def _was_missed(self, delivery: Delivery) -> bool:
        # Match only the exact position of a missed dependency. If lower positions matched too, one forged dependency on a huge
        # position would mark all future messages of that log as late.
        return any((name, delivery.position) in self._missed for name in (delivery.log, delivery._origin.name))


def _has_unapplied(logs: dict[str, Log], firsts: dict[str, Delivery], name: str, position: int) -> bool:
    """Return whether ``progress.advance(name, position)`` must wait for a message in the buffer. Any thread may call this."""
    origin = logs.get(name)
    first = origin.first if origin is not None and origin.has_lanes else firsts.get(name)
    if first is None or first.position > position:
        return False
    # A call with a popped delivery's own lane and position declares that delivery applied. That is not so for a whole log,
    # because the end of a partition has the same position as its last message.
    return first.position < position or not first._is_popped or origin is not None


def _check_choice(max_wait: float | timedelta | None, max_backlog_wait: float | timedelta | None) -> None:
    """Raise an error unless the arguments clearly state whether a message may be delivered without its cause."""
    if max_wait is _REQUIRED:
        raise TypeError(
            "CausalBuffer needs max_wait, which decides what happens if a message's cause does not arrive. "
            "Pass max_wait=30 to deliver the message without its cause after 30 s, and check delivery.missing. "
            "Pass max_wait=None to hold the message for as long as it takes. A lost cause then blocks the message's lane"
        )
    if max_wait is None and max_backlog_wait is not None:
        raise ValueError(
            f"max_backlog_wait={short_repr(max_backlog_wait)} limits the wait for a cause, but max_wait=None means no limit. "
            "Omit max_backlog_wait, or pass a duration as max_wait"
        )


def _check_vector(name: str, value: Any) -> None:
    if not isinstance(value, VersionVector):
        raise TypeError(f"{name} must be a VersionVector, not {type(value).__name__}")
