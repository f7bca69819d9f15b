"""The code that ``in_order`` and ``in_order_async`` share: argument checks, the inboxes of the feeds, and feed errors."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from itertools import chain, repeat
from operator import add
from typing import Any, Final

from flocktime._backend import Clock, Timestamp
from flocktime._common.arguments import integer, seconds
from flocktime._common.errors import short_repr, type_name
from flocktime._process.collector_results import CollectorResults, second_stage_error
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime._process_clock import get_process_clock, register_holder
from flocktime.events import EventBuffer
from flocktime.order._linger import MARGIN, Linger
from flocktime.order._output_watermark import OutputWatermark
from flocktime.order._short_path import ShortPath, Wakeups, can_listen_to
from flocktime.order._stalls import Stalls
from flocktime.order._warnings import Warnings
from flocktime.order.merge import QUIET, Fields, Merge, Watermark

#: The upper limits of the arguments. ``MAX_SECONDS`` applies to ``max_wait``, ``max_lead`` and ``linger``.
MAX_SECONDS: Final = 86_400.0
MAX_ITEMS: Final = 1 << 24
#: The minimum interval, in seconds, for polling an event buffer's watermark (see ``patience``). It prevents a busy loop.
POLL_S: Final = 0.001


class FeedFailed(Exception):
    """A feed raised an exception, or yielded something that is neither an event nor a ``Watermark``.

    The feed's exception is the ``__cause__``. The feed has ended, but you can keep iterating over the other feeds.

    Attributes:
        feed: The index of the feed among the arguments of ``in_order``.
        item: The invalid item that the feed yielded, or ``None`` if the feed raised an exception.
    """

    __module__ = "flocktime.order"
    feed: int = -1
    item: Any = None

    def __init__(self, message: str, **evidence: Any) -> None:
        super().__init__(message)
        self.__dict__.update(evidence)


class Inbox:
    """The events that were read from a feed but are not merged yet. One thread or task at a time fills the inbox.

    Attributes:
        arrivals: the events and watermarks.
        rest: the values that extend each ``(timestamp, event)`` pair to the fields of an ``Ordered``. These are the feed's index
            and the defaults of ``late``, ``ahead`` and ``missing``.
        room: the length of ``arrivals`` at which the reader pauses.
        ended: whether the feed has no more events. It is set after the last event was added.
        failure: the error that ended the feed. It is cleared when it is raised to the consumer.
    """

    __slots__ = ("arrivals", "ended", "failure", "rest", "room")

    def __init__(self, index: int, room: int) -> None:
        self.arrivals: list[Fields] = []
        self.rest: tuple[int, bool, None, tuple[int, ...]] = (index, False, None, ())
        self.room = room
        self.ended = False
        self.failure: FeedFailed | None = None

    def add(self, item: Any) -> None:
        """Append an item from the feed to ``arrivals``.

        Raises:
            FeedFailed: the item is neither an event nor a watermark.
        """
        if isinstance(item, Watermark) and isinstance(item.timestamp, Timestamp):
            self.arrivals.append((item.timestamp, QUIET, *self.rest))
        elif isinstance(item, tuple) and len(item) == 2 and isinstance(item[0], Timestamp):
            self.arrivals.append(item + self.rest)
        else:
            message = (
                f"feed {self.rest[0]} must yield (Timestamp, event) or Watermark(Timestamp), got {_described(item)}. "
                "Pass each feed as a separate argument, and convert times with a method such as Timestamp.from_datetime."
            )
            raise FeedFailed(message, feed=self.rest[0], item=item)

    def fail(self, error: BaseException) -> None:
        """Record the error that ended the feed, as a ``FeedFailed``."""
        if not isinstance(error, FeedFailed) or error.feed != self.rest[0]:
            cause, index = error, self.rest[0]
            error = FeedFailed(f"feed {index} has failed: {type(cause).__name__}: {cause}", feed=index)
            error.__cause__ = cause
        self.failure = error


def _described(item: Any) -> str:
    """Describe an invalid item for an error message. For a watermark or a pair, name the types of its contents."""
    if isinstance(item, Watermark):
        return f"Watermark({type_name(item.timestamp)})"
    if isinstance(item, tuple) and len(item) == 2:
        return f"({type_name(item[0])}, {type_name(item[1])})"
    return short_repr(item)


def _can_overflow(buffer: EventBuffer) -> bool:
    """Whether a buffer drops or rejects events if it is not read."""
    return buffer.overflow != "block" and not buffer.closed


def _half(buffer: EventBuffer) -> int:
    """Return the fill level at which a buffer counts as near overflow. The other half is headroom until the next read."""
    return (buffer.capacity + 1) // 2


class Feeds:
    """Holds the feeds of one ``in_order`` iterator, and passes their events to a ``Merge``.

    Only one thread at a time may call the methods that change the merge.
    """

    def __init__(
        self,
        feeds: tuple[Any, ...],
        kind: type[Any],
        *,
        clock: Clock | None,
        max_wait: float | timedelta,
        max_lead: float | timedelta,
        max_items: int,
        linger: float | timedelta | None = None,
    ) -> None:
        if clock is not None and not isinstance(clock, Clock):
            raise TypeError(f"clock must be a Clock, not {type(clock).__name__}")
        for index, feed in enumerate(feeds):
            if isinstance(feed, CollectorResults):
                raise second_stage_error("in_order", feed)
            if not isinstance(feed, EventBuffer | kind):
                raise TypeError(
                    f"feed {index} must be an {kind.__name__} or an EventBuffer, not {type(feed).__name__}. "
                    "Pass each feed as a separate argument."
                )
            if isinstance(feed, EventBuffer) and feed.watermark is None:
                raise ValueError(f"feed {index} is an EventBuffer without a watermark. Create it with max_delay=.")
        wait_s = seconds("max_wait", max_wait, 0, MAX_SECONDS)
        lead = timedelta(seconds=seconds("max_lead", max_lead, 0, MAX_SECONDS))
        count = max(1, len(feeds))
        share = integer("max_items", max_items, count, MAX_ITEMS) // count
        process_clock = None
        if clock is None:
            # With a private clock, a caller's lead shortens no wait, and a feed cannot change the epoch of the service.
            process_clock = get_process_clock()
            clock = process_clock._with_same_source()
        self.merge = Merge(len(feeds), clock, max_wait=wait_s, max_lead=lead, share=share, now=monotonic())
        self.merge.lead.process_clock = process_clock
        self.inboxes = [Inbox(index, share) for index in range(len(feeds))]
        self.closed = False
        #: The seconds between ticks, or ``None`` if there is no stream query. A tick is a periodic wake-up for the query. At each
        #: tick, ``release`` updates ``watermark`` and returns ``True``, as long as any feed is open.
        self.tick_s: float | None = None
        #: The watermark for a stream query. The query must take all released events before it uses this value. Afterwards, the
        #: query resets the value to ``Timestamp.MIN``.
        self.watermark = Timestamp.MIN
        self._output_watermark = OutputWatermark(self.merge, wait_s)
        linger_s = None if linger is None else seconds("linger", linger, 0, MAX_SECONDS)
        if linger_s is not None and linger_s > wait_s:
            raise ValueError(f"linger ({linger_s:g} s) exceeds max_wait ({wait_s:g} s): pass a value such as 0.02")
        self.max_wait_s = wait_s
        self._tick_at = 0.0
        self._released_at = -math.inf
        self._warnings = Warnings()
        self._has_reported_ahead = False
        self._has_reported_unsorted = False
        self._stalls = Stalls(self.merge, wait_s, monotonic())
        #: The indexes of the feeds that have not ended.
        self.open = set(range(len(feeds)))
        #: The event buffers that have not ended, by their indexes.
        self.buffers = {index: feed for index, feed in enumerate(feeds) if isinstance(feed, EventBuffer)}
        self._buffer_indexes = set(self.buffers)
        capacities = [buffer.capacity for buffer in self.buffers.values() if _can_overflow(buffer)]
        self.linger = Linger(linger_s, max_wait_s=wait_s, share=share, capacities=capacities)
        self.generation = EventBuffer._generation()
        self.short_path = ShortPath(self.merge)
        #: The feeds that cannot use the fast path in ``_short_path.py``.
        self._unsuited = {index for index, feed in enumerate(feeds) if not can_listen_to(feed)}
        register_holder(self, "an unfinished in_order", Feeds._uses, needs_only_source=True)

    def _uses(self, clock: Clock) -> bool:
        return self.merge.lead.process_clock is clock and not (self.closed or self.merge.finished)

    def tick_every(self, seconds: float) -> None:
        """Start the ticks that update ``watermark`` (see ``tick_s``).

        If the short path is active, stop it. Its timeout was fixed when it began, so it would not wake up for these ticks.
        """
        self.tick_s = seconds
        self.short_path.stop()

    def listen(self, new_wakeups: Callable[[float | None], Wakeups], now: float) -> bool:
        """After ``release``, try to begin the short path. Return whether it has begun.

        ``new_wakeups`` creates the queue of wakeups. Its argument is the seconds until the next tick, or ``None`` without ticks.
        """
        if self.linger.seconds or not self.open:
            return False
        if not self._unsuited.isdisjoint(self.open) or not self.short_path.is_promising():
            return False
        wait_s = self.patience(now)
        self.short_path.begin(self.buffers, new_wakeups(wait_s), None if wait_s is None else now + wait_s)
        if self.closed:  # ``stop`` may have been called while the short path was being set up.
            self.short_path.stop()
        return True

    def _leave_short_path(self) -> None:
        if self.short_path.listening is not None:
            self.linger.events += self.short_path.listening.events
            self.short_path.end([inbox.arrivals for inbox in self.inboxes])

    def release(self, now: float) -> bool:
        """Release the events that are due, or raise a feed's error. Return whether there are events or a tick to handle."""
        for inbox in self.inboxes:
            if inbox.failure is not None:
                failure, inbox.failure = inbox.failure, None
                raise failure
        if self.buffers:
            self._leave_short_path()
            self._read_buffers()
        self.take_inboxes(now)
        is_tick = self.tick_s is not None and now >= self._tick_at
        # While an iterable feed is open, pass the buffers' watermarks to the merge even if no event is waiting. An event from the
        # iterable may arrive just before ``close``, which uses the stored watermarks to compute that event's ``Ordered.missing``.
        has_iterables = len(self.open) > len(self.buffers)
        needs_watermarks = is_tick or has_iterables or self.merge.is_waiting
        if self.buffers and needs_watermarks:
            for index, buffer in self.buffers.items():
                self.merge.reach(index, buffer.watermark or Timestamp.MIN, is_drained=not len(buffer))
        released = self.merge.release(now)
        self._released_at = now
        if released and self.merge.near_overflow and (overtaken := self.merge.overtaken(now)):
            lagging, urgent = overtaken
            self._warnings.overtaken(lagging, urgent, self.buffers[urgent])
        self._stalls.notice(now)
        if self.merge.lead.set_back:
            self._warnings.set_back(self.merge.lead.set_back)
        for index, room in enumerate(self.merge.rooms()):
            if room <= 0 and index in self.buffers and self.merge.holds_itself_back(index):
                # This feed's events are waiting for the feed's own watermark. With ``max_delay``, that watermark cannot advance
                # until the buffer's older events have been read. So let the feed exceed its share of ``max_items``.
                self.inboxes[index].room = self.buffers[index].capacity
            else:
                self.inboxes[index].room = room
        if self.closed:  # ``stop`` has been called, so take back the room that the readers were just given.
            self.stop()
        if self.tick_s is not None and is_tick and self.open:
            self.linger.tick(now)
            self.watermark, self._tick_at = self._output_watermark.advance(now), now + self.tick_s
            return True
        return released

    def report_ahead(self) -> None:
        """Log a warning after the first ``release`` that has marked an event ``ahead``.

        Wake the readers first. A log handler can be slow or raise, and a feed whose reader still sleeps would then look idle.
        """
        if self.merge.last_ahead is None or self._has_reported_ahead:
            return
        self._has_reported_ahead = True
        self._warn(self._warnings.ahead, *self.merge.last_ahead)

    def report_unsorted(self) -> None:
        """Log a warning for the first iterable whose events are late because it went backwards. Wake the readers first."""
        if self._has_reported_unsorted or not self.merge.went_back:
            return
        for index, (reached, event) in self.merge.went_back.items():
            if index not in self._buffer_indexes:  # An event buffer with ``max_delay`` may return its events unsorted.
                self._has_reported_unsorted = True
                self._warn(self._warnings.went_back, index, reached, event)
                return

    def report_epochs(self) -> None:
        """Log the changes of the clock's epoch during the latest ``release``. Wake the readers first."""
        lines = self.merge.lead.epoch_lines
        while lines:
            self._warn(logger().warning, "in_order: %s", lines.pop(0))

    def _warn(self, warning: Callable[..., None], *arguments: object) -> None:
        started = monotonic()
        try:
            warning(*arguments)
        finally:  # A slow handler blocks the event loop, and with it the tasks that read the feeds.
            self.merge.allow_for_pause(started, monotonic())

    def _read_buffers(self) -> None:
        near_overflow = []
        for index, buffer in self.buffers.items():
            if len(buffer) or buffer.closed:
                self._read(buffer, self.inboxes[index])
                if len(buffer) and len(buffer) >= _half(buffer) and _can_overflow(buffer):
                    near_overflow.append(index)
                    if self.inboxes[index].room <= 0:
                        self._warnings.check_paused(index, buffer)
        self.merge.near_overflow = near_overflow

    def take_inboxes(self, now: float) -> None:
        """Move the contents of the inboxes into the merge, and tell the merge which feeds have ended."""
        if self.buffers:
            self._leave_short_path()
        for index in tuple(self.open):
            inbox = self.inboxes[index]
            # Read ``ended`` before taking the events. In the opposite order, the reader could add its last event between the two
            # steps, and that event would be lost. A failed feed counts as ended only after its error has been raised.
            ended = inbox.ended and inbox.failure is None
            if inbox.arrivals:
                self.linger.events += len(inbox.arrivals)
                self.merge.take(index, inbox.arrivals, now)
            if ended:
                self.merge.end(index)
                self.buffers.pop(index, None)
                self.open.discard(index)

    @staticmethod
    def _read(buffer: EventBuffer, inbox: Inbox) -> None:
        """Move as many events from an event buffer to its inbox as the inbox has room for."""
        inbox.ended = buffer.closed and not len(buffer)
        room = max(0, inbox.room - len(inbox.arrivals))
        # ``drain`` is called through ``map``, so that C code receives its result. Ctrl-C then cannot interrupt between the return
        # of ``drain`` and the storing of the events.
        inbox.arrivals.extend(map(add, chain.from_iterable(map(buffer.drain, (room,))), repeat(inbox.rest)))

    def patience(self, now: float) -> float | None:
        """Return how many seconds the caller may wait for input before it calls ``release`` again, or ``None`` for no limit."""
        wake_at = self.merge.due(now)
        if self.tick_s is not None and (wake_at is None or self._tick_at < wake_at):
            wake_at = self._tick_at
        if wake_at is None:
            return None
        # A tick or deadline is pending, so also wake when a buffer's watermark is expected to reach the first waiting event.
        # The watermark of an empty buffer advances with time, without a notification.
        if self.buffers and self.merge.is_waiting and (behind_s := self.merge.behind_s(*self.buffers)) is not None:
            return min(wake_at - now, max(POLL_S, behind_s))
        return wake_at - now

    def linger_left(self) -> float:
        """Return the seconds to wait for more events before the next ``release``.

        Return 0 if an inbox has no room, or if a feed has just ended and the merge does not know that yet.
        """
        if not self.linger.seconds or not self.open:
            return 0
        for index in tuple(self.open):
            inbox = self.inboxes[index]
            if inbox.ended or len(inbox.arrivals) >= inbox.room:
                return 0
        until = self._released_at + self.linger.seconds
        if self.linger.is_choosing:
            until = min(until, self._tick_at)  # A busy query then gets its results no later than an idle query.
        return max(0, until - monotonic())

    def _linger_level(self, buffer: EventBuffer) -> int:
        """Return the fill level at which a buffer ends a linger. The caller has planned no room for a chosen linger."""
        if self.linger.is_choosing and _can_overflow(buffer):
            return max(1, buffer.capacity // MARGIN)
        return _half(buffer)

    @contextmanager
    def waking(self, wake: Callable[[], Any], *, is_lingering: bool = False) -> Iterator[bool]:
        """Within the block, call ``wake`` when an event buffer should be read.

        A buffer whose inbox has no room cannot be read, so it is watched only to detect an approaching overflow.

        Yield ``True`` if a watched buffer already has enough events or is closed, so that the caller does not wait.
        """
        watched = []
        for index, buffer in [*self.buffers.items()]:
            if (room := self.inboxes[index].room) > 0:
                watched.append((buffer, min(room, self._linger_level(buffer)) if is_lingering else 1))
            elif _can_overflow(buffer) and index not in self.merge.near_overflow:
                watched.append((buffer, _half(buffer)))
        try:
            is_ready = False
            for buffer, level in watched:
                buffer._watch("items", level, wake)
                is_ready = is_ready or len(buffer) >= level or buffer.closed
            yield is_ready
        finally:
            for buffer, _ in watched:
                if not buffer._unwatch("items", wake):
                    buffer._pass_on("items")  # We may have used up a wakeup that another consumer needs, so pass it on.

    def stop(self) -> None:
        """Stop reading from the feeds. Any thread may call this at any time."""
        self.closed = True
        for inbox in self.inboxes:
            inbox.room = 0
        self.short_path.stop()

    def close(self) -> None:
        """Make all events that have been read available to the consumer, without waiting for any feed."""
        self.take_inboxes(monotonic())
        self.merge.release_all()

    def report_discarded(self) -> None:
        """Log how many events from event buffers are lost because the iterator was discarded.

        A forked child logs nothing, because its parent still has the events.
        """
        if not self._buffer_indexes or EventBuffer._generation() != self.generation:
            return
        held = sum(each.feed in self._buffer_indexes for each in self.merge.take_all())
        if lost := held + len(self.short_path.gathered):
            logger().warning(
                "in_order was discarded with %d event(s) that it had taken from event buffers, so they are lost. "
                "Keep the iterator in a variable, and continue with it, or handle the result of its close() or aclose().",
                lost,
            )
