"""The handlers that write the records of all threads in timestamp order."""

from __future__ import annotations

import atexit
import logging
import os
import queue
import sys
import threading
import time
import weakref
from collections.abc import Iterable
from contextlib import nullcontext, suppress
from itertools import count, islice
from logging.handlers import MemoryHandler, QueueHandler
from typing import TYPE_CHECKING, Any, Final

from flocktime import ClockError
from flocktime._process.celery_exit import call_at_celery_exit
from flocktime._process.deadline import Deadline
from flocktime._process.log import is_due
from flocktime._process.monotonic import monotonic
from flocktime.events import BufferClosed, BufferFull, EventBuffer
from flocktime.events._waiting import Waker, wait
from flocktime.integrations._shared.carriers import clock_and_flock
from flocktime.integrations._shared.notices import report
from flocktime.integrations.logging._drafts import Draft, formatted
from flocktime.integrations.logging._handler_lists import checked_handlers
from flocktime.integrations.logging._records import keep_timestamp, stamp
from flocktime.integrations.logging._stamping import (
    report_clock_error,
)

if TYPE_CHECKING:
    from types import FrameType

    from flocktime import Clock, Flock, Timestamp


#: ``buffer``: the one whose records this thread hands on; ``held``: locks during its fork; ``outer``: for each
#: ``TimestampHandler`` that is writing a record, this one and those that the thread has logged meanwhile.
_local = threading.local()

# A child that is forked while a thread writes to a stream can never use that stream: its copy stays locked by a thread that does
# not exist there. So a fork waits for the handlers, and they wait for the fork. Both go on after the deadline, because a handler
# may wait for the thread that forks, and another function that runs before the fork may wait for a handler.
_FORK_S: Final = 5.0
_deadline = 0.0  # of the latest fork
_writing: set[Any] = set()  # a lock for each ``_Writer``, which holds it while it calls handlers

#: ``dictConfig`` closes handlers while it holds a lock that a handler may need to finish its record. So ``close`` gives up after
#: this time, and the thread writes the rest.
_CLOSE_S: Final = 5.0
#: A handler may log for each record that it writes. So one record leads to a limited number of others.
_MAX_INNER: Final = 1000
#: A record without a timestamp that is older than this has waited in a buffer.
_MAX_AGE_S: Final = 1.0
#: Behind a queue every record is late, so a sample is enough. The check would add a tenth to the time of a log line.
_CHECK_EVERY: Final = 16
_at_exit = False  # records are now written at once, because a thread would end with the interpreter
_buffered: set[weakref.ref[EventBufferHandler]] = set()  # all handlers with handlers of their own
_finalizer: Any = None  # of a process that ``multiprocessing`` has started
_end: _End | None = None  # that of all handlers; ``None`` once ``logging`` has closed it


def _thread() -> threading.local:
    """The variables of this thread, or of this greenlet if gevent has replaced ``threading.local``, even after this import."""
    global _local
    if not isinstance(_local, threading.local):
        _local = threading.local()
    return _local


def _left() -> float:
    return max(0.0, _deadline - monotonic())


def _before_fork() -> None:
    global _deadline
    _deadline, _thread().held = monotonic() + _FORK_S, []
    for lock in _writing.copy():  # in one step, unlike tuple()
        if lock.acquire(timeout=_left()):
            _thread().held.append(lock)


def _after_fork() -> None:
    for lock in getattr(_thread(), "held", ()):
        lock.release()


def _after_fork_in_child() -> None:
    _after_fork()
    _writing.clear()  # their threads do not exist here
    for handler in _alive():
        handler._forget_thread()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork_in_child)


def _alive() -> list[EventBufferHandler]:
    return [handler for reference in _buffered.copy() if (handler := reference()) is not None]


@atexit.register
def _finish(**_: object) -> None:
    """Write what is left, and all further records at once."""
    global _at_exit
    _at_exit = True
    for handler in _alive():
        handler._end_thread()
        handler._write_present()


class _End(logging.Handler):
    """Closes all handlers in ``logging.shutdown``, which does not know those that were created before ``dictConfig``."""

    def close(self) -> None:
        global _end
        _end = None  # ``dictConfig`` forgets this one too
        for handler in _alive():
            handler.close()
        super().close()


class _Handler(logging.Handler):
    """Reports an error of the clock in one line, once, because it concerns all records. Other errors have their traceback."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802  # the name of logging
        """Report the current error on ``sys.stderr``, unless ``logging.raiseExceptions`` is false."""
        error = sys.exception()
        if isinstance(error, ClockError):
            report_clock_error(error)
        else:
            super().handleError(record)


class TimestampHandler(_Handler):
    """A logging handler that timestamps each record and passes it to other handlers.

    Both steps happen under one lock. Each log file is therefore sorted by timestamp, whichever threads and loggers write to it,
    and a record has the same timestamp in all files. If ``handlers`` log something themselves, it is written after the current
    record.

    A record that already has a timestamp, for example from ``stamp_logs``, keeps it. If this handler is behind a queue or a
    ``MemoryHandler``, also call ``stamp_logs``. Otherwise, records are timestamped too late, and a warning is printed on
    ``sys.stderr``.

    If the clock cannot issue a timestamp, the record is written with ``None`` instead, and ``handleError`` reports the error
    once.

    With Celery, set ``app.conf.worker_hijack_root_logger = False``, because a worker otherwise removes the root logger's
    handlers. In ``dictConfig``, declare the handler like this::

        {
          "()": "flocktime.integrations.logging.TimestampHandler",
          "clock": "ext://clocks.clock",
          "handlers": ["cfg://handlers.file"]
        }

    Args:
        clock: the clock of this process, or its flock.
        handlers: the handlers that write the records, subject to their own levels. In ``dictConfig``, you can use references such
            as ``"cfg://handlers.file"``. By default, records are written to ``sys.stderr``.

    >>> from flocktime import Clock
    >>> handler = TimestampHandler(Clock(), [logging.FileHandler("service.log", delay=True)])
    >>> logging.basicConfig(format="%(flocktime)s %(message)s", handlers=[handler])
    """

    def __init__(self, clock: Clock | Flock, handlers: Iterable[logging.Handler] | None = None) -> None:
        super().__init__()
        self._clock, _ = clock_and_flock(clock)
        self._handlers: list[logging.Handler] = (
            [logging.StreamHandler()] if handlers is None else checked_handlers(handlers)
        )
        self._without_format = [handler for handler in self._handlers if handler.formatter is None]
        self._stamped = count()

    def setFormatter(self, fmt: logging.Formatter | None) -> None:  # noqa: N802  # the name of logging
        """Set the formatter of this handler, and of all wrapped handlers that had no formatter when it was created."""
        super().setFormatter(fmt)
        for handler in self._without_format:
            handler.setFormatter(fmt)

    def emit(self, record: logging.LogRecord) -> None:
        """Timestamp a record unless it already has a timestamp, and pass it to the wrapped handlers."""
        if not keep_timestamp(record):
            if next(self._stamped) % _CHECK_EVERY == 0:
                _warn_if_late(self, record)
            try:
                stamp(record, self._clock._now_automatic())
            except Exception:
                stamp(record, None)
                self.handleError(record)
        outer = vars(_thread()).setdefault("outer", {})
        if self in outer:
            outer[self].append(record)
            return
        inner: list[logging.LogRecord] = []  # what is logged meanwhile
        outer[self] = inner
        try:
            _handle(record, self._handlers)
            if inner:
                for each in islice(inner, _MAX_INNER - 1):
                    _handle(each, self._handlers)
        finally:
            del outer[self]


class EventBufferHandler(_Handler):
    """A logging handler that pushes records into an ``EventBuffer``, from which a background thread can write them.

    Like ``logging.handlers.QueueHandler``, it formats the message before it enqueues the record. A record that already has a
    timestamp, for example from ``stamp_logs``, keeps it. Other records get their timestamp from the buffer.

    Logging calls do not block, unless the buffer was created with ``overflow="block"``. If the buffer rejects a record,
    ``handleError`` is called. However, if one of ``handlers`` makes a logging call and the full buffer rejects that record, the
    record is dropped silently.

    If the clock cannot issue a timestamp, ``handleError`` reports the error once, and ``handlers`` receive the record without a
    timestamp. Without ``handlers``, the record is lost, because the buffer rejects it.

    Like a ``FileHandler``, this handler resumes writing if it receives a record after ``close``. That matters because
    ``dictConfig``, ``fileConfig`` and ``uvicorn.run`` close all handlers, even handlers that stay attached.

    If you close the buffer, each later logging call passes its record to ``handlers`` directly. The records of different threads
    can then be out of order.

    While the interpreter exits, each record is written immediately. If your process ends by a signal, as uvicorn does after every
    shutdown, call ``flush`` first.

    A forked child process can log too. To make that safe, a fork waits up to 5 s for ``handlers`` to finish the current record.

    With ``overflow="block"``, a handler must not wait for another thread that logs. That thread may be waiting for room in the
    buffer, which causes a deadlock.

    Args:
        buffer: the event buffer. Its clock issues the timestamps.
        handlers: the handlers to which the background thread passes the records. If ``None``, no thread is started, and your
            program must dequeue the records itself.

    >>> from flocktime import EventBuffer
    >>> buffer = EventBuffer(10_000, overflow="drop_oldest")
    >>> handler = EventBufferHandler(buffer, [logging.FileHandler("service.log", delay=True)])
    >>> logging.getLogger("shop").addHandler(handler)
    """

    def __init__(self, buffer: EventBuffer, handlers: Iterable[logging.Handler] | None = None) -> None:
        super().__init__()
        self.buffer = buffer
        self._handlers = None if handlers is None else checked_handlers(handlers)
        self._forget_thread()
        if self._handlers is not None:
            _buffered.add(weakref.ref(self, _buffered.discard))
            self._start()

    def _forget_thread(self) -> None:
        """Begin anew, also in a forked child, where the buffer is empty and the thread does not exist."""
        self._turn = threading.RLock()  # held by the thread that takes out a record, until the record is written
        self._waker: Waker | None = None  # wakes the thread; ``None``: there is none, or it is ending

    def _start(self) -> None:
        """Have the records written: by a new thread or, if there can be none, by this one."""
        global _end, _finalizer
        if not _at_exit:
            _end = _end or _End()
            if not isinstance(self._turn, type(threading.RLock())):  # gevent has replaced the class meanwhile
                self._turn = threading.RLock()
            waker: Waker = queue.SimpleQueue()
            replaced, self._waker = self._waker, waker
            if replaced is not None:  # Another caller has just started a thread too. Wake that thread, so that it ends.
                replaced.put(None)
            # Another thread may still be logging when the main one has ended. So this one must not keep the program running.
            thread = threading.Thread(target=self._write, args=(waker,), name="flocktime-logging", daemon=True)
            try:
                thread.start()
            except RuntimeError:  # too many threads
                self._waker = None
            else:
                multiprocessing = sys.modules.get("multiprocessing.process")
                is_child = multiprocessing is not None and multiprocessing.parent_process()
                if is_child and not (_finalizer and _finalizer.still_active()):
                    # Such a process ends without ``atexit``.
                    _finalizer = sys.modules["multiprocessing.util"].Finalize(None, _finish, exitpriority=0)
                call_at_celery_exit(_finish)
                return
        self._write_present()

    def _write(self, waker: Waker) -> None:
        """Write records until ``_end_thread`` is called or the buffer is closed, and no record is left."""

        def attempt() -> bool | None:
            closed = self.buffer.closed  # Read this first, as in ``EventBuffer._has``.
            if len(self.buffer):
                return True
            return False if self._waker is not waker or closed else None

        try:
            with _Writer(self.buffer, self._handlers, alone=True) as writer:
                while self._write_next(writer) or wait(self.buffer, "items", attempt, Deadline(None), waker):
                    pass
        except BaseException:
            if self._waker is waker:
                self._waker = None  # the next record starts another thread
                if len(self.buffer):  # with ``overflow="block"``, threads may wait for room, and then none comes
                    self._start()
            raise

    def _write_next(self, writer: _Writer) -> bool:
        """Write the oldest record. False: there is none, or another thread has not finished its record in time."""
        turn = self._turn
        if not turn.acquire(timeout=-1 if _at_exit else _CLOSE_S):
            return False
        try:
            taken = self.buffer.drain(1)
            for timestamp, record in taken:
                writer.write(timestamp, record)
            return bool(taken)
        finally:
            turn.release()

    def _write_present(self, *more: Any) -> None:
        """Write the records that are in the buffer now, and ``more``, in this thread. Wait for those that others are writing."""
        if getattr(_thread(), "buffer", None) is self.buffer:
            return  # called by a handler that has not finished its record
        with _Writer(self.buffer, self._handlers, alone=_at_exit) as writer:
            for _ in range(len(self.buffer) + 1):  # once more, to wait for the record that another thread is writing
                if not self._write_next(writer):
                    break
            for record in more:
                writer.write(_now(self, self.buffer.clock, record), record)

    def _end_thread(self) -> None:
        """End the thread once it has nothing to write. The next record starts another one."""
        waker, self._waker = self._waker, None
        if waker is not None:
            waker.put(None)

    def format(self, record: logging.LogRecord) -> str:
        """Return the formatted text of a record."""
        return formatted(self, record)

    def prepare(self, record: logging.LogRecord) -> Any:
        """Return the object to push into the buffer for a record. This is called once per record.

        You can override this method, which runs before the buffer issues the final timestamp. If the handler has a formatter,
        ``record.flocktime`` holds a slightly earlier, provisional timestamp during that call. A record that already has a
        timestamp, for example from ``stamp_logs``, keeps that timestamp.

        The handler then substitutes the final timestamp in the formatted line. It also updates each attribute of the record
        that is the timestamp itself, or a string that contains the timestamp's text or hexadecimal digits. Timestamps inside a
        dictionary or list are not updated, nor are other values that you derive from the provisional timestamp. Nothing is
        updated if ``prepare`` returns something other than a ``LogRecord``.
        """
        return QueueHandler.prepare(self, record)  # type: ignore[arg-type]  # it needs only the methods of Handler

    def _draft(self, record: logging.LogRecord) -> Draft:
        """``prepare`` for a format that may contain the timestamp, which the buffer issues only with the record's place."""
        stamp(record, None)
        early = getattr(self.prepare, "__func__", None) is not EventBufferHandler.prepare
        if early:
            with suppress(ClockError):  # ``push`` will report it
                stamp(record, self.buffer.clock.now())
        return Draft(record, self, early)

    def handle(self, record: logging.LogRecord) -> bool:
        """Filter and emit a record. This takes no lock, because ``close`` waits for a thread that may itself log."""
        passed = self.filter(record)
        if passed:
            self.emit(passed if isinstance(passed, logging.LogRecord) else record)  # A filter may replace the record.
        return passed  # type: ignore[return-value]  # logging.Handler also returns the record, although its stub says bool.

    def emit(self, record: logging.LogRecord) -> None:
        """Push a record into the buffer, and set ``record.flocktime`` for any handlers that run after this handler."""
        outer = getattr(_thread(), "buffer", None)
        hands_on = outer is self.buffer
        try:
            has_timestamp = keep_timestamp(record)
            if not has_timestamp:
                _warn_if_late(self, record)
            draft = None if has_timestamp or self.formatter is None else self._draft(record)
            prepared = self.prepare(record) if draft is None else draft.record
            with nullcontext() if draft is None else draft.lock:
                try:
                    # A thread that waits for room in the buffer that it empties itself would wait forever.
                    timestamp = self.buffer.push(prepared, timeout=0 if hands_on else None)
                    if not has_timestamp:
                        stamp(record, timestamp)
                except (BufferClosed, ClockError):
                    if self._handlers is None:
                        raise
                    self._write_present(prepared)  # the program has closed the buffer, or there are no timestamps
                    return
                if draft is not None:
                    # The writer waits for this text, so a formatter that logs must not wait for the writer.
                    _thread().buffer = self.buffer
                    try:
                        draft.finish(timestamp)
                    finally:
                        _thread().buffer = outer
            if self._handlers is not None and self._waker is None:
                self._start()
        except (BufferClosed, BufferFull):
            if not hands_on:
                self.handleError(record)
        except Exception:
            self.handleError(record)

    def flush(self) -> None:
        """Wait until ``handlers`` have written the records that are currently in the buffer, then flush them."""
        if self._handlers is not None:
            self._write_present()
            for handler in self._handlers:
                handler.flush()

    def close(self) -> None:
        """Wait until ``handlers`` have received all records, and stop the thread. A later record starts a new thread."""
        if self._handlers is not None:
            self._end_thread()
            self._write_present()
        super().close()


class _Writer:
    """A context in which this thread passes the records of a buffer to handlers, each according to its level.

    ``alone``: the thread runs no code of the program but handlers, so even a ``SystemExit`` or ``gevent.Timeout`` is theirs.
    """

    def __init__(self, buffer: EventBuffer, handlers: Iterable[logging.Handler] | None, alone: bool = False) -> None:
        self._buffer, self._handlers, self._lock = buffer, checked_handlers(handlers or ()), threading.RLock()
        self._alone = alone

    def __enter__(self) -> _Writer:
        self._outer = getattr(_thread(), "buffer", None)
        _thread().buffer = self._buffer
        _writing.add(self._lock)
        return self

    def __exit__(self, *_: object) -> None:
        _writing.discard(self._lock)
        _thread().buffer = self._outer

    def write(self, timestamp: Timestamp | None, record: Any) -> None:
        if isinstance(record, logging.LogRecord) and (draft := vars(record).get("_draft")) is not None:
            draft.finish(timestamp)  # the thread that logs has not
            stamp(record, timestamp)
        elif not keep_timestamp(record):
            stamp(record, timestamp)
        held = self._lock.acquire(blocking=False) or self._lock.acquire(timeout=_left())
        try:
            _handle(record, self._handlers, self._alone)
        finally:
            if held:
                self._lock.release()


def _now(handler: logging.Handler, clock: Clock, record: logging.LogRecord) -> Timestamp | None:
    """A timestamp for a record. If the clock fails, its error is reported, and the record has none."""
    try:
        return clock._now_automatic()
    except Exception:
        handler.handleError(record)
        return None


def _warn_if_late(handler: logging.Handler, record: logging.LogRecord) -> None:
    """Warn if a record without a timestamp has not come straight from its logger. Its effects may have timestamps already."""
    is_from_elsewhere = record.thread not in (None, threading.get_ident()) or record.process not in (None, os.getpid())
    is_late = is_from_elsewhere or time.time() - record.created > _MAX_AGE_S or _is_flushing_earlier_records()
    if is_late and is_due("late records"):
        report(
            f"{type(handler).__name__} receives log records late, probably from a queue or a MemoryHandler, "
            "so their timestamps are out of order. "
            "Call flocktime.integrations.logging.stamp_logs(clock) when the program starts"
        )


def _is_flushing_earlier_records() -> bool:
    """Return whether a ``MemoryHandler`` is calling us with records that it has held back.

    Only the stack shows this: the thread is the same, and a delay of a millisecond is enough to break the order.
    """
    frame: FrameType | None = sys._getframe(1)
    # Frames beyond the logger concern other records.
    while frame is not None and frame.f_code.co_name != "callHandlers":
        caller = frame.f_back
        if frame.f_code.co_name == "flush" and isinstance(memory := frame.f_locals.get("self"), MemoryHandler):
            is_in_logging_call = caller is not None and caller.f_code.co_name == "emit"
            return len(memory.buffer) > 1 or not is_in_logging_call
        frame = caller
    return False


def hand_on(buffer: EventBuffer, handlers: Iterable[logging.Handler]) -> None:
    """Pass the records in a buffer to handlers, until the buffer is closed and empty.

    Use this function if you created an ``EventBufferHandler`` without ``handlers``. Close the buffer before your program exits,
    even after an error.

    Args:
        buffer: the buffer that the ``EventBufferHandler`` pushes records into.
        handlers: the handlers that write the records, subject to their own levels.
    """
    with _Writer(buffer, handlers) as writer:
        for timestamp, record in buffer:
            writer.write(timestamp, record)


def _handle(record: logging.LogRecord, handlers: list[logging.Handler], alone: bool = False) -> None:
    for handler in handlers:
        if record.levelno >= handler.level:
            try:
                handler.handle(record)
            except BaseException as error:  # the next records must be written nevertheless
                if not isinstance(error, Exception) and (not alone or isinstance(error, KeyboardInterrupt)):
                    raise
                handler.handleError(record)
