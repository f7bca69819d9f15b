"""``Writer``: checks events, and passes them to the sender of the current process."""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Mapping
from datetime import timedelta
from typing import TYPE_CHECKING

from flocktime._backend import Clock, Timestamp
from flocktime._common.arguments import checked_bool, integer, seconds
from flocktime._process_clock import register_holder
from flocktime.events import BufferFull, EventBuffer
from flocktime.stream.redis._client import is_async, is_mock, warn_without_timeout
from flocktime.stream.redis._entries import to_json
from flocktime.stream.redis._scripts import checked_name
from flocktime.stream.redis._writing.sender import FORK_S, Sender, current_process, fork_generation
from flocktime.stream.redis._writing.workers import forks_without_hooks

if TYPE_CHECKING:
    import redis


class Writer:
    """A producer that timestamps events, and appends each event once to a Redis stream in the background.

    Create it at import time, and share it between threads. Each process that pushes gets its own ``EventBuffer`` and thread, also
    after a fork. The thread retries until Redis accepts the events. An orderly exit waits up to 5 s for the thread, also in
    a web server, a task queue or a ``multiprocessing.Pool``. **A killed process loses its buffered events**, and SIGTERM kills a
    program that does not handle it.

    Args:
        client: A synchronous client with a ``socket_timeout``, even if you use asyncio. A test can pass fakeredis or a mock.
        stream: The key of the stream, which any number of writers may share.
        clock: Your service's clock, such as the result of ``flocktime.instrument()``.
        capacity: The maximum number of buffered events per process, from 1 to ``2**24``. At half of it, a warning is logged.
        resend: If Redis loses acknowledged events in a failover, the writer sends the last 60 s of them again, up to 4 MiB.
            A query with an event time and ``lateness`` counts them in their original windows. A query that might count them
            twice gives them the aside reason ``"resent"`` instead. They get new ids and the field ``flocktime-resent``, so
            another program that saw the lost entries sees them twice. With ``False``, the writer only logs their number.

    Raises:
        TypeError, ValueError: An argument has an invalid type or value.

    >>> import flocktime, redis
    >>> events = Writer(redis.Redis(socket_timeout=5), "events", clock=flocktime.Clock())  # it connects after the first push
    >>> def pay(order):
    ...     events.push({"order": order, "step": "paid"})
    """

    __module__ = "flocktime.stream.redis"

    def __init__(
        self,
        client: redis.Redis | redis.RedisCluster,
        stream: str,
        *,
        clock: Clock,
        capacity: int = 100_000,
        resend: bool = True,
    ) -> None:
        if not is_mock(client) and is_async(client):
            raise TypeError("Writer sends from its own thread: pass a synchronous redis.Redis, even if you use asyncio")
        if not isinstance(clock, Clock):
            raise TypeError(f"clock must be a Clock, such as instrument() or flock.clock, not {type(clock).__name__}")
        self._client = client
        self._stream = checked_name("stream", stream)
        self._clock = clock
        self._resend = checked_bool("resend", resend)
        self._capacity = integer("capacity", capacity, 1, 2**24)
        #: Maps each process to its sender, so that a forked child starts its own sender. Resetting a single sender in a fork
        #: hook would not work, because some servers fork without running Python's hooks.
        self._senders: dict[int, Sender] = {}
        #: The sender of the latest ``push``. After a fork, it belongs to an ancestor.
        self._latest: Sender | None = None
        warn_without_timeout(client, stream)
        register_holder(self, "a Writer", lambda writer, clock: writer._clock is clock)

    def push(self, event: Mapping[str, object]) -> Timestamp:
        """Buffer an event and return its timestamp, which queries read as the column ``"flocktime"``.

        It never waits for Redis, except for up to 1 s in uWSGI's master.

        Args:
            event: A dictionary whose JSON has at most 1 MiB and 100 levels. You can modify it after the call. Dates, times,
                a ``UUID``, ``Decimal`` or ``Timestamp`` become text, an ``Enum`` its value, and a dataclass a dictionary.
                For queries, the new timestamp replaces a field ``"flocktime"``, so an event that you push again counts as new.

        Raises:
            TypeError, ValueError: JSON cannot represent the event, or the event is too large.
            BufferFull: ``capacity`` events are waiting for Redis. This event was not buffered.
            ClockError: The clock cannot issue a timestamp.
        """
        text = to_json(event)
        sender = self._latest
        if sender is None or sender.process_id != os.getpid() or sender.generation != fork_generation():
            sender = self._senders.get(current_process()) or self._start()
            self._latest = sender
        try:
            timestamp = sender.buffer.push(text)
        except BufferFull:
            raise BufferFull(
                f"{self._capacity:,} events for {self._stream!r} are waiting for Redis, which is the writer's capacity. "
                f"Check Redis, call flush() between large batches, or raise the capacity{sender.latest_error()}",
                capacity=self._capacity,
                events=[event],
            ) from None
        if 2 * len(sender.buffer) >= self._capacity:
            sender.warn_of_backlog(self._capacity)
        if sender.is_preloaded and forks_without_hooks():
            sender.wait(FORK_S, during_outage=False)
        return timestamp

    def flush(self, timeout: float | timedelta = 5) -> None:
        """Wait until Redis has acknowledged all events that this process has pushed so far.

        With asyncio, use ``await asyncio.to_thread(writer.flush)``.

        Raises:
            TimeoutError: ``timeout`` seconds have passed. The writer keeps trying, so do not push the events again.
        """
        timeout_s = seconds("timeout", timeout, 0)
        if sender := self._senders.get(current_process()):
            sender.flush(min(timeout_s, threading.TIMEOUT_MAX))

    def _start(self) -> Sender:
        new = Sender(self._client, self._stream, EventBuffer(self._capacity, clock=self._clock), self._resend)
        sender = self._senders.setdefault(current_process(), new)
        if sender is not new:  # Another thread has started a sender first.
            new.buffer.close()
        weakref.finalize(self, new.buffer.close).atexit = False
        return sender
