"""The background thread that appends a writer's events, and the hooks that wait for it before a fork and at shutdown."""

from __future__ import annotations

import _thread
import atexit
import math
import os
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flocktime._process import shutdown
from flocktime._process.log import is_due, logger
from flocktime._process.monotonic import monotonic
from flocktime.events import BufferClosed, BufferEmpty, BufferFull, EventBuffer, ForkedBuffer
from flocktime.stream.redis._client import RETRY_S, address_of, explain_mistake, leave_replica, unlock_after_fork
from flocktime.stream.redis._scripts import BATCH_BYTES, BATCH_ENTRIES
from flocktime.stream.redis._writing.chain import Chain
from flocktime.stream.redis._writing.dropped import close_if_dropped
from flocktime.stream.redis._writing.workers import (
    allows_idle_calls,
    call_at_worker_exit,
    call_before_own_sigterm,
    call_before_pool_result,
    forks_without_hooks,
    start_thread,
)

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

#: How long the sender waits for further events before it sends a batch.
LINGER_S: Final = 0.01
#: How often an idle sender checks that Redis still has the recent batches.
CHECK_S: Final = 5.0
#: After this time without a batch, the sender tests its connection before it uses that connection.
IDLE_S: Final = 30.0
#: How long the process waits for Redis to acknowledge its buffered events: at an exit or another orderly stop,
#: and before a fork.
EXIT_S: Final = 5.0
FORK_S: Final = 1.0

_senders: set[Sender] = set()
fork_generation: Final = EventBuffer._generation


def current_process() -> int:
    """Return a number that distinguishes this process from all of its ancestors.

    The process id is not enough, because a descendant can get the id of an ancestor that has ended. The fork generation is not
    enough either, because the pure Python backend misses a fork that runs no hooks.
    """
    return fork_generation() * 2**32 + os.getpid()


class Sender:
    """Appends the events of a buffer until it is closed."""

    def __init__(self, client: Client, stream: str, buffer: EventBuffer[str], resend: bool) -> None:
        self.client = client
        self.buffer = buffer
        self.process = current_process()
        #: The two parts of ``process``, which ``push`` compares because that is cheaper than calling ``current_process``.
        self.process_id = os.getpid()
        self.generation = fork_generation()
        self._stream = stream
        self._chain = Chain(client, stream, resend)
        #: Whether this sender was started in uWSGI's master process. That process forks without running Python's fork hooks, so
        #: ``_before_fork`` cannot wait for the sender. Instead, each ``push`` waits up to ``FORK_S`` until its event is sent.
        #: Other programs only read this flag in ``push``, which is cheaper than calling ``forks_without_hooks``.
        self.is_preloaded = forks_without_hooks()
        self._acknowledged = 0
        #: The value of ``_acknowledged`` when ``flush_or_give_up`` last began a wait that was in vain.
        self._given_up_at: int | None = None
        self._is_checking = False
        #: The latest error of the current request, if any.
        self._error: str | None = None
        #: The monotonic time at which the current request was first sent, or infinity between requests.
        self._sent_at = math.inf
        #: The monotonic time of the latest attempt to send a batch. The first batch counts as following an idle period, because
        #: the program may have opened the client's connection long ago.
        self._attempted_at = -math.inf
        self._progress = threading.Condition()
        self._hurry = threading.Event()
        self._thread_id: int | None = None
        start_thread(self._run)
        _senders.add(self)
        shutdown.at_end.add(_before_stop)
        call_before_own_sigterm(_before_stop)
        call_before_pool_result(_before_stop)
        call_at_worker_exit(_before_exit, self.process)

    def flush(self, timeout_s: float) -> None:
        # The sender's own thread gets here if it logs a message and the logging handler calls ``flush``. That thread must not
        # wait for itself.
        if _thread.get_ident() == self._thread_id:
            return
        if missing := self.wait(timeout_s, during_outage=True):
            raise TimeoutError(
                f"Redis has not acknowledged {missing:,} events for {self._stream!r} within {timeout_s:.3g} s"
                f"{self.latest_error()}"
            )

    def flush_or_give_up(self, timeout_s: float) -> None:
        """Flush before the process may be ended. After a timeout, log an error, and remember the outage."""
        acknowledged = self._acknowledged
        try:
            self.flush(timeout_s)
        except TimeoutError as error:
            self._given_up_at = acknowledged
            logger("flocktime.stream").error("the application is stopping, so events may be lost: %s", error)

    def is_given_up(self) -> bool:
        """Whether Redis has acknowledged no event since ``flush_or_give_up`` began to wait in vain."""
        return self._given_up_at == self._acknowledged

    def wait(self, timeout_s: float, *, during_outage: bool) -> int:
        """Wait until Redis has acknowledged the events that were pushed so far, and return how many remain unacknowledged.

        The wait lasts at most ``timeout_s``. If ``during_outage`` is true, an outage does not end the wait.

        Before a fork, pass ``during_outage=False``, which has two effects. First, the wait includes a running ``_check``, so
        that no request is running at the fork. Second, an outage ends the wait, so that an unreachable Redis does not delay
        every fork. An outage means that the current request has failed, or has already been running for ``FORK_S``.
        """
        stats = self.buffer.stats()
        pushed = stats.pushed - stats.rejected

        def is_over() -> bool:
            if during_outage:
                return self._acknowledged >= pushed
            is_outage = self._error is not None or monotonic() - self._sent_at >= FORK_S
            return is_outage or (self._acknowledged >= pushed and not self._is_checking)

        self._hurry.set()
        with self._progress:
            self._progress.wait_for(is_over, timeout_s)
        return max(pushed - self._acknowledged, 0)

    def latest_error(self) -> str:
        """Return a sentence about the latest error, to append to an error message. It is empty if there was no error."""
        return f". The latest error was: {self._error}" if self._error else ""

    def warn_of_backlog(self, capacity: int) -> None:
        """Log that the buffer is at least half full, at most once a minute."""
        if is_due((self._chain.key, "backlog"), 60):
            self._warn(
                "the writer's buffer for %r is half full: %d events are waiting for Redis, and push raises BufferFull at %d. "
                "Check Redis and the network, call flush() between large batches, or raise the capacity%s",
                self._stream,
                len(self.buffer),
                capacity,
                self.latest_error(),
            )

    def destination(self) -> object:
        """Return a value that is equal for all senders that append to the same stream of the same server."""
        return address_of(self.client), self._stream

    def _run(self) -> None:
        self._thread_id = _thread.get_ident()
        # Under gevent, this loop is a greenlet, so it survives a fork. The check of the process ends the child's copy.
        with suppress(BufferClosed, ForkedBuffer):
            while self.process == current_process():
                try:
                    self._take_batches()
                    self._append()
                except BufferEmpty:
                    self._check()
        _senders.discard(self)

    def _take_batches(self) -> None:
        """Move the events of the next request from the buffer to the chain. After a failure, the chain may still have some."""
        if not self._chain.waiting:
            self._chain.add(self._next_batch())
        while len(self.buffer) and self._chain.wants_more():
            self._chain.add(self._next_batch())

    def _next_batch(self) -> list[str]:
        """Wait for events, and return them as the lines of one batch.

        Raise ``BufferEmpty`` if no event has arrived by the time that ``_check`` is due.
        """
        needs_check = self._chain.is_at_risk and allows_idle_calls()
        timestamp, event = self.buffer.pop(timeout=CHECK_S if needs_check else None)
        lines = [f"{timestamp!s} {event}"]
        size = len(event)
        if not len(self.buffer) and not self._chain.waiting:
            self._hurry.wait(LINGER_S)
            self._hurry.clear()
        for _ in range(min(len(self.buffer), BATCH_ENTRIES - 1)):
            if size >= BATCH_BYTES:
                break
            timestamp, event = self.buffer.pop()
            lines.append(f"{timestamp!s} {event}")
            size += len(event)
        return lines

    def _check(self) -> None:
        """Check that Redis still has the recent batches, so that an idle writer detects a failover too.

        A failed check is not logged, because no event is waiting.
        """
        self._sent_at = monotonic()
        self._is_checking = True
        try:
            self._test_idle_connection()  # The process may have been suspended since the previous check, as on AWS Lambda.
            self._chain.append()
        except Exception as error:
            leave_replica(self.client, error)
        self._sent_at = math.inf
        self._is_checking = False
        self._report(0, None)

    def _append(self) -> None:
        self._sent_at = monotonic()
        while self.process == current_process():
            try:
                self._test_idle_connection()
                acknowledged = self._chain.append()
            except Exception as error:
                self._attempted_at = monotonic()
                reason = explain_mistake(error, self._stream, self._chain.key) or f"{type(error).__name__}: {error}"
                self._error = reason
                if is_due(self._chain.key, 30):
                    self._warn("cannot append to %r, retrying: %s", self._stream, reason)
                leave_replica(self.client, error)
                # Call ``_report`` only after logging and disconnecting. It wakes any thread that is waiting to fork, and the
                # fork must not happen during those operations.
                self._report(0, reason)
                time.sleep(RETRY_S)
            else:
                self._attempted_at = monotonic()
                self._sent_at = math.inf
                self._report(acknowledged, None)
                return

    def _warn(self, message: str, *arguments: object) -> None:
        # A logging handler can push this warning to the same full buffer. That must neither end the thread nor fail a ``push``.
        with suppress(BufferFull):
            logger("flocktime.stream").warning(message, *arguments)

    def _test_idle_connection(self) -> None:
        if monotonic() - self._attempted_at >= IDLE_S:
            close_if_dropped(self.client, self._stream)

    def _report(self, acknowledged: int, error: str | None) -> None:
        with self._progress:
            self._acknowledged += acknowledged
            self._error = error
            self._progress.notify_all()


def _own_senders() -> list[Sender]:
    return [sender for sender in _senders.copy() if sender.process == current_process()]


@atexit.register
def _before_exit() -> None:
    deadline = monotonic() + EXIT_S
    for sender in _own_senders():
        try:
            sender.flush(max(deadline - monotonic(), 0))
        except TimeoutError as error:
            # Both ``atexit`` and a hook of ``call_at_worker_exit`` may call this function. Forget the sender, so that the second
            # call does not wait for it again.
            _senders.discard(sender)
            logger("flocktime.stream").error("the process is exiting, so events may be lost: %s", error)


def _before_stop() -> None:
    """Wait for the buffered events, because the process may end without ``atexit``. Wait only once in each outage.

    A pool can run thousands of tasks, and a test suite without Redis hundreds of lifespans, each perhaps with a new ``Writer``.
    """
    deadline = monotonic() + EXIT_S
    senders = _own_senders()
    unreachable = [sender.destination() for sender in senders if sender.is_given_up()]
    for sender in senders:
        if sender.destination() not in unreachable:
            sender.flush_or_give_up(max(deadline - monotonic(), 0))


def _before_fork() -> None:
    """Wait up to ``FORK_S`` until the buffered events are sent and no request is running.

    The events must be sent first, because a daemonising parent exits after the fork without running ``atexit``, and would lose
    them. No request may be running, because under gevent that request would continue in both processes.
    """
    deadline = monotonic() + FORK_S
    for sender in _own_senders():
        sender.wait(max(deadline - monotonic(), 0), during_outage=False)


def _after_fork() -> None:
    for sender in _senders.copy():
        unlock_after_fork(sender.client)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=_after_fork)
