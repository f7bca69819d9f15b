"""Waiting for an event buffer in Python code: threads sleep on a ``SimpleQueue``, tasks on a future of their event loop.

A waiter first registers a callable that wakes it (``_watch``), then checks the buffer once more, and only then sleeps. So a
change between the check and the sleep is not missed. ``SimpleQueue.get`` releases the GIL, and signals can interrupt it.
``SimpleQueue.put`` is written in C, so no signal handler interrupts it, and it works when the stack is nearly exhausted.

A woken waiter may leave without an item, because of a timeout, an interruption or a cancellation. It must then wake the next
waiter (``_pass_on``). It must also unregister, or it would consume another waiter's wake-up. An exception from a signal handler
can interrupt either step, in which case the step is retried. The retry is written inline, because a helper function could be
interrupted before its first instruction.
"""

from __future__ import annotations

import math
import os
import queue as _queues
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Literal

from flocktime._common.buffer_errors import forked_wait_error
from flocktime._process.deadline import Deadline
from flocktime._process.monotonic import monotonic

if TYPE_CHECKING:
    import asyncio
    from queue import SimpleQueue

    from flocktime.events._buffer import EventBuffer

    Wanted = Literal["items", "room"]


#: The queue on which a thread sleeps until it is woken. Use this alias only in annotations. Create wakers with
#: ``queue.SimpleQueue()``, because gevent may replace that class after this module is imported.
type Waker = SimpleQueue[None]

#: The wakers of the threads that sleep in ``wait``. ``_entered_child`` wakes them after a fork. Otherwise, a thread whose signal
#: handler has forked could sleep forever in the child.
_asleep: set[Waker] = set()

#: On Windows, a waiting thread notices Ctrl-C within this many seconds.
_SLICE_S = 0.1


def take[T](queue: SimpleQueue[T], timeout: float | None) -> T:
    """Call ``queue.get(timeout=timeout)``, and avoid a CPython bug that can make the call hang.

    ``SimpleQueue.get`` waits forever if a short timeout expires before the thread sleeps, which happens on a busy machine. The
    bug does not occur if the same thread has just found the queue empty, so this function tries ``get_nowait`` first.

    Raises:
        Empty: nothing came within ``timeout`` seconds.
    """
    if timeout is None and sys.platform != "win32":
        return queue.get()
    try:
        return queue.get_nowait()
    except _queues.Empty:
        return _take_in_slices(queue, timeout) if sys.platform == "win32" else queue.get(timeout=timeout)


def _take_in_slices[T](queue: SimpleQueue[T], timeout: float | None) -> T:
    """Wait in short slices, because on Windows Ctrl-C does not interrupt ``queue.get``, and a timeout over 49 days overflows."""
    ends = math.inf if timeout is None else monotonic() + timeout
    while (left := ends - monotonic()) > 0:
        with suppress(_queues.Empty):
            return queue.get(timeout=min(left, _SLICE_S))
    return queue.get_nowait()


def wait[T](
    buffer: EventBuffer, what: Wanted, attempt: Callable[[], T | None], deadline: Deadline, own: Waker | None = None
) -> T | None:
    """Return the first result of ``attempt`` that is not ``None``. Between attempts, wait for an item or for room.

    Return ``None`` if the deadline passes first. If the caller passes its ``own`` waker, ``own.put(None)`` also wakes the
    thread.

    Raises:
        ForkedBuffer: a signal handler forked during the wait, and this is the child.
    """
    generation = buffer._generation()
    again = False
    # If an exception ends the wait just after this thread was woken, that wake-up must not be lost. So start with ``True``, which
    # makes ``finally`` pass the wake-up on to the next waiter.
    woken = True
    try:
        while True:
            waker: Waker = _queues.SimpleQueue() if own is None else own
            wake = partial(waker.put, None)
            try:
                buffer._watch(what, 1, wake, again)
                again = True
                _asleep.add(waker)
                if buffer._generation() != generation:
                    raise forked_wait_error()
                left = deadline.left()
                if (done := attempt()) is not None or left == 0:
                    woken = not buffer._unwatch(what, wake)
                    return done
                take(waker, left)
            except _queues.Empty:
                pass
            finally:
                try:
                    buffer._unwatch(what, wake)
                except BaseException:
                    buffer._unwatch(what, wake)
                    raise
                finally:
                    _asleep.discard(waker)
            # The attempt after a wake-up usually succeeds, so try it before registering again.
            if buffer._generation() == generation and (done := attempt()) is not None:
                woken = False
                return done
    finally:
        if woken:
            try:
                buffer._pass_on(what)
            except BaseException:
                buffer._pass_on(what)
                raise


async def wait_async[T](
    buffer: EventBuffer, what: Wanted, level: int, attempt: Callable[[], T | None], deadline: Deadline
) -> T | None:
    """Like ``wait``, but for an asyncio task. Between attempts, wait for ``level`` items or free slots."""
    if (done := attempt()) is not None:
        return done
    import asyncio  # Imported late: most programs never wait here, and this import takes longer than `import flocktime`.

    loop = asyncio.get_running_loop()
    again = False
    woken = True
    try:
        while True:
            waker: asyncio.Future[None] = loop.create_future()
            wake = partial(wake_task, loop, waker)
            timer = None
            try:
                buffer._watch(what, level, wake, again)
                again = True
                left = deadline.left()
                if (done := attempt()) is not None or left == 0:
                    woken = not buffer._unwatch(what, wake)
                    return done
                if left is not None:
                    timer = loop.call_later(left, _set, waker)
                await waker
            finally:
                try:
                    buffer._unwatch(what, wake)
                except BaseException:
                    buffer._unwatch(what, wake)
                    raise
                finally:
                    if timer is not None:
                        timer.cancel()
            if (done := attempt()) is not None:  # Try before registering again, as in `wait`.
                woken = False
                return done
    finally:
        if woken:
            try:
                buffer._pass_on(what)
            except BaseException:
                buffer._pass_on(what)
                raise


def wake_task(loop: asyncio.AbstractEventLoop, waker: asyncio.Future[None]) -> bool:
    """Wake a task from any thread. If its loop is closed or not running, return ``False`` so that another waiter is woken."""
    import asyncio

    # If the caller is a task of the same loop, the loop is awake, so skip the system call in ``call_soon_threadsafe``. Without a
    # current task, keep that call, because the caller may be a signal handler that runs while the loop sleeps.
    if asyncio._get_running_loop() is loop and asyncio.current_task(loop) is not None:
        # Do not call ``_set`` directly, although that would save a turn of the event loop. If a signal handler interrupted that
        # call, the future could be done without its task being scheduled, and a retry would do nothing.
        loop.call_soon(_set, waker)
        return True
    try:
        loop.call_soon_threadsafe(_set, waker)
    except RuntimeError:
        if loop.is_closed():
            return False
        raise
    return loop.is_running()


def _set(waker: asyncio.Future[None]) -> None:
    if not waker.done():
        waker.set_result(None)


def _entered_child() -> None:
    for waker in tuple(_asleep):
        waker.put(None)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_entered_child)
