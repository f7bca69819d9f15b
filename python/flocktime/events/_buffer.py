"""``EventBuffer``, which extends the backend's buffer class with waiting and iteration."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NoReturn, Self

from flocktime._backend import Clock, Timestamp
from flocktime._common import Single
from flocktime._common.arguments import integer, seconds_us
from flocktime._common.buffer_errors import (
    BufferClosed,
    EventBufferError,
    empty_error,
    error_of_many,
    forked_iteration_error,
    full_error,
)
from flocktime._common.errors import no_timestamp_error
from flocktime._process.deadline import Deadline
from flocktime._process_clock import get_process_clock, holders_of_type, register_holder
from flocktime.events._typed import Event, TypedBuffer
from flocktime.events._waiting import wait, wait_async

if TYPE_CHECKING:
    from flocktime._pure.event_buffer import Overflow


#: ``push_many`` passes at most this many events to the backend per call, so that other threads and signal handlers can run.
RUN: Final = 1 << 16

_NO_DEADLINE: Final = Deadline(None)


def clocks_of_buffers() -> list[Clock]:
    """Return the clocks of all event buffers in this process, for consumers that see timestamps but not the buffers."""
    return [buffer.clock for buffer in holders_of_type(EventBuffer)]


class EventBuffer(Single, TypedBuffer[Event]):
    """A bounded multi-producer, multi-consumer queue that timestamps events and returns them in timestamp order.

    ``push`` and ``pop`` replace ``put`` and ``get`` of ``queue.Queue``, but by default ``push`` raises if the buffer is full.

    If the buffer issues the timestamps and has no ``max_delay``, the timestamps increase strictly across all batches and
    consumers. If you pass your own timestamps or set ``max_delay``, events are sorted only within each batch, such as the result
    of one ``drain``. ``pop`` then returns events in the order in which they were pushed.

    All events up to ``watermark`` have left the buffer. In ``stats()``,
    ``pushed == drained + dropped + rejected + inside`` holds whenever no call is in progress.

    All methods are safe to call from any thread, signal handler or finaliser. A waiting call releases the GIL, and Ctrl-C
    interrupts it. As in ``queue.Queue.get``, a signal that arrives just before the thread falls asleep is handled only when the
    thread wakes or another signal arrives.

    With the pure-Python backend on Python 3.14, an exception from a signal handler can leave a lock held. Other threads that
    use the buffer then block.

    In a forked child, the buffer starts empty. Leaving a ``with`` block closes the buffer.

    An interrupted call never leaves an event partly added or removed, but ``push_many`` may have pushed only some of its events.
    If memory runs out, ``drain`` normally raises ``MemoryError`` and leaves the events in the buffer, but a push on the compiled
    backend can abort the process. Like the methods of ``asyncio.Queue``, ``push_async`` and ``pop_async`` yield to other tasks
    only if they have to wait. ``batches`` lets other tasks run before every batch.

    The class is generic in its event type: a type checker verifies what you push into an ``EventBuffer[str]``, and knows what you
    dequeue. Without a type argument, events are ``Any``. Nothing is checked at run time.

    Args:
        capacity: The maximum number of events, from 1 to ``2**24``. The compiled backend reserves 48 bytes for each event.
        clock: The clock that issues the timestamps. By default, all buffers share the process clock, which is the clock of
            ``instrument``. With ``max_delay``, the default is a private clock that reads the same time as the process clock.
        overflow: What ``push`` does when the buffer is full. ``"reject"`` raises ``BufferFull``, ``"drop_oldest"`` drops
            the oldest event, and ``"block"`` waits for free space.
        max_delay: How late an event may be if you push it with its own timestamp, in seconds or as a ``timedelta``. The watermark
            trails the clock by this delay. Once you have read a watermark, ``push`` raises ``LateEvent`` for any older event.
            With ``None``, a buffer that receives your timestamps has no watermark, treats no event as late, and sorts events only
            within each batch. The clock never merges the timestamps that you pass, so a producer whose clock is ahead cannot make
            other events late, provided that the buffer's clock is right.

    Raises:
        ValueError: An argument is out of range.
        TypeError: An argument has the wrong type.
        MemoryError: There is not enough memory for ``capacity`` events.

    >>> with EventBuffer[str](1000) as buffer:
    ...     stamped = buffer.push("hello")
    >>> [(timestamp == stamped, event) for timestamp, event in buffer]
    [(True, 'hello')]
    """

    __slots__ = ("_has_max_delay", "_time_from")
    _has_max_delay: bool
    #: The process clock, if the buffer's private clock reads its time source. This reference keeps a flock member running.
    _time_from: Clock | None

    def __new__(
        cls,
        capacity: int,
        *,
        clock: Clock | None = None,
        overflow: Overflow = "reject",
        max_delay: float | timedelta | None = None,
    ) -> Self:
        time_from = None
        if clock is None and max_delay is None:
            clock = get_process_clock()
        elif clock is None:
            # The watermark trails the clock, so a caller's lead or a new epoch of the process clock would make events late.
            time_from = get_process_clock()
            clock = time_from._with_same_source()
        self = super().__new__(cls, capacity, clock=clock, overflow=overflow, max_delay=max_delay)
        self._has_max_delay = max_delay is not None
        self._time_from = time_from
        register_holder(self, "an open EventBuffer", EventBuffer._uses, needs_only_source=time_from is not None)
        return self

    def _uses(self, clock: Clock) -> bool:
        return not self.closed and clock in (self.clock, self._time_from)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle 'flocktime.EventBuffer' object: give the other process a buffer of its own")

    def __repr__(self) -> str:
        closed = " closed" if self.closed else ""
        return f"<flocktime.EventBuffer {len(self)} of {self.capacity} events, overflow={self.overflow!r}{closed}>"

    def __iter__(self) -> Iterator[tuple[Timestamp, Event]]:
        """Dequeue events one by one as ``(timestamp, event)``, until the buffer is closed and empty.

        Raises:
            ForkedBuffer: The iteration began before a fork and continued in the child.
        """
        generation = self._generation()
        while True:
            if self._generation() != generation:
                raise forked_iteration_error()
            try:
                event = self.pop()
            except BufferClosed:
                return
            yield event

    def push_many(
        self,
        events: Iterable[Event],
        timestamps: Iterable[Timestamp] | None = None,
        *,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Add several events to the buffer, in order.

        Args:
            events: Any objects.
            timestamps: The existing timestamps, one per event. By default, the buffer's clock issues new timestamps.
            timeout: With ``overflow="block"``, the longest total wait for free space, in seconds or as a ``timedelta``.

        Returns:
            The number of events pushed.

        Raises:
            ValueError: ``events`` and ``timestamps`` have different lengths.
            EventBufferError: See ``push``. The error's ``events`` holds the events that were not pushed, and ``pushed`` is the
                number that were.
            ClockError: See ``push``. The error has the same two attributes.
        """
        events, deadline = list(events), _deadline(timeout)
        if timestamps is not None:
            return self._push_given(events, list(timestamps), deadline)
        pushed = 0
        while pushed < len(events):
            end = min(pushed + RUN, len(events))
            pushed += self._try_push_run(events, pushed, end)
            if pushed < end and wait(self, "room", self._has_room, deadline) is None:
                self._give_up(len(events) - pushed)
                raise error_of_many(full_error([], self.capacity), pushed, events[pushed:])
        return pushed

    def _push_given(self, events: list[Event], timestamps: list[Timestamp], deadline: Deadline) -> int:
        if len(timestamps) != len(events):
            raise ValueError(
                f"timestamps must have one entry per event, got {len(timestamps)} for {len(events)} events"
            )
        for timestamp in timestamps:
            if not isinstance(timestamp, Timestamp):
                raise no_timestamp_error("timestamps must hold Timestamp", timestamp)
        for index, (event, timestamp) in enumerate(zip(events, timestamps, strict=True)):
            try:
                self.push(event, timestamp, timeout=deadline.left())
            except EventBufferError as error:
                self._give_up(len(events) - index - 1)
                raise error_of_many(error, index, events[index:]) from None
        return len(events)

    def _has_given_timestamps(self) -> bool:
        """Return ``True`` if the buffer has ``max_delay``, or if producers pass their own timestamps.

        The result is ``False`` for a closed and empty buffer without ``max_delay``, even if producers did pass timestamps.

        Without ``max_delay``, this method reads the watermark, which has a side effect on a buffer that is still unused. From
        then on, that buffer issues all timestamps itself, and rejects producers' timestamps.
        """
        return self._has_max_delay or self.watermark is None

    # For ``asyncio``.

    async def pop_async(self, timeout: float | timedelta | None = None) -> tuple[Timestamp, Event]:
        """Like ``pop``, but for ``asyncio``. If the task is cancelled, no event is dequeued."""
        if (timeout is None or _is_usual(timeout)) and (event := self._try_pop()) is not None:
            return event
        deadline = _deadline(timeout)
        event = await wait_async(self, "items", 1, self._try_pop, deadline)
        if event is None:
            raise empty_error(deadline.waited())
        return event

    async def push_async(
        self, event: Event, timestamp: Timestamp | None = None, *, timeout: float | timedelta | None = None
    ) -> Timestamp:
        """Like ``push``, but for ``asyncio``. Other tasks run during the wait. If the task is cancelled, nothing is pushed."""
        if (timeout is None or _is_usual(timeout)) and (stamp := self._try_push(event, timestamp)) is not None:
            return stamp
        deadline = _deadline(timeout)
        stamp = await wait_async(self, "room", 1, partial(self._try_push, event, timestamp), deadline)
        if stamp is None:
            self._give_up(1)
            raise full_error([event], self.capacity)
        return stamp

    def batches(
        self, max: int = 1024, linger: float | timedelta = 0.01
    ) -> AsyncIterator[list[tuple[Timestamp, Event]]]:
        """Return an async iterator that yields batches of ``(timestamp, event)`` until the buffer is closed and empty.

        Events stay in the buffer until their batch is yielded, so cancelling the iteration loses no events.

        Args:
            max: The maximum number of events in a batch.
            linger: How long to wait for more events after the first event of a batch, in seconds or as a ``timedelta``.
                The wait ends as soon as the buffer is half full, which leaves room for a burst of half the capacity. With
                ``overflow="block"``, the buffer can fill completely.

        Raises:
            ForkedBuffer: The iteration began before a fork and continued in the child.
        """
        return self._batches(integer("max", max, 1), seconds_us("linger", linger) / 1e6)

    async def _batches(self, most: int, linger: float) -> AsyncIterator[list[tuple[Timestamp, Event]]]:
        from asyncio import sleep  # Imported late, because importing asyncio is slow.

        generation = self._generation()
        safe_level = self.capacity if self.overflow == "block" else (self.capacity + 1) // 2
        enough = min(most, safe_level)
        while True:
            # With a backlog, the waits below return without yielding. A pause after them would let a half-full buffer overflow.
            await sleep(0)
            if not await wait_async(self, "items", 1, partial(self._has, 1, generation), Deadline(None)):
                return
            try:
                await wait_async(self, "items", enough, partial(self._has, enough, generation), Deadline(linger))
            except BaseException:
                self._pass_on("items")  # this task may have used up the wake-up of another consumer
                raise
            if batch := self.drain(most):
                yield batch

    def _has(self, level: int, generation: int) -> bool | None:
        """Return ``True`` if there are at least ``level`` events.

        With fewer events, return ``False`` if the buffer is closed, and otherwise ``None``, which continues the wait.
        """
        if self._generation() != generation:
            raise forked_iteration_error()
        closed = self.closed  # Read this first, because another thread may push and close between the two checks.
        if len(self) >= level:
            return True
        return False if closed else None

    # The backend calls these if ``push`` or ``pop`` has to wait.

    def _begin_wait(self) -> None:
        """Run pending signal handlers before the backend sleeps. Calling this empty Python function is normally enough for that.

        A signal that is already pending would not interrupt the sleep. For example, in ``push(a @ b)``, a signal can arrive
        during the matrix multiplication, and still be pending when ``push`` starts.
        """

    def _handle_interrupts(self) -> None:
        """Run pending signal handlers, and raise any exception that another thread has set for this thread.

        The body is empty, because the interpreter does both when it calls a Python function.
        """

    def _has_room(self) -> bool | None:
        return True if len(self) < self.capacity or self.closed else None

    def _push_waiting(self, event: Any, timestamp: Timestamp | None, timeout: float | timedelta | None) -> Timestamp:
        deadline = _deadline(timeout)
        stamp = wait(self, "room", partial(self._try_push, event, timestamp), deadline)
        if stamp is None:
            self._give_up(1)
            raise full_error([event], self.capacity)
        return stamp

    def _await_event_waiting(self, timeout: float) -> bool:
        return wait(self, "items", partial(self._has, 1, self._generation()), Deadline(timeout)) is not None

    def _pop_waiting(self, timeout: float | timedelta | None) -> tuple[Timestamp, Event]:
        # With a timeout of 0, fail at once, because the backend has just found the buffer empty. With ``overflow="block"``, still
        # call ``wait``, because it wakes a producer that has missed its wake-up.
        if timeout == 0 and self.overflow != "block":
            raise empty_error(0.0)
        deadline = _deadline(timeout)
        event = wait(self, "items", self._try_pop, deadline)
        if event is None:
            raise empty_error(deadline.waited())
        return event


EventBuffer._shorten_calls()


def _deadline(timeout: float | timedelta | None) -> Deadline:
    return _NO_DEADLINE if timeout is None else Deadline(seconds_us("timeout", timeout) / 1e6)


def _is_usual(timeout: Any) -> bool:
    """Whether a timeout is certainly valid. If so, a call that succeeds without waiting can skip the full validation."""
    return type(timeout) in (float, int) and 0 <= timeout < 1e9
