"""``Progress``: tracks how far each log has been applied, and lets callers wait for a position."""

from __future__ import annotations

import os
import queue
import threading
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import timedelta
from functools import partial
from math import inf
from typing import Any, Final
from weakref import WeakSet

from flocktime._common.arguments import seconds
from flocktime._common.errors import short_repr
from flocktime._process.deadline import Deadline
from flocktime._process.interrupts import raise_interrupt
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.events._waiting import take
from flocktime.order.version_vector import VersionVector, check_name, check_position, covers, log_of

Waker = Callable[[], object]

#: ``_limit_memory`` starts to forget lanes only once this many positions are stored.
MANY: Final = 1_000
#: The maximum number of positions that ``_limit_memory`` examines per call. The limit helps to keep calls short.
EXAMINED: Final = 100
#: The maximum number of unknown log names to warn about, because clients can send arbitrary names.
MAX_WARNINGS: Final = 10
#: The shortest and the longest pause between two polls.
#: A fixed pause would either add latency to short waits, or put load on the database during long waits.
SHORTEST_S: Final = 0.001
LONGEST_S: Final = 0.05
#: The pause grows by this factor, up to ``LONGEST_S``. A new waiter resets the pause to ``SHORTEST_S``.
#: The factor is small to keep latency low: a pause is at most a quarter of the time already waited, plus ``SHORTEST_S``.
GROWTH: Final = 1.25
#: If the reader spends this many seconds on one read, or is this late in starting a read, another waiter takes over.
#: A ``Progress`` without a ``read`` function also uses this value, as the maximum length of a waiter's first sleep.
PATIENCE_S: Final = 1.0


class NotApplied(TimeoutError):
    """A wait timed out before a position was applied. If the last ``read`` failed, its exception is the ``__cause__``.

    Attributes:
        missing: A ``VersionVector`` of the positions that were not reached.
        waited: How long the wait took, in seconds.
    """

    __module__ = "flocktime.order"
    missing: VersionVector = VersionVector()
    waited: float = 0.0

    def __init__(self, message: str, **evidence: Any) -> None:
        super().__init__(message)
        self.__dict__.update(evidence)


class Poll:
    """Schedules the calls of the ``read`` function of a ``Progress``: which waiter reads which log, and when.

    A *waiter* is a thread or task that waits for a position. One waiter, the *reader*, polls the logs on behalf of all waiters.
    Times are seconds of a monotonic clock. The current time is passed in, so that tests need not sleep.
    """

    __slots__ = ("_at", "_ended", "_pause", "_reader", "_unread")

    def __init__(self) -> None:
        self._reader: object = None
        #: The time at which the next read is due. During a read, this is the time at which that read began.
        self._at = 0.0
        #: When the latest round ended. In a *round*, the reader reads each log that had a waiter when the round began.
        self._ended = -inf
        #: The length of the next pause between two rounds.
        self._pause = SHORTEST_S
        #: The logs that are still to be read in this round.
        self._unread: list[str] = []

    def join(self, waiter: object, now: float) -> None:
        """Add a waiter. It becomes the reader if there is none, or if it can read sooner than the current reader."""
        self._pause = SHORTEST_S
        at = max(now, self._ended + SHORTEST_S)
        if self._reader is None or at < self._at:
            self._reader, self._at = waiter, at

    def next(self, waiter: object, now: float, logs: Callable[[], Iterable[str]]) -> str | float:
        """Return the name of the log that ``waiter`` must read now, or the seconds to sleep before it calls ``next`` again."""
        if self._reader is None or now >= self._at + PATIENCE_S:
            self._reader = waiter
        if self._reader is not waiter:
            return self._at + PATIENCE_S - now
        if now < self._at:
            return self._at - now
        self._unread = self._unread or list(logs())
        self._at = now
        return self._unread.pop()

    def ended(self, now: float) -> None:
        """Record that a read has ended, successfully or not. After the last log of a round, schedule the next round."""
        if not self._unread:
            self._ended, self._at = now, now + self._pause
            self._pause = min(self._pause * GROWTH, LONGEST_S)

    def leave(self, waiter: object) -> bool:
        """Remove a waiter. Return ``True`` if no reader is left, in which case the caller must wake another waiter."""
        if self._reader is waiter:
            self._reader = None
        return self._reader is None


class Progress:
    """Tracks how far logs have been applied, and lets threads and tasks wait for a position (read-your-writes).

    All methods are thread-safe. A forked child starts with its parent's positions.

    Args:
        logs: The logs to wait for. Positions in other logs are treated as applied, and a warning is logged for the first
            ten such logs. ``None`` means all logs.
        read: A function that returns the current position of a log, or 0 if nothing is applied yet. Examples are
            ``pg_last_wal_replay_lsn()`` as a number, or a consumer group's committed offset. It is polled while a caller
            waits, and receives the log's name without a lane. For ``wait_until``, it must be thread-safe and should have
            its own timeout. For ``wait_until_async``, it must be a coroutine function. If it raises an exception, the callers
            keep waiting. Without ``read``, only ``advance`` updates positions.

    >>> progress = Progress()
    >>> progress.advance("orders/3", 1042)
    >>> progress.wait_until(VersionVector({"orders/3": 1040}), timeout=1)
    >>> progress.missing(VersionVector({"orders/3": 1043}))
    VersionVector({'orders/3': 1043})
    """

    __module__ = "flocktime.order"

    def __init__(self, logs: Iterable[str] | None = None, *, read: Callable[[str], Any] | None = None) -> None:
        if isinstance(logs, str):
            raise TypeError(f"logs must be an iterable of names, got {short_repr(logs)}")
        if read is not None and not callable(read):
            raise TypeError(f"read must be a function, not {type(read).__name__}")
        self._logs = None if logs is None else frozenset(logs)
        for log in self._logs or ():
            check_name(log)
            if "#" in log:
                raise ValueError(f"logs must contain log names without a '#lane' suffix, got {short_repr(log)}")
        self._skipped: set[str] = set()
        self._read = read
        self._positions: dict[str, int] = {}
        #: The dictionary that ``advance`` writes to. ``BufferProgress`` replaces it with a separate dictionary.
        self._advanced = self._positions
        #: The number of positions at which ``_limit_memory`` starts its next sweep, or 0 during a sweep.
        self._many = MANY
        self._unexamined: list[str] = []
        #: For each log, the greatest position among the lanes that ``_limit_memory`` has dropped.
        self._forgotten: dict[str, int] = {}
        self._errors: dict[str, Exception] = {}
        self._start_waiting()
        _all.add(self)

    def _start_waiting(self) -> None:
        self._lock = threading.RLock()  # Reentrant, because a signal handler may call a method while the lock is held.
        #: Maps each log or lane to its waiters, as a sorted list of ``(needed position, id(waker), waker)``. The id breaks ties.
        self._waiting: dict[str, list[tuple[int, int, Waker]]] = {}
        self._poll = Poll()

    def advance(self, log: str, position: int) -> None:
        """Record that a log or lane has been applied up to ``position``. A position below the current position is ignored.

        Raises:
            InvalidVersionVector: The name or the position is invalid.
            TypeError: An argument has the wrong type.
        """
        check_name(log)
        position = check_position(log, position, 0)
        with self._lock:
            if position > self._advanced.get(log, 0):
                # Wake the waiters first, because a signal handler may raise between these two statements. If the position were
                # already stored, a retry of this call would skip the wake-up.
                self._wake_waiters(log, position)
                self._advanced[log] = position
                # A ``BufferProgress`` skips this step, because its ``CausalBuffer`` calls ``drop_covered_lanes``.
                if self._advanced is self._positions:
                    self._limit_memory()

    def _limit_memory(self) -> None:
        """Forget the lanes that are covered by the position of their log.

        For example, ``orders#17`` at position 40 is redundant once ``orders`` has reached 40.

        A sweep over all positions starts once their number has doubled since the last sweep, and is at least ``MANY``. The sweep
        is spread over several calls, each of which examines at most ``EXAMINED`` positions.
        """
        if len(self._positions) < self._many:
            return
        if self._many:
            self._unexamined = list(self._positions)
            self._many = 0
        names, self._unexamined[-EXAMINED:] = self._unexamined[-EXAMINED:], ()
        for name in names:
            log, position = log_of(name), self._positions.get(name, 0)
            if name != log and self._positions.get(log, 0) >= position:
                self._forgotten[log] = max(position, self._forgotten.get(log, 0))
                self._positions.pop(name, None)
        if not self._unexamined:
            self._many = max(MANY, 2 * len(self._positions))

    def missing(self, past: VersionVector) -> VersionVector:
        """Return the positions in ``past`` that are not applied yet. The result is empty if all are applied."""
        if not isinstance(past, VersionVector):
            raise TypeError(f"past must be a VersionVector, not {type(past).__name__}")
        return VersionVector._of(
            {
                name: position
                for name, position in past.items()
                if not covers(self._positions, name, position) and self._has(log_of(name))
            }
        )

    def _has(self, log: str) -> bool:
        """Return whether this object tracks a log. Warn about the first few untracked logs, which may be misspelt."""
        if self._logs is None or log in self._logs:
            return True
        if log not in self._skipped and len(self._skipped) < MAX_WARNINGS:
            self._skipped.add(log)
            logger().warning(
                "not waiting for the log %s, which is not among the logs of this Progress. Check the spelling of its name.",
                short_repr(log),
            )
        return False

    def wait_until(self, past: VersionVector, timeout: float | timedelta | None) -> None:
        """Block until every position in ``past`` has been applied.

        Args:
            past: The positions to wait for.
            timeout: The maximum wait, in seconds or as a ``timedelta``. ``None`` waits forever. With 0, ``read`` is not called.

        Raises:
            NotApplied: A position was not reached within the timeout. If ``read`` is a coroutine function, every read
                fails, and the ``__cause__`` is a ``TypeError``.
            ValueError: ``timeout`` is out of range.
            TypeError: An argument has the wrong type.
        """
        deadline = _deadline(timeout)
        if not self.missing(past):
            return
        wakes: queue.SimpleQueue[None] = queue.SimpleQueue()
        wake = partial(wakes.put, None)
        try:
            self._join(wake)
            while (turn := self._next(wake, past, deadline)) is not None:
                if isinstance(turn, str):
                    self._read_now(turn)
                else:
                    with suppress(queue.Empty):
                        take(wakes, turn)
        finally:
            self._leave(wake, past)

    async def wait_until_async(self, past: VersionVector, timeout: float | timedelta | None) -> None:
        """Like ``wait_until``, but without blocking the event loop. ``read``, if given, must be a coroutine function."""
        deadline = _deadline(timeout)
        if not self.missing(past):
            return
        import asyncio  # Imported late, because asyncio is slow to import.

        loop, woken = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with suppress(RuntimeError):  # If the event loop is closed, there is no task left to wake.
                loop.call_soon_threadsafe(woken.set)

        try:
            self._join(wake)
            while (turn := self._next(wake, past, deadline)) is not None:
                if isinstance(turn, str):
                    await self._read_async(turn, deadline.left())
                else:
                    with suppress(TimeoutError):
                        async with asyncio.timeout(turn):
                            await woken.wait()
                    woken.clear()
        finally:
            self._leave(wake, past)

    def _join(self, wake: Waker) -> None:
        with self._lock:
            self._poll.join(wake, monotonic())

    def _next(self, wake: Waker, past: VersionVector, deadline: Deadline) -> str | float | None:
        """Return a waiter's next step: the name of a log to read, the seconds to sleep, or ``None`` if ``past`` is applied.

        Every sleep has a timeout, because an exception from a signal handler may prevent a wake-up. Without ``read``, the
        timeout grows with the time already waited, so that thousands of long waits do not keep the CPU busy.
        """
        with self._lock:
            self._unwatch(wake, past)
            left, missing = deadline.left(), self.missing(past)
            if not missing:
                return None
            if left == 0:
                raise self._not_applied(missing, deadline.waited())
            # Without `read`, it is enough to watch one missing position, because the waiter checks all of them when it wakes.
            for name, position in missing.items() if self._read else [*missing.items()][-1:]:
                for each in {name, log_of(name)}:
                    insort(self._waiting.setdefault(each, []), (position, id(wake), wake))
            # If a position advanced just before this waiter registered, the waiter has missed its wake-up.
            if len(self.missing(past)) < len(missing):  # Recheck, as a ``CausalBuffer`` advances without the lock.
                return 0.0
            turn: str | float = max(PATIENCE_S, deadline.waited())
            if self._read is not None:
                turn = self._poll.next(wake, monotonic(), self._unread)
            return turn if left is None or isinstance(turn, str) else min(turn, left)

    def _unread(self) -> list[str]:
        """Return the logs that at least one caller is waiting for."""
        return [name for name in self._waiting if "#" not in name]

    def _unwatch(self, wake: Waker, past: VersionVector) -> None:
        for name, position in past.items():
            for each in {name, log_of(name)}:
                waiters = self._waiting.get(each, [])
                index = bisect_left(waiters, (position, id(wake)))
                if index < len(waiters) and waiters[index][2] is wake:
                    del waiters[index]
                if not waiters:
                    self._waiting.pop(each, None)

    def _leave(self, wake: Waker, past: VersionVector) -> None:
        with self._lock:
            self._unwatch(wake, past)
            for log in [*self._errors]:  # Iterate over a copy, because other threads add errors without the lock.
                if log not in self._waiting:
                    self._errors.pop(log, None)
            if self._read and self._poll.leave(wake) and (waiters := next(iter(self._waiting.values()), None)):
                waiters[0][2]()

    def _wake_waiters(self, log: str, position: int) -> None:
        """Wake and unregister the waiters that need ``position`` or an earlier position of this log or lane.

        A waiter registers again if it must keep waiting.
        """
        with self._lock:
            waiters = self._waiting.get(log, [])
            count = bisect_left(waiters, (position + 1,))
            for wake in {wake for _, _, wake in waiters[:count]}:
                wake()
            del waiters[:count]
            if not waiters:
                self._waiting.pop(log, None)

    def _read_now(self, log: str) -> None:
        assert self._read is not None
        try:
            self._learn(log, self._read(log))
        except Exception as error:
            raise_interrupt(error)
            self._errors[log] = error
        self._read_ended()

    async def _read_async(self, log: str, left: float | None) -> None:
        import asyncio

        assert self._read is not None
        try:
            async with asyncio.timeout(left) as limit:
                self._learn(log, await self._read(log))
        except Exception as error:
            if limit.expired():
                return
            raise_interrupt(error)
            self._errors[log] = error
        self._read_ended()

    def _learn(self, log: str, position: Any) -> None:
        self.advance(log, position)
        self._errors.pop(log, None)

    def _read_ended(self) -> None:
        with self._lock:
            self._poll.ended(monotonic())

    def _not_applied(self, missing: VersionVector, waited: float) -> NotApplied:
        log, needed = next(iter(missing.items()))
        reached = max(self._positions.get(log, 0), self._positions.get(log_of(log), 0))
        more = f", and {len(missing) - 1} more" if len(missing) > 1 else ""
        message = f"not applied after {waited:.3f} s: {short_repr(log)} is at {reached}, and {needed} is needed{more}"
        failed = next((log_of(name) for name in missing if log_of(name) in self._errors), None)
        # Use ``get``, because a thread whose read has just succeeded removes the error without the lock.
        cause = None if failed is None else self._errors.get(failed)
        if cause is not None:
            message += f". The last read of {short_repr(failed)} has failed: {type(cause).__name__}: {cause}"
        error = NotApplied(message, missing=missing, waited=waited)
        error.__cause__ = cause
        return error


class BufferProgress(Progress):
    """The ``Progress`` of a ``CausalBuffer``.

    The buffer's thread writes to ``positions`` without the lock, so no other thread may write to that dictionary. Any thread may
    call ``advance``, which therefore writes to ``news`` instead. The buffer later moves those entries to ``positions``.

    The members that this class adds are meant only for the buffer. What the buffer reads for each message is a plain attribute,
    to avoid the cost of a call.

    Attributes:
        positions: The applied position of each log and lane.
        news: The positions that were passed to ``advance``, and that the buffer has not processed yet.
        waiters: The callers that wait, by log or lane. While this is empty, the buffer need not call ``wake``.
    """

    def __init__(self, logs: Iterable[str] | None, has_unapplied: Callable[[str, int], bool]) -> None:
        super().__init__(logs)
        self._has_unapplied = has_unapplied
        self._advanced = self.news = dict[str, int]()
        self.positions = self._positions

    def _start_waiting(self) -> None:
        super()._start_waiting()
        self.waiters = self._waiting  # This is not in ``__init__``, because a forked child replaces the dictionary.

    def missing(self, past: VersionVector) -> VersionVector:
        # Check ``news`` before ``_positions``. In the opposite order, both checks could miss an entry that the buffer moves from
        # ``news`` to ``_positions`` in between.
        # Do not copy ``news``, because that would take the dictionary's internal lock on free-threaded Python.
        if self.news and isinstance(past, VersionVector):
            past = VersionVector._of({log: needed for log, needed in past.items() if not self._news_cover(log, needed)})
        return super().missing(past)

    def _news_cover(self, log: str, needed: int) -> bool:
        """Return whether ``news`` has an entry that covers a position, and that the buffer will not postpone."""
        for name in (log, log_of(log)):
            if (position := self.news.get(name, 0)) >= needed and not self._has_unapplied(name, position):
                return True
        return False

    def forget(self, log: str, position: int) -> None:
        """Remove an entry from ``news`` after the buffer has applied it. Keep the entry if the log has advanced again."""
        with self._lock:
            if self.news.get(log) == position:
                del self.news[log]

    def missing_without_news(self, past: VersionVector) -> VersionVector:
        """Like ``missing``, but ignore the positions that the buffer has not processed yet."""
        return super().missing(past)

    def tracks(self, log: str) -> bool:
        """Return whether the buffer accepts the messages of a log."""
        return self._logs is None or log in self._logs

    def wake(self, log: str, position: int) -> None:
        """Wake the callers that wait for a log or lane, after the buffer has raised its entry in ``positions``."""
        self._wake_waiters(log, position)

    def drop_covered_lanes(self) -> int:
        """Drop some lanes that their log's position covers. Return the size of ``positions`` at which to call this again."""
        self._limit_memory()
        return self._many

    def dropped_up_to(self, log: str) -> int:
        """Return the greatest position among the dropped lanes of a log, or 0 if no lane was dropped."""
        return self._forgotten.get(log, 0)


def _deadline(timeout: float | timedelta | None) -> Deadline:
    return Deadline(None if timeout is None else seconds("timeout", timeout, 0))


#: All instances in this process. A forked child must replace their locks, and drop the parent's waiters.
_all: WeakSet[Progress] = WeakSet()


def _entered_child() -> None:
    for progress in _all:
        progress._start_waiting()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_entered_child)
