"""``in_order``: merges live feeds in synchronous code.

Reading a feed may block, so each feed is read in its own thread. Event buffers need no thread.
"""

from __future__ import annotations

import queue
import threading
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import timedelta
from functools import partial
from operator import methodcaller
from typing import Any, Self

from flocktime._backend import Clock, Timestamp
from flocktime._process.monotonic import monotonic
from flocktime.events import EventBuffer, ForkedBuffer
from flocktime.events._waiting import Waker, take
from flocktime.order._feeds import Feeds, Inbox
from flocktime.order._query_run import QueryRun, pass_released
from flocktime.order.merge import Ordered, Watermark


class Reading:
    """The state that the threads of an iteration share.

    It has no reference to the iterator, so that an unused iterator can be garbage collected, which stops the threads.

    To avoid missing a change, a thread first registers its waker, then checks its condition again, and only then sleeps.
    """

    def __init__(self, feeds: Feeds) -> None:
        self.feeds = feeds
        self.lock = threading.RLock()  # Protects the merge. Reader threads append to their inboxes without it.
        #: Whether the owner of the lock is changing the merge. A signal handler may call ``close`` during that change. The
        #: reentrant lock does not block such a call, so ``close`` checks this flag.
        self._is_merging = False
        #: Whether a signal handler has called ``close`` during a merge. The consumer's loop must then yield the remaining
        #: events.
        self._must_flush = False
        self.consumers: set[Waker] = set()
        #: The consumers that are waiting for ``linger`` to pass. A new event does not wake them, unless a feed's share is
        #: full or an event buffer is half full.
        self.lingering: set[Waker] = set()
        self.readers: set[Waker] = set()

    def read(self, index: int, feed: Iterable[Any]) -> None:
        """Read a feed to its end, in a thread of its own."""
        inbox, consumers = self.feeds.inboxes[index], self.consumers
        arrivals, rest = inbox.arrivals, inbox.rest
        try:
            for item in feed:
                if type(item) is tuple and len(item) == 2 and type(item[0]) is Timestamp:
                    arrivals.append(item + rest)  # This inlines `inbox.add`, to save a call.
                else:
                    inbox.add(item)
                while consumers:  # This is cheaper than ``_wake``, and no signal handler runs in this thread.
                    try:
                        consumers.pop().put(None)
                    except KeyError:  # Another thread has emptied the set.
                        break
                if len(arrivals) >= inbox.room:
                    self._wait_for_room(inbox)
                    if self.feeds.closed:
                        return
        except BaseException as error:
            inbox.fail(error)
        inbox.ended = True
        _wake(consumers)
        _wake(self.lingering)

    def _wait_for_room(self, inbox: Inbox) -> None:
        waker: Waker = queue.SimpleQueue()
        while True:
            self.readers.add(waker)
            if len(inbox.arrivals) < inbox.room or self.feeds.closed:
                return
            _wake(self.lingering)
            waker.get()

    def _linger(self) -> None:
        """Let events accumulate, because they then share the fixed cost of one merge."""
        waker: Waker = queue.SimpleQueue()
        try:
            self.lingering.add(waker)
            with self.feeds.waking(partial(waker.put, None), is_lingering=True) as ready, suppress(queue.Empty):
                if not ready:
                    take(waker, self.feeds.linger_left())
        finally:
            self.lingering.discard(waker)

    def release(self) -> bool:
        """Wait for the merge to release events. Return ``False`` if the iteration has ended.

        A result of ``True`` does not guarantee that an event is ready, so call this method in a loop.
        """
        if self.feeds.buffers and self.pass_through():
            return True
        return self._merge_feeds()

    def pass_through(self) -> bool:
        """Wait for events and release them at once, if the fast path in ``_short_path.py`` is active in this thread.

        Return ``False`` if the caller must run the full merge.
        """
        if (listening := self.feeds.short_path.take()) is None:
            return False
        wait_s = None if listening.until is None else listening.until - monotonic()
        if wait_s is not None and wait_s <= 0:
            return False
        try:
            index = take(listening.wakeups, wait_s)  # type: ignore[arg-type,var-annotated]  # ``wakeups`` is a SimpleQueue.
        except queue.Empty:
            return False
        with self.lock:
            try:
                self._is_merging = True
                return listening.pass_through(index)
            finally:
                self._is_merging = False

    def _merge_feeds(self) -> bool:
        if EventBuffer._generation() != self.feeds.generation:
            raise ForkedBuffer(
                "this iteration began before a fork, and its threads run in the parent. Begin a new one."
            )
        waker: Waker = queue.SimpleQueue()
        try:
            while True:
                if self.feeds.linger.seconds and self.feeds.linger_left():
                    self._linger()
                self.consumers.add(waker)
                with self.lock:
                    try:
                        self._is_merging = True
                        now = monotonic()
                        if self.feeds.closed:
                            return self._must_flush and self._flush(now)
                        released = self.feeds.release(now)
                        if self.readers:
                            _wake(self.readers)
                        if self.feeds.merge.has_flagged:
                            self.feeds.report_ahead()
                            self.feeds.report_unsorted()
                        if self.feeds.merge.lead.epoch_lines:
                            self.feeds.report_epochs()
                        if self.feeds.buffers and self.feeds.listen(_new_wakeups, now):
                            return True
                        if released or not self.feeds.open:
                            return released
                        wait_s = self.feeds.patience(now)
                    finally:
                        self._is_merging = False
                self._wait(waker, wait_s)
        finally:
            self.consumers.discard(waker)
            if self.consumers:  # Other consumers may be waiting for what this thread has released.
                _wake(self.consumers)

    def _wait(self, waker: Waker, timeout: float | None) -> None:
        """Wait until a feed has new input, or the timeout has passed."""
        try:
            if self.feeds.buffers:
                with self.feeds.waking(partial(waker.put, None)) as ready:
                    if not ready:
                        take(waker, timeout)
            else:
                take(waker, timeout)
        except queue.Empty:
            pass

    def _flush(self, now: float) -> bool:
        self.feeds.take_inboxes(now)
        return self.feeds.merge.release(now, everything=True)

    def stop(self) -> None:
        """Tell all threads to end.

        The garbage collector can call this method at any time, even in a forked child. Taking ``self.lock`` could then
        deadlock, so this method runs without the lock.
        """
        self.feeds.stop()
        _wake(self.consumers)
        _wake(self.lingering)
        _wake(self.readers)

    def close(self) -> bool:
        """Stop reading, and release all events that were read.

        Return ``False`` if the caller is a signal handler that has interrupted a merge. The consumer's loop then yields the
        events.
        """
        self.stop()
        with self.lock:
            if self._is_merging:
                self._must_flush = True
                return False
            try:
                self._is_merging = True
                self.feeds.close()
                return True
            finally:
                self._is_merging = False


def _new_wakeups(_timeout: float | None) -> queue.SimpleQueue[int | None]:
    return queue.SimpleQueue()


def _wake(sleeping: set[Waker]) -> None:
    """Wake every thread in ``sleeping``, and empty the set. Several threads may call this at the same time."""
    if sleeping:
        with suppress(KeyError):  # ``pop`` raises this once the set is empty.
            # This is a single call into C code, so that a signal handler cannot raise between removing a waker and waking it.
            any(map(methodcaller("put", None), iter(sleeping.pop, None)))


class in_order:  # noqa: N801  # The name is in lower case, like the iterators ``zip`` and ``enumerate``.
    """An iterator that merges live feeds in timestamp order, and yields each event as an ``Ordered`` tuple.

    An event is released once every feed has reached its timestamp or has ended. The event waits at most ``max_wait`` for idle
    feeds. That time starts at the event's arrival or at its timestamp, whichever is later. If ``clock`` is right, an event that
    arrives within ``max_wait`` of its timestamp is therefore never late, unless its own feed went backwards or another feed is in
    a later epoch. No event is dropped: events that may be out of order are flagged. If several threads share the iterator, each
    event is returned to exactly one of them.

    A feed is not idle while its share of ``max_items`` is full, or while it replays a backlog. Events can then wait for that feed
    longer than ``max_wait``.

    The iterator reads ahead: if you stop early, handle the result of ``close``. To aggregate the events, pass the iterator to
    ``Query.run``.

    Warning:
        If ``clock`` is more than ``max_lead`` behind the feeds, every event is marked ``ahead`` and is released unsorted.
        The first such event causes a warning. If ``clock`` is or was ahead, a feed that is also ahead can make the other feeds
        late. A flock prevents both problems, if ``instrument`` or this iterator has its clock.

    Args:
        feeds: Event buffers, or iterables of ``(Timestamp, event)`` pairs in ascending order. An iterable may also yield
            ``Watermark`` heartbeats. Each iterable is read in its own thread.
        clock: The clock that timestamps are compared with. By default, a private clock that reads the same time as the process
            clock, and a timestamp that the process clock has reached is never marked ``ahead``. If an event is from a later
            epoch and within ``max_lead``, ``clock`` moves to that epoch, unless it rejects the timestamp. A timestamp that
            ``clock`` has already reached in its current epoch is never marked ``ahead``, even if the OS clock is set back. If
            you merge other hosts' timestamps into ``clock``, it can be ahead by its drift limit, so add that limit to
            ``max_wait``.
        max_wait: How long an event waits for idle feeds, in seconds or as a ``timedelta``. It must exceed the longest pause
            in which this process cannot read its feeds, and the time that a feed needs to connect.
        max_lead: How far a timestamp may be ahead of ``clock``, in seconds or as a ``timedelta``. An event that is further
            ahead is released immediately, and does not delay other events. It can still advance its feed's watermark. If the
            feed then returns to smaller timestamps, those events can be late.
        max_items: The maximum number of events in memory. Each feed gets an equal share, and is paused while its share is full.
            An event buffer with ``max_delay`` can exceed its share by its capacity plus the events of one ``max_delay``.
        linger: The shortest time between two merges, in seconds or as a ``timedelta``, up to ``max_wait``. It saves CPU time,
            but an event can wait that long to be read, and again to be released. A full share, a half-full event buffer, the
            end of a feed or ``close`` ends the wait early. By default, only the merge of a busy stream query lingers, for 0.02 s,
            and only if the query's results wait for their windows anyway. Pass 0 to prevent that.

    Raises:
        ValueError: An argument has an invalid value.
        TypeError: An argument has the wrong type, or a feed is the ``results`` of a query on Redis or Kafka.
        FeedFailed: Raised by ``next()`` if a feed has failed. Call ``next()`` again to continue with the other feeds.

    >>> from flocktime import Clock
    >>> orders, stock = Clock(), Clock()
    >>> received = orders.now()
    >>> reserved = stock.update(received)
    >>> [event for _, event, *_ in in_order([(reserved, "reserved")], [(received, "received")])]
    ['received', 'reserved']
    """

    __module__ = "flocktime.order"

    def __init__(
        self,
        *feeds: Iterable[tuple[Timestamp, Any] | Watermark] | EventBuffer,
        clock: Clock | None = None,
        max_wait: float | timedelta = 1.0,
        max_lead: float | timedelta = 0.5,
        max_items: int = 10_000,
        linger: float | timedelta | None = None,
    ) -> None:
        found = Feeds(
            feeds, Iterable, clock=clock, max_wait=max_wait, max_lead=max_lead, max_items=max_items, linger=linger
        )
        self._merge, self._reading = found.merge, Reading(found)
        weakref.finalize(self, self._reading.stop)
        # Do not report discarded events at exit, because another thread may still be using the iterator.
        weakref.finalize(self, found.report_discarded).atexit = False
        for index, feed in enumerate(feeds):
            if not isinstance(feed, EventBuffer):
                name = f"in_order, feed {index}"
                threading.Thread(target=self._reading.read, args=(index, feed), name=name, daemon=True).start()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Ordered:
        while True:
            for event in self._merge.ready:  # Avoid next(), because Ctrl-C after that call could lose the event
                return event
            self._reading.feeds.linger.end_query()
            if not self._reading.release():
                raise StopIteration

    def close(self) -> list[Ordered]:
        """Stop reading the feeds, and end the iteration.

        A feed that is blocked waiting for its next event cannot be interrupted. If that event arrives, a later call to
        ``close`` returns it.

        A signal handler may call ``close``, but the handler must then return instead of raising. If the signal has interrupted
        the merge, ``close`` returns an empty list, and your loop receives the remaining events before it ends.

        Returns:
            The events that were read but not yet returned, in timestamp order unless marked ``late`` or ``ahead``. If an event
            was still waiting for feeds to reach its timestamp, its ``missing`` lists those feeds. A ``late`` or ``ahead`` event
            does not wait, so its ``missing`` is empty.
        """
        if not self._reading.close():
            return []
        return [*self._merge.released()]  # Avoid list(), because Ctrl-C after that call could lose the events

    def _feed_query(self, run: QueryRun, tick_s: float, interval_s: float) -> Iterator[None]:
        """Pass all events to a stream query, and a watermark every ``tick_s`` seconds. Yield the query's steps.

        ``interval_s`` is the shortest interval between the query's results, in seconds, or 0 if any event can cause a result.

        This is the only private method that ``flocktime.stream`` calls.
        """
        feeds = self._reading.feeds
        feeds.tick_every(tick_s)
        feeds.linger.begin_query(interval_s)
        yield from pass_released(feeds, run)
        while self._reading.release():
            yield from pass_released(feeds, run)
            if feeds.short_path.unused:
                yield from run.steps(self._passing_through(run))

    def _passing_through(self, run: QueryRun) -> Iterator[Any]:
        """Yield the events that are released on the short path (see ``_short_path.py``).

        One iterator covers many waits for input, so that the query's hot loop keeps running. Restarting that loop costs more
        than adding an event.
        """
        while self._reading.pass_through():
            yield from run.unless_finished(self._merge.for_query)
