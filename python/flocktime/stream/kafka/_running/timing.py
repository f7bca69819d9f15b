"""The windows of a query, measured in the milliseconds of Kafka's message timestamps.

Three kinds of time occur here. A *timestamp* is a Kafka message time in milliseconds. A *moment* is a time in the form that the
user's query uses: a number in the stream's ``unit``, or a ``datetime``. *Ticks* are the engine's internal unit of time.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import astuple
from datetime import UTC, datetime
from typing import Any, Final, cast
from zlib import crc32

from flocktime.stream._engine.engine import Engine
from flocktime.stream._open_windows.aligned import Aligned
from flocktime.stream.query import Query
from flocktime.stream.times import UNITS
from flocktime.stream.windows import Session

#: The value of the log clock before the first message. It is an integer rather than ``-inf``, because it is compared with
#: integer timestamps, and that comparison is fastest between integers.
NO_TIME: Final = -(2**62)
#: Upper bounds, in seconds, for the length of a day, a week and a month in any time zone.
CALENDAR_S: Final = {"day": 172_800, "week": 691_200, "month": 2_764_800}
#: ``SessionMarks`` periodically searches for the oldest session, to learn how far back a restart must read. Each search visits
#: all sessions, so searches are separated by at least this fraction of ``lateness``.
SEARCH_PAUSE: Final = 0.1
#: The timestamps that ``datetime`` can represent, from the year 2 to the end of 9999.
_DATES_MS: Final = range(-62_104_060_800_000, 253_402_300_800_000)
#: A calendar window also needs the date on which it ends, so these timestamps end with October 9999.
_CALENDAR_MS: Final = range(_DATES_MS.start, 253_397_030_400_000)


class Timing:
    """Converts times, and relates timestamps to windows. The answers depend only on the query, not on any message.

    Attributes:
        checksum: The ``timing_checksum`` of the query.
        horizon_ms: How far back a restart reads at most. For sessions, add the length of the longest session.
        lead_ms: ``max_lead``, which is how far a record's time may be after the log clock.
        wait_ms: The sum of ``max_delay`` and ``lateness``, which is how long a window accepts records after its end.
        moment: Converts a timestamp to a moment.
        has_sessions: Whether the windows are sessions.
    """

    def __init__(self, query: Query, engine: Engine) -> None:
        stream = query.windowed.stream
        self.checksum = timing_checksum(query)
        self.horizon_ms, margin_ms = horizon(query)
        self.lead_ms = math.ceil(1000 * cast("float", stream.max_lead))
        self.wait_ms = margin_ms - self.lead_ms
        self.moment = moment_converter(stream.unit)
        self.has_sessions = isinstance(query.windowed.window, Session)
        self._convertible_ms = _DATES_MS if stream.unit is None else None
        if isinstance(getattr(query.windowed.window, "size", None), str):
            self._convertible_ms = _CALENDAR_MS
        self._scale = engine.scale
        self._windows = engine.windows

    def can_convert(self, ms: int) -> bool:
        """Whether the query can represent the windows of a timestamp."""
        return self._convertible_ms is None or ms + self.lead_ms in self._convertible_ms

    def ticks(self, ms: int) -> Any:
        """Convert a timestamp to ticks."""
        return self._scale.read(self.moment(ms))

    def ms(self, ticks: Any) -> int:
        """Convert ticks to a timestamp."""
        return round(self._scale.seconds(ticks + self._scale.offset) * 1000)

    def window_start(self, ms: int) -> Any:
        """The start of the last window that contains a timestamp, as a moment."""
        return self._scale.show(self._start_ticks(ms))

    def first_of_next_window(self, ms: int) -> int:
        """Return the lowest timestamp of a message that can contain a record for the next window.

        A record's event time can be up to ``max_lead`` after its message's timestamp. So a message with the timestamp ``ms``
        can contain records for the windows that start by ``ms + max_lead``. The *next window* is the first window that starts
        after that time. The result is the start of that window, minus ``max_lead``.
        """
        return self.ms(self._start_ticks(ms + self.lead_ms, later=1)) - self.lead_ms

    def needed_from(self, clock_ms: int, kept_from_ms: int | None = None) -> int:
        """Return the lowest message timestamp that a restart at the log clock ``clock_ms`` must replay.

        Older messages cannot contribute to any tumbling or sliding window that still accepts records.

        If the query has changed, pass the start of the earlier query's oldest unfinished window as ``kept_from_ms``. The result
        then also covers the new query's windows from that time on.
        """
        start = cast("Aligned", self._windows).oldest_start(self.ticks(clock_ms))
        if kept_from_ms is not None:
            start = min(start, self._start_ticks(kept_from_ms))
        return self.ms(start) - self.lead_ms

    def open_from(self, clock_ms: int) -> int:
        """The start of the oldest tumbling or sliding window that has not closed at this log clock, as a timestamp."""
        windows = cast("Aligned", self._windows)
        return self.ms(windows.oldest_start(self.ticks(clock_ms) + windows.keep - windows.delay))

    def _start_ticks(self, ms: int, later: int = 0) -> Any:
        """The start of the last window that contains a timestamp, or of the window that is ``later`` steps after it."""
        step = self._windows.step
        return (self.ticks(ms) // step + later) * step


def moment_converter(unit: str | None) -> Callable[[int], Any]:
    """A function that converts a timestamp to a moment of a stream with this unit."""
    if unit is None:
        return lambda ms: datetime.fromtimestamp(ms / 1000, UTC)
    per_second = UNITS[unit]
    if per_second < 1000:
        return lambda ms: ms / 1000
    return lambda ms: ms * per_second // 1000


def timing_checksum(query: Query) -> int:
    """Return a checksum of the settings that decide which windows accept a record, and when results are emitted.

    The checksum is never 0.
    """
    windowed = query.windowed
    stream = windowed.stream
    window = [getattr(windowed.window, name, None) for name in ("size", "every", "offset", "zone")]
    # Include the gap only for sessions. Including it for all windows would change the checksums that groups have already
    # committed.
    if gap := getattr(windowed.window, "gap", None):
        window.append(gap)
    delays = [stream.max_delay, windowed.lateness, stream.max_lead]
    settings = [*window, *delays, type(windowed.late).__name__, *astuple(windowed.late)]
    text = " ".join(str(each or 0).removesuffix(".0") for each in settings)
    return 1 + crc32(text.encode())


def horizon(query: Query) -> tuple[int, int]:
    """Return how far back a restart of the same query reads at most, in milliseconds, as ``(total, margin)``.

    ``margin`` is the sum of ``max_delay``, ``lateness`` and ``max_lead``. ``total`` is the window size plus ``margin``.
    For sessions, ``total`` is the sum of three gaps, a tenth of ``lateness`` and ``margin``. You must add the length of your
    longest session.

    >>> import flocktime.stream as fs
    >>> horizon(fs.Stream(max_delay=2, max_lead=3).window(fs.Tumbling(60)).agg(n=fs.count()))
    (65000, 5000)
    """
    window = query.windowed.window
    stream = query.windowed.stream
    lateness = cast("float", query.windowed.lateness)
    if isinstance(window, Session):
        size = 3 * cast("float", window.gap) + SEARCH_PAUSE * lateness
    elif isinstance(window.size, str):
        size = CALENDAR_S[window.size]
    else:
        size = cast("float", window.size)
    margin = cast("float", stream.max_delay or 0) + lateness + cast("float", stream.max_lead)
    return math.ceil(1000 * (size + margin)), math.ceil(1000 * margin)
