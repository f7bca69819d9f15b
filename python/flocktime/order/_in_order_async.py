"""``in_order_async``: merges live feeds for ``asyncio``. Each iterable feed is read in its own task."""

from __future__ import annotations

import math
import weakref
from collections import deque
from collections.abc import AsyncIterable, AsyncIterator
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self

from flocktime._backend import Clock, Timestamp
from flocktime._process.cancel_scopes import is_in_cancelled_scope
from flocktime._process.log import is_due, logger
from flocktime._process.monotonic import monotonic
from flocktime.events import EventBuffer
from flocktime.events._waiting import wake_task
from flocktime.order._feeds import Feeds
from flocktime.order._query_run import QueryRun, pass_released
from flocktime.order._unread import ReturnedIfUnread
from flocktime.order.merge import Ordered, Watermark

if TYPE_CHECKING:
    import asyncio

    Waker = asyncio.Future[None]


#: How many seconds ``aclose`` waits for a cancelled feed to clean up. If the feed is still running, ``aclose`` cancels it again,
#: because the feed may have swallowed the cancellation.
_CLEANUP_S: Final = 20.0
#: If a consumer returns to the merge within this many seconds of a wait, it has hardly delayed the feeds.
_BUSY_S: Final = 0.001


class _TaskWakeups:
    """Passes the wakeups of event buffers from any thread to one task. After ``timeout`` seconds, the task receives ``None``."""

    def __init__(self, timeout: float | None) -> None:
        from asyncio import get_running_loop, sleep

        self._loop, self._sleep = get_running_loop(), sleep
        self._wakeups: deque[int | None] = deque()
        self._waker: Waker | None = None
        if timeout is not None:
            self._loop.call_later(timeout, self.put, None)

    def put(self, index: int | None) -> None:
        self._wakeups.append(index)
        if (waker := self._waker) is not None and not waker.done():
            wake_task(self._loop, waker)

    async def get(self) -> int | None:
        """Wait for the next wakeup and return it. This always yields to other tasks first."""
        while True:
            self._waker = self._loop.create_future()
            await (self._sleep(0) if self._wakeups else self._waker)
            if self._wakeups:
                return self._wakeups.popleft()


class Reading:
    """The state that the tasks of an iteration share.

    It has no reference to the iterator, so that an unused iterator can be garbage collected, which stops the tasks.
    """

    def __init__(self, feeds: Feeds) -> None:
        from asyncio import get_running_loop  # Imported late, because threaded programs do not need asyncio.

        self.feeds = feeds
        self.loop = get_running_loop()
        self.consumers: set[Waker] = set()
        #: The consumers that are waiting for ``linger`` to pass. A new event does not wake them, unless a feed's share is
        #: full or an event buffer is half full.
        self.lingering: set[Waker] = set()
        self.readers: set[Waker] = set()
        #: The monotonic time at which a consumer stopped waiting for input. The next call of ``_merge_feeds`` need not yield to
        #: other tasks if it follows soon. That call resets the time, so that the call after it yields again.
        self._woken_at = -math.inf
        self.tasks: list[asyncio.Task[None]] = []

    async def read(self, index: int, feed: AsyncIterable[Any]) -> None:
        """Read a feed to its end, in a task of its own."""
        inbox = self.feeds.inboxes[index]
        try:
            async for item in feed:
                inbox.add(item)
                _wake(self.consumers)
                while len(inbox.arrivals) >= inbox.room:
                    if self.feeds.closed:  # ``stop`` cancelled this task, but the feed swallowed the cancellation.
                        return
                    waker = self.loop.create_future()
                    self.readers.add(waker)
                    _wake(self.lingering)
                    await waker
        except BaseException as error:
            if self.feeds.closed or isinstance(error, KeyboardInterrupt | SystemExit):
                raise
            inbox.fail(error)
        # A cancelled feed may return normally although it has more events, so it must not count as ended.
        inbox.ended = not self.feeds.closed
        _wake(self.consumers)
        _wake(self.lingering)

    async def release(self) -> bool:
        """Wait for the merge to release events. Return ``False`` if the iteration has ended.

        A result of ``True`` does not guarantee that an event is ready, so call this method in a loop.
        """
        listening = self.feeds.short_path.take()
        if listening is not None and listening.pass_through(await listening.wakeups.get()):
            return True
        return await self._merge_feeds()

    async def _merge_feeds(self) -> bool:
        woken_at = self._woken_at
        self._woken_at = -math.inf
        if monotonic() - woken_at > _BUSY_S:
            from asyncio import sleep

            await sleep(0)  # Let the reader tasks run first, because a busy consumer may have starved them.
        while True:
            if linger_s := self.feeds.linger_left():
                await self._wait(self.lingering, linger_s)
            if self.feeds.closed:
                return False
            now = monotonic()
            released = self.feeds.release(now)
            _wake(self.readers)
            if released:  # Wake the other consumers, because this consumer may not take all events.
                _wake(self.consumers)
            self.feeds.report_ahead()
            self.feeds.report_unsorted()
            self.feeds.report_epochs()
            if self.feeds.buffers and self.feeds.listen(_TaskWakeups, now):
                return True
            if released or self.feeds.merge.finished:
                return released
            await self._wait(self.consumers, self.feeds.patience(now))

    async def _wait(self, sleeping: set[Waker], timeout: float | None) -> None:
        """Join ``sleeping``, and wait until a feed has enough new input, or the timeout has passed."""
        waker = self.loop.create_future()
        sleeping.add(waker)
        timer = None if timeout is None else self.loop.call_later(timeout, _wake, {waker})
        is_lingering = sleeping is self.lingering
        try:
            if self.feeds.buffers or is_lingering:
                with self.feeds.waking(partial(wake_task, self.loop, waker), is_lingering=is_lingering) as ready:
                    if not ready:
                        await waker
            else:
                await waker
        finally:
            sleeping.discard(waker)
            if timer is not None:
                timer.cancel()
        if self.feeds.max_wait_s < _BUSY_S:
            from asyncio import sleep

            await sleep(0)  # Events do not wait, so let the other feeds deliver what has arrived at the same moment.
        elif waker.done():
            self._woken_at = monotonic()

    def stop(self) -> None:
        """Cancel the tasks that read the feeds, and wake the consumers."""
        self.feeds.stop()
        for task in self.tasks:
            task.cancel()
        _wake(self.consumers)
        _wake(self.lingering)


def _wake(sleeping: set[Waker]) -> None:
    for waker in sleeping:
        if not waker.done():
            waker.set_result(None)
    sleeping.clear()  # Clear the set last, so that no waker is lost if a signal handler raises during the loop.


def _stop_soon(reading: Reading) -> None:
    """Schedule ``reading.stop`` on its event loop, because the garbage collector can call this function in any thread."""
    reading.feeds.short_path.stop()  # Unregister from the event buffers here, because the loop may be closed.
    with suppress(RuntimeError):  # the event loop is closed
        reading.loop.call_soon_threadsafe(reading.stop)


class in_order_async:  # noqa: N801  # The name is in lower case, like ``in_order``.
    """The asyncio version of ``in_order``. It does not block the event loop while it waits.

    It takes the same arguments as ``in_order``, except that feeds are asynchronous iterables or event buffers. Each iterable
    is read in its own task. Cancelling ``anext()`` never loses an event.

    Raises:
        RuntimeError: No event loop is running.
        ValueError: An argument has an invalid value.
        TypeError: An argument has the wrong type.
        FeedFailed: Raised by ``anext()`` if a feed has failed.

    >>> import asyncio
    >>> from flocktime import EventBuffer
    >>> async def main():
    ...     with EventBuffer(10) as orders, EventBuffer(10) as stock:
    ...         orders.push("received")
    ...         stock.push("reserved")
    ...     return [event async for _, event, *_ in in_order_async(stock, orders)]
    >>> asyncio.run(main())
    ['received', 'reserved']
    """

    __module__ = "flocktime.order"

    def __init__(
        self,
        *feeds: AsyncIterable[tuple[Timestamp, Any] | Watermark] | EventBuffer,
        clock: Clock | None = None,
        max_wait: float | timedelta = 1.0,
        max_lead: float | timedelta = 0.5,
        max_items: int = 10_000,
        linger: float | timedelta | None = None,
    ) -> None:
        found = Feeds(
            feeds, AsyncIterable, clock=clock, max_wait=max_wait, max_lead=max_lead, max_items=max_items, linger=linger
        )
        self._merge, self._reading = found.merge, Reading(found)
        weakref.finalize(self, _stop_soon, self._reading)
        weakref.finalize(self, found.report_discarded).atexit = False
        for index, feed in enumerate(feeds):
            if isinstance(feed, AsyncIterable):
                self._reading.tasks.append(self._reading.loop.create_task(self._reading.read(index, feed)))

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Ordered:
        while True:
            for event in self._merge.ready:
                return event
            self._reading.feeds.linger.end_query()
            if not await self._reading.release():
                raise StopAsyncIteration

    async def aclose(self) -> list[Ordered]:
        """Cancel the tasks that read the feeds, and end the iteration.

        A feed that is still running after 20 s is cancelled again, because ``asyncio.wait_for`` can swallow a cancellation.

        A cancelled scope of anyio does not let its task wait. FastAPI cancels such a scope when a streaming client disconnects.
        There, this method returns the events at once, while the feeds may still be cleaning up. If you discard the result, the
        next call returns it. If you store the result with an ``await``, that ``await`` is cancelled, and the events are lost.
        This method cannot know what you will do, so it logs a warning, once per process. To store the events safely, and to wait
        for the feeds, close and store inside ``with anyio.CancelScope(shield=True)``.

        In a cancelled scope, a result that only compiled code has read, such as msgspec, also counts as discarded. The next call
        then returns the same events again. To prevent that, pass ``list(events)`` to such code.

        Returns:
            The events that were read but not yet returned, ordered and flagged as by ``in_order.close``. Outside a cancelled
            scope, only the first call that returns has these events, so do not use ``contextlib.aclosing``, which discards them.
        """
        from asyncio import gather, wait

        self._reading.stop()
        ended = gather(*self._reading.tasks, return_exceptions=True)
        while not ended.done() and not is_in_cancelled_scope():
            await wait((ended,), timeout=_CLEANUP_S)
            if not ended.done():
                logger().warning("in_order_async: a feed still runs after %g s, so it is cancelled again", _CLEANUP_S)
                self._reading.stop()
        self._reading.feeds.close()
        events = [*self._merge.released()]
        if not events or not is_in_cancelled_scope():
            return events
        if is_due("aclose in a cancelled scope", every_s=math.inf):
            logger().warning(
                "in_order_async: aclose() returns %d event(s) in a cancelled scope. If you store them with an await, that await "
                "is cancelled, and the events are lost. Close and store inside anyio.CancelScope(shield=True). "
                "This warning is logged only once per process.",
                len(events),
            )
        return ReturnedIfUnread(events, self._take_back)

    def _take_back(self, events: list[Ordered]) -> None:
        self._merge.ready = iter(events)

    async def _feed_query(self, run: QueryRun, tick_s: float, interval_s: float) -> AsyncIterator[None]:
        """The asyncio version of ``in_order._feed_query``."""
        feeds = self._reading.feeds
        feeds.tick_every(tick_s)
        feeds.linger.begin_query(interval_s)
        while True:
            for _ in pass_released(feeds, run):
                yield
            if not await self._reading.release():
                return
