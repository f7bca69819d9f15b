"""``MessageFeed``: decodes the messages of one partition, adds their records to an engine, and tracks the log clock."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import takewhile
from operator import is_not
from typing import Any, Final

from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._engine.engine import Engine
from flocktime.stream._engine.field_stamps import FieldStamps
from flocktime.stream._run import MAX_OPEN
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.marks import Marks
from flocktime.stream.kafka._running.timing import NO_TIME, Timing, moment_converter
from flocktime.stream.outcomes import Aside
from flocktime.stream.query import Query
from flocktime.stream.times import WrongTime

#: The arguments ``decode`` and ``records`` of ``results``.
Decode = Callable[[Any], Any]
Records = Callable[[Any], Iterable[Any] | None]

#: The exceptions with which ``decode``, a column or a fold rejects a bad message. Any other exception ends the loop.
BAD: Final = (ValueError, TypeError, LookupError, ArithmeticError, AttributeError, RecursionError, EOFError)
#: A placeholder for the ``position`` of an aside whose message could not be decoded. ``PartitionRun`` later replaces it with
#: the message's offset.
_NO_RECORD: Final = -1
#: A sentinel that ``_records`` yields if a message has no record, but causes an aside or makes windows due. The sentinel ends
#: the engine's input, so that ``steps`` can emit those outcomes before the next message is read.
_PAUSE: Final = object()
_is_record: Final = partial(is_not, _PAUSE)
_scan: Final = json.JSONDecoder().raw_decode


class MessageFeed:
    """Owns the engine of one partition. A record's arrival is the log clock, which is the greatest message timestamp so far.

    Attributes:
        message: The message that is being read, or that was read last.
        clock: The log clock in milliseconds, or ``NO_TIME``.
        clock_message: The message that has set the log clock.
        skipped: The number of messages for which the function ``records`` has returned no record.
        unusable_match: The aside of the first record that passed the filters but could not be used. It stays ``None`` if
            another record had already reached a window.
    """

    def __init__(self, query: Query, decode: Decode, records: Records | None, limits: Limits) -> None:
        self._decode = _parsed if decode is json.loads else decode
        self._split = records
        self._limits = limits
        self._moment = moment_converter(query.windowed.stream.unit)
        self._has_more = False
        self.message: Any = None
        self.clock = NO_TIME
        self.clock_message: Any = None
        self.skipped = 0
        self.unusable_match: Aside | None = None
        self.engine = self._new_engine(query)
        self.timing = Timing(query, self.engine)

    @property
    def omitted(self) -> int:
        """The number of records that a filter has rejected."""
        return self.engine.omitted

    def has_counted(self) -> bool:
        """Whether a record has reached a window."""
        return self.engine.report().counted > 0

    def steps(self, messages: Iterable[Any], marks: Marks | None) -> Iterator[None]:
        """Add the messages to the engine, and yield whenever the engine may have outcomes (panes or asides).

        At each yield, all waiting outcomes were caused by the message in ``self.message``. Without ``marks``, the messages
        do not advance the log clock.
        """
        records = self._records(messages, marks)
        self._has_more = True
        while self._has_more:
            # The engine raises ``WrongTime`` only if the first record that passes the query's filters has an invalid time. The
            # engine also emits that record as an aside. After a restart, any bad record can happen to be the first, so the
            # error must not end the loop.
            with suppress(WrongTime):
                for _ in self.engine.steps(takewhile(_is_record, records)):
                    self._replace_missing_record()
                    yield from self._close_due_windows()
            self._replace_missing_record()
            yield from self._close_due_windows()

    def check_timestamp(self, message: Any) -> None:
        """Refuse a timestamp that the log clock cannot reach. Continuing would make all later records late."""
        ms = message.timestamp()[1]
        if not self.timing.can_convert(ms):
            raise ValueError(
                f"the message at offset {message.offset()} of partition {message.partition()} has the timestamp {ms}, but dates "
                "end with the year 9999. Make its producer send milliseconds. To continue, pass "
                f"max_timestamps=[({message.partition()}, {message.offset()}, {int(time.time() * 1000)})] to results"
            )

    def note_aside(self, aside: Aside, offset: int) -> None:
        """Update the feed's state for an aside of the message at ``offset``.

        If the aside's error does not indicate a bad message (see ``BAD``), raise that error.
        """
        is_of_record = aside.position is not None
        if is_of_record and aside.position == self.engine.first_unusable_match and not self.has_counted():
            self.unusable_match = aside._replace(position=offset)
        error = aside.error
        if error is None:
            return
        raise_interrupt(error)
        if ends_the_loop(error):
            error.add_note(f"at offset {offset}. If that message is bad, raise a ValueError")
            raise error

    def _records(self, messages: Iterable[Any], marks: Marks | None) -> Iterator[Any]:
        """Yield the records of the messages.

        If a message has no record, but causes an aside or makes windows due, yield ``_PAUSE`` instead.
        """
        decode = self._decode
        split = self._split
        limits = self._limits
        for message in messages:
            self.message = message
            if marks is not None:
                ms = message.timestamp()[1]
                if ms > self.clock and not (limits and limits.exclude(message)):
                    if ms >= marks.next_ms:
                        self.check_timestamp(message)
                        marks.add(ms, message.offset(), self.clock)
                    self.clock = ms
                    self.clock_message = message
            try:
                if split is None:
                    record = decode(message.value())
                else:
                    records = _listed(split(message))
            except Exception as error:
                self.engine.windows.outcomes.append(Aside(message.value(), _NO_RECORD, "bad", error=error))
                yield _PAUSE
                continue
            if split is None:
                yield record
            elif records:
                yield from records
            else:
                self.skipped += 1
                if self._are_windows_due():
                    yield _PAUSE
        self._has_more = False

    def _replace_missing_record(self) -> None:
        """If the engine has just rejected the record ``None``, put the message's value into the aside instead.

        ``decode`` returns ``None`` if it looks up a renamed envelope with ``get``. The aside must not look like a tombstone.
        """
        outcomes = self.engine.windows.outcomes
        if outcomes and isinstance(last := outcomes[-1], Aside) and last.record is None and last.position is not None:
            outcomes[-1] = last._replace(record=self.message.value())

    def _close_due_windows(self) -> Iterator[None]:
        """Close the windows that are due at the current log clock.

        A message without a usable record advances the log clock too, but the engine does not notice that by itself, because it
        sees only the arrival times of usable records.
        """
        if self._are_windows_due():
            yield from self.engine.tick_steps(self._moment(self.clock))
        yield

    def _are_windows_due(self) -> bool:
        return bool(self.timing.ticks(self.clock) >= self.engine.windows.due)

    def _new_engine(self, query: Query) -> Engine:
        """Return an engine that uses the log clock as each record's arrival time.

        If the query has no event time, the engine uses the message's timestamp.
        """
        stream = query.windowed.stream
        arrival = self._clock_in_ms if stream.unit == "ms" else self._clock_as_moment
        stream = replace(stream, time=stream.time or self._message_time, arrival=arrival)
        with_times = replace(query, windowed=replace(query.windowed, stream=stream))
        return Engine(with_times, MAX_OPEN, stamped=False, field_stamps=FieldStamps.for_query(query))

    def _clock_in_ms(self, _record: Any) -> int:
        return self.clock

    def _clock_as_moment(self, _record: Any) -> Any:
        return self._moment(self.clock)

    def _message_time(self, _record: Any) -> Any:
        return self._moment(self.message.timestamp()[1])


def ends_the_loop(error: Exception) -> bool:
    """Whether an error of the caller's functions indicates something else than a bad message, such as an outage."""
    # An ``OSError`` never indicates a bad message, even if its class also derives from ``ValueError``.
    return isinstance(error, OSError) or not isinstance(error, BAD)


def _parsed(value: bytes) -> Any:
    """Return the same result as ``json.loads``, which is slower because it detects the encoding and skips whitespace."""
    try:
        text = value.decode().rstrip(" \t\n\r")
        record, end = _scan(text)
    except (ValueError, AttributeError):
        return json.loads(value)
    return record if end == len(text) else json.loads(value)


def _listed(records: Iterable[Any] | None) -> list[Any]:
    """Convert the result of the user's ``records`` function to a list.

    That function may be a generator that fails halfway. Building the list first ensures that a bad message adds no records to a
    window.
    """
    if isinstance(records, (Mapping, str, bytes)):
        raise TypeError(f"records must return a list of records, such as [record], not {type(records).__name__}")
    return [] if records is None else list(records)
