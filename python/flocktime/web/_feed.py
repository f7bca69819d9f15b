"""``EventFeed``: a service's latest events, as server-sent events for any number of browsers.

A reader's only state is its position: the last timestamp that it received, as hexadecimal digits, which sort like timestamps.
Resuming after a lost connection therefore works like any other read, and a slow reader uses no memory here.
"""

from __future__ import annotations

import json
import signal
import time
from bisect import bisect_right
from collections import OrderedDict
from collections.abc import AsyncIterator, Iterable, Mapping
from datetime import date
from functools import cache
from hashlib import blake2b
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

from flocktime._backend import Timestamp
from flocktime._common.arguments import integer
from flocktime._common.errors import error_line, short_repr
from flocktime._process.fork_lock import fork_safe_lock
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream.outcomes import Aside, Pane
from flocktime.web._positions import (
    START,
    SentByServer,
    Unverified,
    follows,
    in_epoch_of,
    is_watermark,
    later,
    moved,
    requested,
    resumes,
    watermark_id,
    without_epoch,
)
from flocktime.web._waiters import Waiters

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

#: How many bytes a reader is sent at once, unless one event has more. Middleware may hold so much if the reader stops.
CHUNK: Final = 1 << 12
#: After at most so many seconds without an event, a reader gets the watermark, which also shows that the connection works.
SILENCE_S: Final = 1.0
#: A response that is not endless ends after this many seconds, because a worker that restarts waits for its responses.
RESPONSE_S: Final = 10.0
#: A timestamp that is further ahead comes from a wrong clock. Its reader, or all later events, would wait for that time.
MAX_LEAD_US: Final = 60_000_000
#: How far a replica, which publishes the same log as another server, may be behind it when a reader changes to it.
MAX_LAG_US: Final = 1_000_000
#: Refused events are logged once in this time.
WARNING_S: Final = 60.0
#: The readers of a feed check once in this many seconds whether the server is stopping. A check costs as much as a delivery.
STOP_CHECK_S: Final = 0.05
#: The longest JSON text of an event, in bytes.
MAX_DATA: Final = 1 << 16
#: The content of a message that says: all later events have greater ids.
WATERMARK: Final = b"event: watermark\ndata: null\n"
#: Readers ignore it. It shows that the connection works.
COMMENT: Final = b":\n\n"
#: Begins a response. An ``EventSource`` waits so many milliseconds before it reconnects.
OPENING: Final = b"retry: 1000\n\n"
#: Ends a response that has reached its time limit. Nothing has failed, so the reader reconnects sooner.
RECONNECT: Final = b"retry: 250\n: reconnect\n\n"

#: For all feeds. A signal handler may fork while its thread holds the lock.
_lock: Final = fork_safe_lock()


class _Unsendable(NamedTuple):
    """Takes the place of the content of an event that cannot be sent."""

    reason: str


class EventFeed:
    """A bounded log of the latest events, which ``stream`` or a ``LivePage`` sends to browsers as server-sent events.

    All readers share the same log. A reader receives a ``"gap"`` event if it is too slow, reconnects too late, or
    reconnects to another process whose log contains different events.

    Args:
        capacity: The maximum number of events to keep, from 1 to 1,000,000.
        max_bytes: The maximum total size of the events as JSON, from 1 MiB to 1 GiB.

    Raises:
        ValueError, TypeError: An argument has an invalid value or type.

    >>> from flocktime import EventBuffer
    >>> buffer, feed = EventBuffer(1000), EventFeed()
    >>> stamped = buffer.push({"order": 7})
    >>> feed.publish(buffer.drain(), buffer.watermark)
    """

    __module__ = "flocktime.web"

    #: The response headers for ``stream``. Without them, proxies and middleware buffer events, to send or compress many at once.
    HEADERS: ClassVar[Mapping[str, str]] = MappingProxyType(
        {
            "Content-Type": "text/event-stream",
            "Cache-Control": "no-store, no-transform",
            # Starlette before 0.46 compresses responses without this header. Some clients reject the value `identity`.
            "Content-Encoding": "",
            "X-Accel-Buffering": "no",
        }
    )

    def __init__(self, capacity: int = 10_000, max_bytes: int = 8 << 20) -> None:
        self._capacity = integer("capacity", capacity, 1, 1_000_000)
        self._max_bytes = integer("max_bytes", max_bytes, 1 << 20, 1 << 30)
        self._messages: list[bytes] = []
        #: The index of the oldest message. The entries before it were evicted, and are empty.
        self._oldest = 0
        self._bytes = 0
        #: All events after this position are in ``_messages``. Empty: nothing was published yet.
        self._floor = b""
        #: Whether events up to ``_floor`` were deleted to limit memory.
        self._has_evicted = False
        #: The positions of the late events in ``_messages``, by their own timestamp and the hash of their content.
        self._late: OrderedDict[tuple[bytes, int], bytes] = OrderedDict()
        #: Whether an event without a usable position was dropped, and the position of the latest gap for such events.
        self._is_gap_due, self._last_gap = False, b""
        #: The latest value of the argument ``dropped``.
        self._dropped = 0
        #: All events up to this position were published.
        self._latest = b""
        #: Whether ``_latest`` follows the time, also without events.
        self._has_watermark = False
        self._wakers: dict[AbstractEventLoop, Waiters] = {}
        #: When a reader next checks whether the server is stopping.
        self._stop_check_s = 0.0
        #: The number of refused events that no warning has counted yet, and why the first was refused.
        self._refused, self._reason = 0, ""
        self._warned_s = -WARNING_S
        #: Whether a reader has come from another log that was written at the same time as this log.
        self._has_rival = False

    def publish(self, events: Iterable[Any], watermark: Timestamp | None = None, *, dropped: int | None = None) -> None:
        """Append events and advance the feed's watermark. You can call this method from any thread.

        Call it at least once per second, even without events, because a browser that merges several feeds waits for each feed's
        watermark. To keep events in order, let only one thread at a time drain a buffer and publish its events.

        A late event, whose timestamp is not greater than all earlier timestamps and watermarks, is appended with the next free
        timestamp. A duplicate, which repeats both the timestamp and the content of an event, is dropped.

        Readers receive a ``"gap"`` instead of an event that comes from a clock that is too far ahead, is older than an evicted
        event, cannot be serialised as JSON, or exceeds 65,536 bytes as JSON. The remaining events are still published, and the
        ``flocktime`` logger reports the reason in at most one warning per minute.

        A timestamp is too far ahead if it is more than a minute after the latest of these: the OS clock, the watermark and the
        previous event.

        Args:
            events: ``(timestamp, event)`` pairs from ``EventBuffer.drain``, and panes and asides from ``Run.feed``. In the JSON,
                a ``datetime`` becomes an ISO 8601 string, NaN and infinity become ``null``, and any other unsupported object
                becomes its ``str()``.
            watermark: A promise that all later events have greater timestamps. Panes and asides are placed after the watermark.
            dropped: The total number of events that were lost before they reached the feed. Whenever it grows, readers receive
                a ``"gap"``. If your buffer has ``overflow="drop_oldest"``, pass ``buffer.stats().dropped``, and read that value
                after ``buffer.drain()``.

        Raises:
            ValueError, TypeError: An argument has an invalid value or type. Nothing was published.
        """
        if watermark is not None and not isinstance(watermark, Timestamp):
            raise TypeError(f"watermark must be a Timestamp, not {type(watermark).__name__}")
        if dropped is not None:
            dropped = integer("dropped", dropped, 0, 2**64 - 1)
        stamped, results = [], []
        for event in events:
            if isinstance(event, Pane | Aside):
                results.append((event, b"", _content(event)))
            elif isinstance(event, tuple) and len(event) >= 2 and isinstance(event[0], Timestamp):
                stamped.append((event, _position(event[0]), _content(event[1])))
            else:
                raise TypeError(f"events must be pairs (Timestamp, event), panes or asides, got {short_repr(event)}")
        wakers: dict[AbstractEventLoop, Waiters] = {}
        with _lock:
            complete = b""
            if watermark is not None and watermark != Timestamp.MAX:  # of a closed buffer; the service may restart
                complete = _position(watermark)
            self._note_dropped(dropped)
            refused = self._add(stamped, complete)
            if complete:
                self._has_watermark = True
                self._latest = max(self._latest, complete)
                self._floor = self._floor or self._latest
            refused += self._add(results)
            if self._is_gap_due and self._latest:
                self._append_gap()
            self._limit_memory()
            warning = self._warning(refused)
            if stamped or results:
                wakers, self._wakers = self._wakers, wakers
        for waiters in wakers.values():
            waiters.wake()
        if warning:
            logger().warning("%s", warning)  # without the lock, because a log handler may wait for another thread

    def stream(self, query: Mapping[str, str], headers: Mapping[str, str]) -> AsyncIterator[bytes]:
        """Return the body of a response with server-sent events, for a route of your own asyncio application.

        Send it with the response headers ``EventFeed.HEADERS``. The body ends after about 10 seconds, so that a worker can
        restart. The client then reconnects, passes your authentication again, and resumes after its last event.

        If uvicorn runs in the main thread, open feeds end about a second after it begins to shut down. With other servers, keep
        the graceful timeout above 11 s. A client that stops reading, such as a sleeping laptop, can keep its connection open
        and delay the server's shutdown. Pass ``--timeout-graceful-shutdown 5`` to uvicorn to limit that delay to 5 s.

        Args:
            query: The request's query parameters, such as ``request.query_params`` in FastAPI or ``request.GET`` in Django.
            headers: The request's headers.

        Raises:
            InvalidTimestamp: The parameter ``after`` or the header ``Last-Event-ID`` is malformed. Answer with status 400.
            TypeError: An argument is not a mapping.

        >>> import asyncio
        >>> feed = EventFeed()
        >>> feed.publish([(Timestamp(1), "tea")])
        >>> async def first_event():
        ...     async for chunk in feed.stream({}, {}):
        ...         if b"data:" in chunk:
        ...             return chunk.decode().splitlines()[1:3]
        >>> asyncio.run(first_event())
        ['event: event', 'data: "tea"']
        """
        for name, value in (("query", query), ("headers", headers)):
            if not hasattr(value, "items"):  # the headers of some frameworks are not registered as a Mapping
                raise TypeError(f"{name} must be a mapping from names to values, not {type(value).__name__}")
        return _Body(self, requested(query, headers), is_endless=False)

    def _stream_to_any_reader(self, query: Mapping[str, str], headers: Mapping[str, str]) -> AsyncIterator[bytes]:
        """The body for a ``LivePage``. A reader that does not resume would take its end for the end of the feed."""
        return _Body(self, requested(query, headers), is_endless=not resumes(query, headers))

    def _warning(self, refused: list[str]) -> str:
        """What to log about refused events; empty: nothing, or not yet."""
        if refused:
            self._refused, self._reason = self._refused + len(refused), self._reason or refused[0]
        if not self._refused or monotonic() - self._warned_s < WARNING_S:
            return ""
        warning = f"feed: {self._reason}" + f" (and {self._refused - 1} more)" * (self._refused > 1)
        self._refused, self._reason, self._warned_s = 0, "", monotonic()
        return warning

    def _add(self, entries: list[tuple[Any, bytes, bytes | _Unsendable]], complete: bytes = b"") -> list[str]:
        """Add events: what was given, its position if it has one, and its content. Returns why events were refused."""
        refused = []
        horizon = b""  # It is calculated again only when an event exceeds it.
        for given, own, lines in entries:
            own_time = without_epoch(own)
            if own_time > horizon:
                horizon = self._horizon(complete)
            # `in_order` has compared the timestamp with a clock that may be better than that of this host.
            if own_time > horizon or getattr(given, "ahead", None):
                reason = "is too far ahead of this host's clock, the watermark and the events before it"
                refused.append(f"event {own.decode()} {reason}: check the clock that issued it")
                self._is_gap_due = True
                continue
            if not self._latest:
                self._floor = self._latest = moved(own or _now(), -1)
            position = own or moved(self._latest, 1)
            name = f"event {position.decode()}"
            if position <= self._latest:
                if self._contains(own, lines):
                    refused.append(f"{name} was already published, so the duplicate is dropped")
                    continue
                if self._has_evicted and own <= self._floor:
                    refused.append(
                        f"{name} is older than the events in the feed, and may be a duplicate: "
                        f"raise capacity ({self._capacity}) or max_bytes ({self._max_bytes})"
                    )
                    self._is_gap_due = True
                    continue
                position = self._late[own, hash(lines)] = moved(self._latest, 1)
            if isinstance(lines, _Unsendable):
                refused.append(f"{name} cannot be published: {lines.reason}")
                self._append(gap(self._latest, position))
            else:
                self._append(message(position, lines))
        return refused

    def _note_dropped(self, dropped: int | None) -> None:
        """Report new drops ahead of the events that survived them. In an empty feed, the gap follows those events."""
        if dropped is None:
            return
        # A smaller total comes from a new buffer, which has started at zero.
        if dropped not in (0, self._dropped):
            self._is_gap_due = True
            if self._latest:
                self._append_gap()
        self._dropped = dropped

    def _contains(self, own: bytes, lines: bytes | _Unsendable) -> bool:
        """Whether the log contains an event with this timestamp and content."""
        if (own, hash(lines)) in self._late:
            return True
        end = self._index_after(own)
        return end > 0 and isinstance(lines, bytes) and self._messages[end - 1] == message(own, lines)

    def _append(self, text: bytes) -> None:
        self._messages.append(text)
        self._bytes += len(text)
        self._latest = id_of(text)

    def _append_gap(self) -> None:
        """Report dropped events. The gap replaces such a gap directly before it, so that many drops cannot evict the log."""
        if self._messages and id_of(self._messages[-1]) == self._last_gap:
            self._bytes -= len(self._messages.pop())
        self._append(gap(self._latest, moved(self._latest, 1)))
        self._is_gap_due, self._last_gap = False, self._latest

    def _horizon(self, complete: bytes = b"") -> bytes:
        """The last plausible time, without an epoch. If the clock of this host is behind, the latest events tell more."""
        newest = max(without_epoch(each) for each in (_now(), self._latest, complete))
        return without_epoch(later(newest, MAX_LEAD_US))

    def _limit_memory(self) -> None:
        while self._bytes > self._max_bytes or len(self._messages) - self._oldest > self._capacity:
            evicted = self._messages[self._oldest]
            self._bytes -= len(evicted)
            self._messages[self._oldest] = b""
            self._oldest += 1
            self._floor = id_of(evicted)
            self._has_evicted = True
        while self._late and next(iter(self._late.values())) <= self._floor:
            self._late.popitem(last=False)
        # Deleting from the start of a list moves all other entries, so it waits until half of the entries are empty.
        if 2 * self._oldest > len(self._messages):
            del self._messages[: self._oldest]
            self._oldest = 0

    # For readers. A new one, which wants all events that are here, has the position ``b""``.

    async def _next(self, after: bytes) -> tuple[bytes, bytes]:
        """The messages after a position, and the position after them. In silence, this is the watermark."""
        import asyncio  # as in `wait_async`

        loop = asyncio.get_running_loop()
        with _lock:
            found = self._take(after)
            if not found:
                after = after or self._floor or START  # from now on, a new reader can miss events too
                if after > self._latest > b"" and not isinstance(after, Unverified):
                    after = Unverified(after)
                waiters = self._waiters_in(loop)
        if found:
            await asyncio.sleep(0)  # A reader with a backlog never waits, so other requests have their turn here.
            return found
        try:
            await waiters.wait()
        finally:
            with _lock:
                if waiters.is_empty and self._wakers.get(loop) is waiters:
                    del self._wakers[loop]
        with _lock:
            return self._take(after) or self._silence(after)

    def _waiters_in(self, loop: AbstractEventLoop) -> Waiters:
        """The group of the loop's readers that the next event will wake."""
        waiters = self._wakers.get(loop)
        if waiters is None or not waiters.is_open:
            waiters = self._wakers[loop] = Waiters(loop, SILENCE_S)
        return waiters

    def _take(self, after: bytes) -> tuple[bytes, bytes] | None:
        if not self._latest:
            return None
        if not after or (after == START and not self._has_evicted):
            after = self._floor
        first = self._index_after(after)
        needs_proof = (isinstance(after, Unverified) or is_watermark(after)) and after <= self._latest
        # The reader may have received a gap that this gap has replaced.
        is_before_gap = first < len(self._messages) and id_of(self._messages[first]) == self._last_gap
        is_foreign = needs_proof and not is_before_gap and not follows(after, self._id_before(first))
        if is_foreign and after > self._floor:
            self._has_rival = True
        missed = b""
        is_unreachable = after > self._latest and after > self._reachable()
        if is_foreign or is_unreachable or after < self._floor:
            # The oldest events go with the gap. They may be dropped before the next read, which would be a gap again.
            missed, first = gap(after, self._floor), self._oldest
        last, size = first, len(missed)
        while last < len(self._messages) and (last == first or size + len(self._messages[last]) <= CHUNK):
            size += len(self._messages[last])
            last += 1
        if last == first:
            return (missed, self._floor) if missed else None
        return missed + b"".join(self._messages[first:last]), id_of(self._messages[last - 1])

    def _index_after(self, position: bytes) -> int:
        """The index of the first message after a position. Most readers are at the end, and need no search."""
        end = len(self._messages)
        for index in (end, end - 1):
            if index <= self._oldest or id_of(self._messages[index - 1]) <= position:
                return index
        return bisect_right(self._messages, position, self._oldest, key=id_of)

    def _id_before(self, index: int) -> bytes:
        return id_of(self._messages[index - 1]) if index > self._oldest else self._floor

    def _reachable(self) -> bytes:
        """The last position that a replica may have issued already. One beyond it comes from a clock that was set back."""
        now = b"" if self._has_watermark else in_epoch_of(self._latest, _now())
        return later(max(now, self._latest), MAX_LAG_US)

    def _silence(self, after: bytes) -> tuple[bytes, bytes]:
        if after > self._latest or not self._latest:  # a watermark would send the reader back
            return COMMENT, after
        position = watermark_id(self._latest, self._id_before(len(self._messages)))
        return message(position, WATERMARK), position

    def _must_close(self, now_s: float) -> bool:
        """Whether all responses must end. A negative answer is reused for ``STOP_CHECK_S``."""
        if now_s < self._stop_check_s:
            return False
        if _is_stopping():
            return True
        self._stop_check_s = now_s + STOP_CHECK_S
        return False

    def _closing(self, after: bytes, *, has_waited: bool) -> bytes:
        """The last messages of a response. There is always one, because clients back off after an empty response."""
        with _lock:
            if found := self._take(after):
                return found[0]
            if not self._latest and after <= START:
                return message(START, WATERMARK)
            if after <= self._latest:
                return self._silence(after)[0]
            if has_waited and (found := self._gap_if_unreached(after)):
                return found[0]
            return message(after, WATERMARK)

    def _gap_if_unreached(self, after: bytes) -> tuple[bytes, bytes] | None:
        """A gap and the position after it, if a reader that has waited for ``RESPONSE_S`` is still ahead of this log.

        A replica would have caught up by now, so the reader comes from another log, and has not received these events.
        """
        with _lock:
            is_unreached = isinstance(after, SentByServer) and after > max(self._latest, START)
            if not is_unreached or follows(after, self._id_before(len(self._messages))):
                return None
            start = self._floor or START
            return gap(after, start), start


class _Body(AsyncIterator[bytes]):
    """The body of one response. Unlike a generator, it keeps no reference to a chunk while a slow reader receives it."""

    def __init__(self, feed: EventFeed, after: bytes, *, is_endless: bool) -> None:
        self._feed, self._after = feed, after
        self._is_endless = is_endless
        self._end_s: float | None = None
        self._has_ended = False

    async def __anext__(self) -> bytes:
        if self._has_ended:
            raise StopAsyncIteration
        if self._end_s is None:
            self._end_s = monotonic() + RESPONSE_S
            return OPENING
        now_s = monotonic()
        if self._feed._must_close(now_s):
            self._has_ended = True
            return self._feed._closing(self._after, has_waited=False)
        if now_s >= self._end_s:
            if not self._is_endless:
                self._has_ended = True
                return self._feed._closing(self._after, has_waited=True) + RECONNECT
            if found := self._feed._gap_if_unreached(self._after):
                messages, self._after = found
                return messages
        messages, self._after = await self._feed._next(self._after)
        if self._feed._has_rival:
            _warn_of_rival()
        return messages


@cache  # once per process, which may have a feed for each user
def _warn_of_rival() -> None:
    """This process cannot know what the other process publishes later, so it cannot send a gap for those events."""
    logger().warning(
        "feed: a reader has come from a process with other events, and has received a gap. If that process still accepts "
        "writes, the reader misses those events without a further gap. Several workers must publish one shared log. With a "
        "single worker, send all requests to the new process at once during a deployment"
    )


def _is_stopping() -> bool:
    """Whether uvicorn is shutting down. It then waits until all responses have ended, but does not tell them."""
    server: Any = getattr(signal.getsignal(signal.SIGTERM), "__self__", None)
    if not hasattr(server, "should_exit"):  # The handler is not uvicorn's.
        return False
    # A worker that has reached its limit of requests closes its listeners without setting `should_exit`.
    listeners = getattr(server, "servers", ())
    return server.should_exit is True or any(not each.is_serving() for each in listeners)


def _content(event: Any) -> bytes | _Unsendable:
    """An event as it is sent, or why it cannot be."""
    try:
        return content(event)
    except Exception as error:  # also of methods of the event
        return _Unsendable(error_line(error))


def _position(timestamp: Timestamp) -> bytes:
    return timestamp.to_hex().encode()


def _now() -> bytes:
    return _position(Timestamp(time.time_ns() // 1000))


def content(event: Any) -> bytes:
    """An event, pane or aside without its id.

    Raises:
        ValueError: it has more than ``MAX_DATA`` bytes as JSON.
        Exception: it cannot be written as JSON.
    """
    if isinstance(event, Pane):
        return _lines("pane", _pane(event))
    if isinstance(event, Aside):
        error = None if event.error is None else f"{type(event.error).__name__}: {event.error}"
        return _lines("aside", {"reason": event.reason, "record": event.record, "lead": event.lead, "error": error})
    return _lines("event", event)


def gap(after: bytes, until: bytes) -> bytes:
    """Says that events after one position and up to another one may be missing."""
    return message(until, _lines("gap", {"after": after.decode(), "until": until.decode()}))


def message(position: bytes, lines: bytes) -> bytes:
    """The message at a position: 32 hexadecimal digits."""
    return b"id: %b\n%b\n" % (position, lines)


def id_of(message: bytes) -> bytes:
    """The position of a message."""
    return message[4:36]


def _pane(pane: Pane) -> dict[str, Any]:
    names = {"window": _window(pane), "series": _digest(_typed.encode([pane.key, *pane.value]))}
    return pane._asdict() | names | {"replaces": [_window(old) for old in pane.replaces]}


def _window(pane: Pane) -> str:
    """A short text that identifies the key and window of a pane, also after a restart."""
    return _digest(_json([pane.key, pane.epoch, pane.start, pane.end, *pane.value]))


def _digest(text: str) -> str:
    return blake2b(text.encode(), digest_size=12).hexdigest()


def _lines(kind: str, value: Any) -> bytes:
    text = _json(value)
    if len(text) > MAX_DATA:
        raise ValueError(f"it has {len(text)} bytes as JSON; the limit is {MAX_DATA}. Publish a reference to it")
    return f"event: {kind}\ndata: {text}\n".encode()


def _json(value: Any) -> str:
    """JSON in one line of ASCII. Browsers refuse NaN and infinity, so that these become ``null``."""
    try:
        return _strict.encode(value)
    except ValueError:
        return _strict.encode(json.loads(json.dumps(value, default=_text), parse_constant=lambda _: None))


def _text(value: Any) -> str:
    return value.isoformat() if isinstance(value, date) else str(value)


_strict: Final = json.JSONEncoder(default=_text, allow_nan=False)
#: Tells an object from its text: a ``UUID`` is another key.
_typed: Final = json.JSONEncoder(default=lambda value: [type(value).__name__, _text(value)])
