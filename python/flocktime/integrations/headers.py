"""Timestamps in the headers of messages: ``inject`` adds one to a message, ``extract`` merges that of a received one.

The header ``flocktime`` has a timestamp. Members of a flock add ``flocktime-flock``, which also measures the offset of
their clocks, so that they need no port of their own.

Headers may come from anywhere, so ``extract`` never raises because of their content. It returns an outcome and a new
local timestamp, and logs a warning if it refuses a header. The plain header is not signed: accept it only from services
whose clocks you trust (see ``docs/integrations.md``).

>>> from flocktime import Clock
>>> headers = {}
>>> sent = inject(Clock(), headers)
>>> received = extract(Clock(), headers)
>>> received.outcome, received.remote == sent, received.timestamp > sent
('adopted', True, True)
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, MutableMapping, MutableSequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Literal
from weakref import WeakKeyDictionary

from flocktime import (
    Clock,
    ClockError,
    EpochError,
    FlockError,
    HeaderError,
    InvalidTimestamp,
    LeaseExpired,
    Timestamp,
    TimestampRefused,
)
from flocktime._common.arguments import checked_str
from flocktime._common.errors import clean, drift_message
from flocktime._common.former import add_keys, keep_names
from flocktime.integrations._carriers import (
    FLOCK_HEADER,
    HEADER,
    HEADER_NAMES,
    check_headers,
    clock_and_flock,
    replace_headers,
)
from flocktime.integrations.refusals import RefusalLog, lock

if TYPE_CHECKING:
    from flocktime import Flock

__all__ = ["FLOCK_HEADER", "HEADER", "MAX_HEADERS", "Outcome", "Received", "counters", "extract", "inject"]

#: A message with more headers counts as malformed.
MAX_HEADERS: Final = 1_000

Outcome = Literal["adopted", "absent", "malformed", "refused"]
Text = str | bytes

#: Characters of a sender's name in a warning.
_MAX_SENDER: Final = 100
_COUNTERS: Final = ("injected", "adopted", "absent", "malformed", "refused")
_FLOCK_COUNTERS: Final = ("flock_injected", "flock_accepted", "flock_refused")


@dataclass(frozen=True, slots=True)
class Received:
    """The result of ``extract``.

    Attributes:
        timestamp: the timestamp of the receipt, issued by the local clock. It is greater than ``remote`` if the outcome
            is ``"adopted"``; otherwise it has no relation to the sender's time.
        remote: the sender's timestamp, as its ``inject`` returned it; ``None`` if there was no valid one.
        outcome: ``"adopted"``: the timestamp was merged; ``"absent"``: there was no header; ``"malformed"``: it was not
            a timestamp, or there were several; ``"refused"``: the clock did not merge it, or not fully.
        error: why it was malformed (``InvalidTimestamp``) or refused (``TimestampRefused``); ``None`` for refusals by
            the drift policies ``"ignore"`` and ``"clamp"``. A ``HeaderError`` if only the flock's header was refused.
        flock_header: the flock's header, if it was accepted. ``inject`` needs it for the reply.
        flock: the flock that has accepted it; ``None`` in a copy.
    """

    timestamp: Timestamp
    remote: Timestamp | None
    outcome: Outcome
    error: ClockError | None = None
    flock_header: str | None = field(default=None, repr=False)
    flock: Flock | None = field(default=None, repr=False, compare=False)

    @property
    def transit_us(self) -> float | None:
        """How long the message was on its way, from ``inject`` to ``extract``, in microseconds.

        ``None`` without the flock's header, while the clock of the sender has not been measured, and after a thousand
        further messages.
        """
        return self._transit()[0]

    @property
    def transit_error_us(self) -> float | None:
        """The largest error of ``transit_us``, at least half the shortest round-trip delay to the sender."""
        return self._transit()[1]

    def __reduce__(self) -> tuple[Any, ...]:
        """Copy everything but the flock, which belongs to this process."""
        return Received, (self.timestamp, self.remote, self.outcome, self.error, self.flock_header)

    def _transit(self) -> tuple[float, float] | tuple[None, None]:
        if self.flock is None or self.flock_header is None:
            return None, None
        try:
            return self.flock.transit(self.flock_header) or (None, None)
        except FlockError:  # too late, or the flock is closed
            return None, None


def inject(
    clock: Clock | Flock,
    headers: MutableMapping[str, str] | MutableMapping[Any, Any] | MutableSequence[tuple[Any, Any]],
    *,
    to: str | None = None,
    reply_to: Received | None = None,
) -> Timestamp:
    """Add a new timestamp to the headers of a message, and return it. An existing one is replaced.

    Call it as late as possible: time that passes before the message leaves counts as network delay.

    Args:
        clock: the clock that issues the timestamp, or a flock.
        headers: the mapping, or list of pairs, to change. The new names and values have the types of the first header,
            ``str`` or ``bytes``; in empty headers they are ``str``.
        to: with a flock, a name for the receiving process, always the same one, 1 to 255 bytes. Adds the flock's
            header.
        reply_to: the ``Received`` of the message that this one answers. With a flock, adds the flock's header. If the
            lease of a host page has expired, the answer has the latest timestamp instead of a new one.

    Raises:
        HeaderError: ``to`` is empty or too long. The headers then have no timestamp.
        TypeError: ``clock``, ``headers``, ``to`` or ``reply_to`` has the wrong type.
        ClockError: the clock cannot issue a timestamp.
    """
    clock, flock = clock_and_flock(clock)
    if to is not None:
        checked_str("to", to)
    if reply_to is not None and not isinstance(reply_to, Received):
        raise TypeError(f"reply_to must be a Received, as extract returns it, not {type(reply_to).__name__}")
    add = replace_headers(headers)
    try:
        timestamp = clock._now_on_the_side()
    except LeaseExpired:
        # The answer to a message that was handled must go out, and the latest timestamp is after all that led to it.
        if reply_to is None or clock.last is None:
            raise
        timestamp = clock.last
    flock_header = None if flock is None else _flock_header(flock, to, reply_to)
    add(HEADER, timestamp.to_hex())
    if flock_header is not None:
        add(FLOCK_HEADER, flock_header)
        _count(clock, "flock_injected")
    _count(clock, "injected")
    return timestamp


def extract(
    clock: Clock | Flock,
    headers: Mapping[str, Any] | Mapping[bytes, Any] | Iterable[tuple[Text, Any]] | None,
    *,
    sender: str | None = None,
) -> Received:
    """Merge the timestamp in the headers of a received message.

    Call it as early as possible: time that passes before counts as network delay.

    Args:
        clock: the clock that merges the timestamp, or a flock, which reads its own header first.
        headers: a mapping or pairs, with names in any case; names and values are ``str`` or ``bytes``. Pass pairs if
            the framework has them: a mapping hides a header that was sent twice. ``None``: the message has no headers.
        sender: the address or name of the process that has sent the message. The warning about a refused timestamp
            names it, because a node id alone does not say which service it is.

    Raises:
        ClockError: the clock cannot issue a timestamp. The message is not the cause.
        TypeError: ``clock`` is neither a clock nor a flock, or ``headers`` is text.
    """
    clock, flock = clock_and_flock(clock)
    headers = () if headers is None else headers
    check_headers(headers)
    received = _extract(clock, flock, headers)
    _count(clock, received.outcome)
    if received.error is None and received.outcome != "refused":
        _refusals.report_omitted()
    else:
        _warn(clock, received, sender)
    return received


def counters(clock: Clock | Flock) -> dict[str, int]:
    """The number of headers ``injected``, and of each outcome of ``extract``, since the clock was created.

    For a flock also ``flock_injected``, ``flock_accepted`` and ``flock_refused``. ``clock.stats()`` and
    ``flock.status().counters`` have the reasons of refusals.
    """
    clock, flock = clock_and_flock(clock)
    with lock:
        counts = _counts.get(clock, {})
        return add_keys("counters()", {name: counts.get(name, 0) for name in _COUNTERS + _FLOCK_COUNTERS * bool(flock)})


def _flock_header(flock: Flock, to: str | None, reply_to: Received | None) -> str | None:
    try:
        if reply_to is not None:
            return None if reply_to.flock_header is None else flock.reply(reply_to.flock_header)
        return None if to is None else flock.header(to)
    except FlockError as error:
        if isinstance(error, HeaderError) and error.reason == "receiver_name":
            raise  # a mistake of the caller
        return None  # too late for a reply, or the flock is closed: the plain header suffices


def _extract(clock: Clock, flock: Flock | None, headers: Any) -> Received:
    accepted = refusal = None
    try:
        values = _find(headers)
        if flock is not None and values[FLOCK_HEADER]:
            accepted, refusal = _accept(clock, flock, values[FLOCK_HEADER])
        sent = _parse(values[HEADER]) if accepted is None else _sent(values[HEADER], accepted[0])
    except InvalidTimestamp as error:
        return Received(clock._now_on_the_side(), None, "malformed", error.with_traceback(None))
    if sent is None:
        if refusal is None:
            return Received(clock._now_on_the_side(), None, "absent")
        outcome: Outcome = "malformed" if refusal.reason == "malformed" else "refused"
        return Received(clock._now_on_the_side(), None, outcome, refusal)
    remote, trusted, flock_header = accepted or (sent, False, None)
    accepted_by = None if accepted is None else flock
    try:
        timestamp = clock.update(remote, trusted=trusted)
    except TimestampRefused as error:
        if isinstance(error, EpochError):
            with suppress(ClockError):  # the next message tries again
                clock._catch_up(remote)
        # The traceback would keep the request in memory.
        return Received(
            clock._now_on_the_side(), sent, "refused", error.with_traceback(None), flock_header, accepted_by
        )
    # The drift policies "ignore" and "clamp" may return a smaller timestamp.
    return Received(timestamp, sent, "adopted" if timestamp > remote else "refused", refusal, flock_header, accepted_by)


def _find(headers: Any) -> dict[str, list[Any]]:
    """The values of both headers. Raises ``InvalidTimestamp`` if there are too many headers."""
    items = getattr(headers, "items", None)
    pairs = list(islice(headers if items is None else items(), MAX_HEADERS + 1))
    if len(pairs) > MAX_HEADERS:
        raise _malformed(f"more than {MAX_HEADERS} headers")
    found: dict[str, list[Any]] = {HEADER: [], FLOCK_HEADER: []}
    for name, value in pairs:
        if isinstance(name, (str, bytes)) and (known := HEADER_NAMES.get(name.lower())):  # inline, for speed
            found[known].append(value)
    return found


def _parse(values: list[Any]) -> Timestamp | None:
    """The timestamp, or ``None`` without a header. Raises ``InvalidTimestamp`` for anything else."""
    if not values:
        return None
    if len(values) > 1:
        raise _malformed(f"sent {len(values)} times")
    value = _text(values[0])
    if not isinstance(value, str):
        raise _malformed(f"{type(value).__name__} instead of text")
    return Timestamp.from_hex(value)


def _text(value: Any) -> Any:
    return bytes(value).decode("latin-1") if isinstance(value, bytes | bytearray | memoryview) else value


def _malformed(reason: str) -> InvalidTimestamp:
    return InvalidTimestamp(f"not a timestamp (header): {reason}", form="header", reason=reason)


def _accept(
    clock: Clock, flock: Flock, values: list[Any]
) -> tuple[tuple[Timestamp, bool, str] | None, HeaderError | None]:
    """Pass a header to the flock. Returns the sender's timestamp, whether it is trusted, and the header; or why it was refused.

    Neither: the sender has no time yet, or the flock is closed or the copy in a forked child.
    """
    # Several headers are joined, so that the flock refuses and counts them.
    header = ",".join(str(_text(value)) for value in values)
    try:
        remote, trusted = flock.accept_header(header)
    except HeaderError as error:
        _count(clock, "flock_refused")
        return None, error.with_traceback(None)
    except FlockError:
        return None, None
    _count(clock, "flock_accepted")
    return None if remote == Timestamp.MIN else (remote, trusted, header), None


def _sent(values: list[Any], remote: Timestamp) -> Timestamp:
    """The timestamp that the sender's ``inject`` returned. It was issued right before that in the flock's header."""
    try:
        plain = _parse(values)
    except InvalidTimestamp:
        return remote
    if plain is None or (plain.node, plain.epoch) != (remote.node, remote.epoch) or plain > remote:
        return remote
    return plain


def _warn(clock: Clock, received: Received, sender: str | None) -> None:
    """Log a refusal, unless a warning has named the sender within the last minute."""
    error = received.error
    name = str(sender or "")[:_MAX_SENDER]  # servers and brokers pass on what they were sent
    if received.outcome == "refused" and received.remote is not None:
        _refusals.refused(received.remote.node, lambda: _warning(clock, received, name))
    elif not (isinstance(error, HeaderError) and error.reason == "own"):  # a service may call itself
        _refusals.refused((type(error).__name__, name), lambda: _warning(clock, received, name))


def _warning(clock: Clock, received: Received, sender: str) -> str:
    """Which clock has refused whose timestamp, why, and what follows."""
    remote, error = received.remote, received.error
    reason = f"header {FLOCK_HEADER if isinstance(error, HeaderError) else HEADER}: {error}"
    if received.outcome == "refused" and remote is not None:
        # The drift policies "ignore" and "clamp" raise no error, but the operator should read the same.
        limit = clock.max_drift or timedelta(0)
        is_refused = isinstance(error, TimestampRefused)
        reason = str(error) if is_refused else drift_message(remote, clock.offset_of(remote), limit)
    by = f"{clean(clock.name)} " if clock.name else ""
    source = f" from {clean(sender)}" if sender else ""
    text = f"{by}refused the timestamp of a message{source}: {reason.removesuffix('.')}."
    if received.outcome == "adopted":  # only the flock's header was refused
        return text
    return f"{text} Until this is corrected, events may be out of order."


keep_names(globals())
_refusals = RefusalLog()
_counts: WeakKeyDictionary[Clock, dict[str, int]] = WeakKeyDictionary()


def _count(clock: Clock, name: str) -> None:
    with lock:
        counts = _counts.get(clock)
        if counts is None:
            counts = _counts[clock] = dict.fromkeys(_COUNTERS + _FLOCK_COUNTERS, 0)
        counts[name] += 1
