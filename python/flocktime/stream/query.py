"""Definitions: a stream, its windows, and what is calculated. They are frozen, and compared and printed by content."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Never

from flocktime._common.arguments import integer
from flocktime.events import EventBuffer
from flocktime.stream.columns import Column, check_column
from flocktime.stream.folds import ColumnFold, Fold, check_fold
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.run import MAX_OPEN, Run
from flocktime.stream.sources import is_buffer
from flocktime.stream.times import UNITS, Duration, duration
from flocktime.stream.triggers import Count, Every
from flocktime.stream.windows import Session, Sliding, Tumbling

__all__ = ["Query", "Stream", "Windowed"]


@dataclass(frozen=True, kw_only=True, repr=False)
class Stream:
    """Records with the times that decide about them. A column is a name, for ``record[name]``, or a function of the record.

    A record is late only because of its own two times, never because of other records.

    Args:
        time: the column that says when a record happened. ``None``: an ``EventBuffer`` gives its timestamp.
        arrival: the column that says when the log accepted it. It must ascend. ``None``: an ``EventBuffer`` gives its
            timestamp, and other input is finished history, in which nothing is late.
        unit: what times count if they are numbers: ``"s"``, ``"ms"``, ``"us"`` or ``"ns"`` since 1970. ``None``: they are
            ``Timestamp``, aware ``datetime`` or ISO text.
        max_delay: the longest expected delay from ``time`` to ``arrival``, in seconds or as ``timedelta``. Windows close so
            long after their end. It is required if there are two columns.
        max_lead: how far ``time`` may be ahead of ``arrival``, in seconds or as ``timedelta``.

    Raises:
        ValueError, TypeError: an argument has an invalid value or type, or ``max_delay`` is missing.

    >>> Stream(time="at", arrival="received", unit="ms", max_delay=10)
    Stream(time='at', arrival='received', unit='ms', max_delay=10)
    """

    time: Column | None = None
    arrival: Column | None = None
    unit: str | None = None
    max_delay: Duration | None = None
    max_lead: Duration = 60

    def __post_init__(self) -> None:
        for name in ("time", "arrival"):
            if getattr(self, name) is not None:
                check_column(name, getattr(self, name))
        if self.unit is not None and self.unit not in UNITS:
            raise ValueError(f"unit must be one of {', '.join(map(repr, UNITS))}, got {self.unit!r}")
        if self.arrival is not None and self.time is None:
            raise ValueError("time is missing: name the column that says when a record happened")
        if self.max_delay is not None:
            object.__setattr__(self, "max_delay", duration("max_delay", self.max_delay))
        elif self.arrival is not None and self.arrival != self.time:
            raise ValueError("max_delay is missing: say how many seconds a record takes at most from time to arrival")
        object.__setattr__(self, "max_lead", duration("max_lead", self.max_lead))

    def __repr__(self) -> str:
        return f"Stream({_changed(self, '', 'time', 'arrival', 'unit', 'max_delay', 'max_lead')})"

    def window(
        self,
        window: Tumbling | Sliding | Session,
        by: Column | None = None,
        *,
        lateness: Duration = 0,
        early: Count | Every | None = None,
        late: Count | Every = Count(1),  # noqa: B008  # it is frozen
    ) -> Windowed:
        """Divide the stream into windows.

        Args:
            window: the windows of each key.
            by: the column that is the key; ``None``: there is one window for all records.
            lateness: how long a closed window still accepts records and emits corrections, in seconds or as ``timedelta``.
            early: when open windows emit panes; ``None``: never.
            late: when closed windows emit corrections. What is left is emitted when the window expires.

        Raises:
            ValueError, TypeError: an argument has an invalid value or type.

        >>> Stream(time="at").window(Tumbling(60), by="device", lateness=3600)
        Stream(time='at').window(Tumbling(size=60, offset=0), by='device', lateness=3600)
        """
        return Windowed(self, window, by, lateness, early, late)


@dataclass(frozen=True, repr=False)
class Windowed:
    """A stream that is divided into windows, as ``Stream.window`` returns it."""

    stream: Stream
    window: Tumbling | Sliding | Session
    by: Column | None = None
    lateness: Duration = 0
    early: Count | Every | None = None
    late: Count | Every = Count(1)  # noqa: RUF009  # it is frozen

    def __post_init__(self) -> None:
        if not isinstance(self.window, Tumbling | Sliding | Session):
            raise TypeError(f"window must be Tumbling, Sliding or Session, not {self.window!r}")
        if self.by is not None:
            check_column("by", self.by)
        object.__setattr__(self, "lateness", duration("lateness", self.lateness))
        for name, trigger in (("early", self.early or Count(1)), ("late", self.late)):
            if not isinstance(trigger, Count | Every):
                raise TypeError(f"{name} must be Count or Every, not {trigger!r}")
        if self.late != Count(1) and not self.lateness:
            raise ValueError("late has no effect without lateness: say how long closed windows accept records")

    def __repr__(self) -> str:
        return f"{self.stream!r}.window({_changed(self, repr(self.window), 'by', 'lateness', 'early', 'late')})"

    def agg(self, *unnamed: Never, **folds: ColumnFold | Fold) -> Query:
        """Say what is calculated for each key and window.

        Args:
            folds: by the name of the result.

        Raises:
            TypeError: there is no fold, one has no name, or an argument is none.

        >>> from flocktime.stream import count, mean
        >>> Stream(time="at").window(Tumbling(60)).agg(requests=count(), size=mean("bytes"))
        Stream(time='at').window(Tumbling(size=60, offset=0)).agg(requests=count(), size=mean('bytes'))
        """
        if unnamed or not folds:
            raise TypeError("agg needs folds with names, such as requests=count()")
        for name, fold in folds.items():
            check_fold(name, fold)
        return Query(self, tuple(folds.items()))


@dataclass(frozen=True, repr=False)
class Query:
    """What a stream is to calculate, as ``Windowed.agg`` returns it. It may be run any number of times, also
    by several threads at once.

    >>> from flocktime.stream import count
    >>> query = Stream(time="at", unit="s").window(Tumbling(60), by="route").agg(requests=count())
    >>> records = [{"at": 0, "route": "/cart"}, {"at": 59, "route": "/cart"}, {"at": 60, "route": "/cart"}]
    >>> [(pane.start, pane.key, pane.value) for pane in query.run(records)]
    [(0, '/cart', {'requests': 2}), (60, '/cart', {'requests': 1})]
    """

    windowed: Windowed
    folds: tuple[tuple[str, ColumnFold | Fold], ...]

    def __repr__(self) -> str:
        return f"{self.windowed!r}.agg({', '.join(f'{name}={fold!r}' for name, fold in self.folds)})"

    def run(
        self, records: Iterable[Any], *, aside: Callable[[Aside], object] | None = None, max_open: int = MAX_OPEN
    ) -> Iterator[Pane]:
        """Yield the result of each key and window as soon as the window closes.

        Records are read one by one. If you leave the iteration, the others stay in their source. ``start().panes(records)``
        does the same, but keeps the totals, and the open windows if ``records`` raises an exception.

        Args:
            records: any iterable, or an ``EventBuffer``, which is read until it is closed and empty.
            aside: called with each record that is missing in a window. ``None``: the 1st, 10th, 100th … are logged.
            max_open: how many aggregates are kept in memory, one for each key and window. Beyond it, records of new
                windows go to ``aside``. With ``lateness``, sliding windows count when they close; without room then,
                their late records go to ``aside``.

        Raises:
            WrongTime: the first record shows that the definition is wrong.
            ValueError, TypeError: an argument has an invalid value or type, or the definition does not fit the records. If
                all of them are bad, for example because no record has a column, it is raised at the end.
        """
        return self.start(max_open=max_open, stamped=is_buffer(records)).panes(records, aside=aside)

    def run_async(
        self,
        records: AsyncIterable[Any] | EventBuffer,
        *,
        aside: Callable[[Aside], object] | None = None,
        max_open: int = MAX_OPEN,
    ) -> AsyncIterator[Pane]:
        """``run`` for ``asyncio``: other tasks run while this one waits. ``aside`` may be a coroutine function.

        If no record comes, windows close only with an ``EventBuffer``. For other sources, see ``Run.panes_async``.
        """
        return self.start(max_open=max_open, stamped=is_buffer(records)).panes_async(records, aside=aside)

    def start(self, *, max_open: int = MAX_OPEN, stamped: bool = False) -> Run:
        """Start a run that you give the records yourself.

        Args:
            max_open: how many aggregates it keeps in memory, one for each key and window.
            stamped: records come as pairs ``(timestamp, record)``, as ``EventBuffer.drain`` returns them.

        Raises:
            ValueError, TypeError: an argument has an invalid value or type, or the definition does not fit the input.
        """
        return Run(self, integer("max_open", max_open, 1, 2**63 - 1), stamped)

    def sql(self, table: str = "records") -> str:
        """The final values as a ``SELECT`` over the stored records, for example to check them in a database.

        It has a column for the key, ``window_start``, and one for each fold. It is written for DuckDB, and for PostgreSQL if
        you replace ``time_bucket`` by ``date_bin``. Without ``unit``, columns of times must have the type ``TIMESTAMPTZ``;
        with it, they may have any type of numbers. Missing keys must be ``NULL``, not NaN.
        Arrivals must ascend in the log, so that ``report().steps_back`` is 0.

        Args:
            table: the name of a table or view with the records.

        Raises:
            ValueError: SQL cannot express the query. The message names an alternative.

        >>> from flocktime.stream import count
        >>> stream = Stream(time="at", arrival="received", unit="s", max_delay=30)
        >>> print(stream.window(Tumbling(60), by="route").agg(requests=count()).sql("log"))
        SELECT "route", "window_start", COUNT(*) AS "requests"
        FROM (
            SELECT "route", "at", "received",
                CAST(FLOOR("at" + 0.0) AS BIGINT) - MOD(MOD(CAST(FLOOR("at" + 0.0) AS BIGINT), 60) + 60, 60) AS "window_start"
            FROM "log"
            WHERE "at" BETWEEN -9e18 AND 9e18
        ) AS "records"
        WHERE "at" + 0.0 - "received" <= 60 + 5e-07
          AND "received" < "window_start" + 60 + 30
        GROUP BY "route", "window_start"
        """
        from flocktime.stream.sql import to_sql  # few programs need it

        return to_sql(self, table)

    def flink_sql(self, records: str = "records", results: str = "results", asides: str = "asides") -> list[str]:
        """The statements with which Apache Flink calculates the final values, for a cluster of your own.

        Each window is emitted once, when it accepts no more records. ``flocktime.stream.flink.run_on_flink`` submits them.

        Args:
            records: the name of a table with the records. Its times are ``BIGINT`` columns.
            results: that of a table for the key, ``window_start BIGINT`` and the value of each fold.
            asides: that of a table for late and future records. It has the columns of ``records``, then
                ``event_time TIMESTAMP(3)`` and ``reason STRING``.

        Raises:
            ValueError: Flink cannot run the query. The message names an alternative.
        """
        from flocktime.stream.flink import to_flink_sql  # few programs need it

        return to_flink_sql(self, records, results, asides)


def _changed(value: Any, first: str, *names: str) -> str:
    """The arguments of the call that creates a definition, without defaults."""
    shown = [f"{name}={getattr(value, name)!r}" for name in names if getattr(value, name) != getattr(type(value), name)]
    return ", ".join([first, *shown] if first else shown)
