"""Decides what happens when a held message is overdue: it keeps waiting, or a message is released without its dependencies.

``_backlog`` estimates how long a log with a backlog is worth waiting for. The release itself is left to the ``CausalBuffer``.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from math import inf
from typing import Final, NamedTuple

from flocktime._common.errors import short_repr
from flocktime._process.log import logger
from flocktime.order._causal.backlog import longest_wait, on_schedule_until, warn_of_extended_wait
from flocktime.order._causal.held import Held, Waits
from flocktime.order.delivery import Delivery, Log
from flocktime.order.version_vector import MAX_POSITION, covers, log_of

#: With ``max_wait=None``, the buffer warns once a message has been held for this many seconds.
WARN_AFTER_S: Final = 30.0
#: The minimum number of seconds between two such warnings of one buffer.
WARN_EVERY_S: Final = 300.0


class Release(NamedTuple):
    """The decision to release a held message although the dependencies in ``missing`` have not been applied."""

    delivery: Delivery
    held: Held
    missing: dict[str, int]


class HoldPolicy:
    """The policy for ``max_wait=None``. It never releases a message, and warns for as long as any message is overdue."""

    def __init__(self, waits: Waits) -> None:
        self._waits = waits
        self._next_warning = -inf

    def decide(self, delivery: Delivery, _ends: dict[Delivery, Delivery], now: float) -> Release | None:
        """Warn that ``delivery`` is still held, unless there was a recent warning. Restart its timer, and release nothing."""
        held = delivery._held
        if held is None or held.due > now:  # A message can have several timers, and only the latest counts.
            return None
        if now >= self._next_warning:
            name, position = held.unmet[-1]
            logger().warning(
                "CausalBuffer has held position %d of %s for %.0f s, because it needs position %d of %s. "
                "With max_wait=None, the message and the rest of its lane wait for as long as it takes. "
                "Check that this dependency is pushed and marked as done. "
                "If it is lost, skip it with progress.advance(), which also discards earlier messages that have not arrived.",
                delivery.position,
                short_repr(delivery.log),
                now - held.since,
                position,
                short_repr(name),
            )
            self._next_warning = now + WARN_EVERY_S
        self._waits.postpone(held, self._next_warning)
        return None


class OverduePolicy:
    """Decides about the overdue messages of a ``CausalBuffer`` whose ``max_wait`` is a duration.

    The policy reads the buffer's dictionaries, which ``CausalBuffer.__init__`` describes. It changes only what held messages wait
    for, and until when.
    """

    def __init__(
        self,
        max_wait: float,
        max_backlog_wait: float | timedelta | None,
        *,
        logs: Mapping[str, Log],
        first: Mapping[str, Delivery],
        positions: Mapping[str, int],
        postponed: Mapping[str, int],
        waits: Waits,
    ) -> None:
        self._max_wait = max_wait
        self._max_backlog_wait = longest_wait(max_wait, max_backlog_wait)
        self._estimates_pace = max_backlog_wait is None
        self._logs = logs
        self._first = first
        self._positions = positions
        self._postponed = postponed
        self._waits = waits

    def decide(self, delivery: Delivery, ends: dict[Delivery, Delivery], now: float) -> Release | None:
        """Return what to release now that the wait of ``delivery`` has timed out, or ``None`` if all messages keep waiting.

        The message may wait for a second held message, which waits for a third, and so on. Follow this chain, and choose its
        last message even though dependencies are missing.

        If a message in the chain is ready or being handled, nothing is released until that message is done. The last message
        may also keep waiting for a log with a backlog (see ``_extend_wait``).

        ``ends`` caches the ends of chains (see ``_end``). Pass the same dictionary for all decisions of one ``pop``.
        """
        while (held := delivery._held) is not None and held.blocker is None:
            unmet = {name: needed for name, needed in held.unmet if not covers(self._positions, name, needed)}
            blockers = [self._blocker(name, position) for name, position in unmet.items()]
            others = [each for each in blockers if each is not None and _end(each, ends) is not delivery]
            if not others:
                due = self._extend_wait(delivery, held, unmet, now)
                if due <= now:
                    return Release(delivery, held, unmet)
                if held.due <= now:  # Start a new timer only if the message's current timer has expired.
                    self._waits.postpone(held, due)
                return None
            delivery = next((each for each in others if each._held is None), others[0])
            if held.unmet[-1] != (delivery.log, delivery.position):  # Otherwise this wait is already registered.
                self._waits.add(held, delivery.log, delivery.position)
            held.blocker = delivery
        return None

    def _extend_wait(self, delivery: Delivery, held: Held, unmet: dict[str, int], now: float) -> float:
        """Return the time until which a message keeps waiting for its ``unmet`` dependencies, or ``now`` to stop waiting."""
        due = now
        deadline = held.since + self._max_backlog_wait
        for name, position in unmet.items():
            origin = self._logs.get(log_of(name))
            if origin is None or position <= origin.arrived:
                continue
            idle_at = origin.moved_at + self._max_wait
            if idle_at <= now and self._waits_for_room(origin):
                end = min(now + self._max_wait, deadline)
            elif self._estimates_pace:
                end = min(idle_at, on_schedule_until(held, name, position, origin, self._max_wait), deadline)
            else:
                end = min(idle_at, deadline)
            if end > now and held.due <= now:
                warn_of_extended_wait(delivery.log, position, origin, self._max_wait, self._max_backlog_wait)
            due = max(due, end)
        return due

    def _waits_for_room(self, origin: Log) -> bool:
        """Return whether a log is stalled because the full buffer has rejected its next message.

        Return ``False`` if the log waits for a cycle of dependencies, because waiting longer cannot resolve a cycle.
        """
        if origin.expected == MAX_POSITION:
            return False
        seen = set()
        awaited: Log | None = origin
        while awaited is not None and awaited not in seen:
            seen.add(awaited)
            first = awaited.first if awaited.has_lanes else self._first.get(awaited.name)
            if first is None or first._held is None or first._held.dependency is None:
                return True
            awaited = self._logs.get(log_of(first._held.dependency))
        return awaited is None

    def _blocker(self, name: str, position: int) -> Delivery | None:
        """Return the message in the buffer that keeps the log or lane ``name`` from being applied up to ``position``.

        That is the first unapplied message at or before ``position``. Return ``None`` if there is no such message, or if
        ``position`` is beyond everything that has arrived from the log or was passed to ``progress.advance``.
        """
        origin = self._logs.get(log_of(name))
        if origin is None or position > max(origin.arrived, self._postponed.get(name, 0)):
            return None
        if origin.has_lanes and name == origin.name:
            first = origin.first
        else:
            first = self._first.get(name if origin.has_lanes else origin.name)
        if (first is None or first.position > position) and position <= self._postponed.get(origin.name, 0):
            first = origin.first  # The position was skipped, so it is applied when the log's low-water mark passes it.
        return first if first is not None and first.position <= position else None


def _end(delivery: Delivery, known: dict[Delivery, Delivery]) -> Delivery:
    """Follow the chain of blockers from ``delivery``, and return its last message. The caller uses this to detect cycles.

    ``known`` maps visited messages to the end of their chain (path compression), so that each chain is followed only once. This
    matters because a sender can easily forge a long chain.
    """
    passed = []
    while delivery._held is not None and delivery._held.blocker is not None:
        passed.append(delivery)
        delivery = known.get(delivery, delivery._held.blocker)
    for each in passed:
        known[each] = delivery
    return delivery
