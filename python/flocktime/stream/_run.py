"""``Run``: the public interface of a running query. ``_engine`` does the work."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Sized
from copy import deepcopy
from operator import methodcaller
from typing import Any, Final
from weakref import ref

from flocktime._common.arguments import integer
from flocktime._common.errors import short_repr
from flocktime._process.collector_results import CollectorResults, second_stage_error
from flocktime._process.log import logger
from flocktime.events import EventBuffer
from flocktime.order import in_order, in_order_async
from flocktime.stream._definition import QueryDefinition
from flocktime.stream._engine.asides import check_aside
from flocktime.stream._engine.engine import Engine
from flocktime.stream._engine.loops import is_stamped, panes, panes_async
from flocktime.stream._saving.runs import save
from flocktime.stream.outcomes import Aside, Pane, Report
from flocktime.stream.times import is_the_end
from flocktime.stream.triggers import Every

#: How many aggregates a live run keeps in memory by default.
MAX_OPEN: Final = 1_000_000
#: The greatest value of ``max_open``.
_NO_LIMIT: Final = 2**63 - 1


class Run:
    """A running query, as returned by ``Query.start``. It does no I/O: you feed it records and advance its time.

    ``feed``, ``tick`` and ``finish`` each return a list of new output, in order: a ``Pane`` for each result, and an ``Aside`` for
    each record that a window does not include. Only one thread at a time may use a run. To continue after a restart, see
    ``save``.

    After a pause in the input, many windows can be overdue. For example, 1,000 keys with a one-day window that slides every
    minute produce 1.44 million panes. ``feed``, ``tick``, ``finish`` and ``save`` keep all these panes in memory, whereas
    iterators such as ``panes`` compute them in batches. For sliding windows, the run keeps one aggregate for each key and each
    interval of ``every`` seconds. Overlapping windows share these aggregates. If you set ``early`` or ``lateness``, sliding
    windows need further aggregates.

    >>> from flocktime.stream import Stream, Tumbling, count
    >>> stream = Stream(time="at", arrival="received", unit="s", max_delay=2)
    >>> run = stream.window(Tumbling(10)).agg(n=count()).start()
    >>> run.feed([{"at": 8, "received": 9}, {"at": 9, "received": 11}])
    []
    >>> [(pane.start, pane.value) for pane in run.tick(12)]
    [(0, {'n': 2})]
    """

    __module__ = "flocktime.stream"

    def __init__(self, query: QueryDefinition, max_open: int | None, stamped: bool) -> None:
        if max_open is None:
            # A batch closes no window before its input ends, so a limit would reject all remaining windows.
            is_batch = query.windowed.stream.arrival is None and not stamped
            max_open = _NO_LIMIT if is_batch else MAX_OPEN
        max_open = integer("max_open", max_open, 1, _NO_LIMIT)
        self._engine = Engine(query, max_open, stamped, skips_empty_rows=not stamped)
        #: A weak reference to the iterator that ``panes_async`` returned most recently.
        self._async_loop: ref[AsyncIterator[Pane]] | None = None
        self._has_reported_assumption = False
        self._has_reported_batch = False

    def feed(self, records: Iterable[Any]) -> list[Pane | Aside]:
        """Add records, and return the resulting panes and asides.

        If ``records`` or a signal handler raises an exception, the run keeps the records that it has already read. The next call
        returns their output.

        Raises:
            WrongTime: The time of the run's first record does not have the format that the ``Stream`` defines.
            ValueError: The run has already finished.
            TypeError: ``records`` is the ``results`` of a query on Redis or Kafka.
        """
        # For a list with a single record, isinstance alone would add 4% to this call.
        if type(records) is not list and isinstance(records, CollectorResults):
            raise second_stage_error("a query", records)
        engine = self._engine
        before = engine.windows.records
        for _ in engine.steps(records, pauses=False):
            pass
        if engine.windows.records > before:
            engine.notice_standstill()
        return engine.take()

    def tick(self, now: Any) -> list[Pane | Aside]:
        """Advance the log clock (watermark) while the source is idle, and return the output of the windows that close.

        Args:
            now: A time in the same format as the arrivals. You promise that no future record has an earlier arrival. A time
                before the log clock has no effect. ``Timestamp.MAX`` is equivalent to calling ``finish``.

        Raises:
            ValueError, TypeError: ``now`` is not a valid time, or the stream has no arrivals.
        """
        if self._engine.is_history:
            raise ValueError("a stream without arrival has no log clock: call finish() at the end")
        if is_the_end(now):
            return self.finish()
        self._engine.tick(now)
        return self._engine.take()

    def finish(self) -> list[Pane | Aside]:
        """End the input, close all windows and return their output. If an exception interrupts the call, call it again."""
        for _ in self._engine.finish():
            pass
        return self._engine.take()

    def panes(
        self, records: Iterable[Any], *, aside: Callable[[Aside], object] | None = None, finish: bool = True
    ) -> Iterator[Pane]:
        """Read all records and yield their panes, like ``Query.run``.

        If you leave the loop or an exception ends it, the run keeps its open windows and all panes that it has not yielded. To
        continue, call ``panes`` again with the remaining records, or call ``finish``.

        If the exception came from ``aside``, the next call passes the same record to ``aside`` again. Without ``aside``, a bad
        record raises ``ValueError`` only once. The next call continues after that record, also in a restored run.

        If the loop's body raises an exception while it handles a pane, a new loop over the same run does not repeat that pane. To
        retry the pane, save with ``repeat=True`` and restore the state. For cancelled tasks, see ``panes_async``.

        Args:
            records: Any iterable. With ``start(stamped=True)``, an ``EventBuffer`` or ``in_order`` is read until it ends, and
                keeps the events that the run has not read.
            aside: The side output, as for ``Query.run``.
            finish: Whether the end of ``records`` closes all windows. Pass ``False`` if more records will follow, for example
                after you ``save`` the run and restart. With ``False``, a bad record is logged instead of raising.

        >>> from flocktime.stream import Stream, Tumbling, count
        >>> run = Stream(time="at", unit="s").window(Tumbling(10)).agg(n=count()).start()
        >>> [pane.value for pane in run.panes([{"at": 8}, {"at": 9}])]
        [{'n': 2}]
        >>> run.report().counted
        2
        """
        check_aside(aside)
        self._check_source(records)
        return panes(self._engine, records, aside, finish)

    def panes_async(
        self,
        records: AsyncIterable[Any] | EventBuffer,
        *,
        aside: Callable[[Aside], object] | None = None,
        finish: bool = True,
    ) -> AsyncIterator[Pane]:
        """The ``asyncio`` version of ``panes``. Other tasks may call ``tick`` or ``save`` while the source is idle.

        If a cancellation or ``asyncio.timeout`` ends the loop, the next loop repeats the pane that was being handled, unless you
        have already received its replacement, for example from ``tick``. Calling ``save()`` in the loop's body normally marks the
        pane as handled, so the pane is then not repeated. ``save(repeat=True)`` and ``save(repeat=False)`` affect only the saved
        state: neither call marks the pane as handled for the next loop over this run.

        If you store the iterator in a variable, wrap the iterator in ``contextlib.aclosing``. Put the ``aclosing`` block inside
        the ``asyncio.timeout`` block, so that the run notices the timeout.
        """
        check_aside(aside)
        self._check_source(records)
        loop = panes_async(self._engine, records, aside, finish)
        # The run must notice at once that the caller has left the loop, but asyncio closes an abandoned generator later, in
        # another task. So use a weak reference, whose callback runs as soon as the caller drops the generator.
        self._async_loop = ref(loop, lambda _: self._engine.delivery.leave())
        return loop

    def _check_source(self, records: Any) -> None:
        if is_stamped(records, self._engine.query) and not self._engine.stamped:
            raise ValueError(
                "an EventBuffer or in_order returns records with their timestamps: call start(stamped=True)"
            )
        if self._engine.is_history and not self._has_reported_batch:
            self._report_batch(records)

    def _report_batch(self, records: object) -> None:
        """Warn that the query runs as a batch, if its source or settings suggest that the user expects live results."""
        windowed = self._engine.query.windowed
        has_delays = windowed.stream.max_delay is not None or windowed.lateness or isinstance(windowed.early, Every)
        if isinstance(records, in_order | in_order_async):
            remedy = "Its functions receive Ordered tuples. For live results from the events, use start(stamped=True)"
        elif has_delays and not isinstance(records, Sized):
            remedy = (
                "For live results, set Stream(arrival=...), which may be the same column as time. "
                "For a batch, omit max_delay, lateness and early=Every(...), which have no effect"
            )
        else:
            return
        self._has_reported_batch = True
        logger("flocktime.stream").warning(
            "the query has no arrivals, so it runs as a batch: no window closes until the input ends. %s", remedy
        )

    def report(self) -> Report:
        """Return the totals so far."""
        return self._engine.report()

    def save(self, *, repeat: bool | None = None) -> bytes:
        """Return the run's state, from which ``Query.start(state=...)`` continues, also in another process or a later version.

        The state contains the open windows, the log clock, the totals, and any output that you have not received yet. It
        includes the first ``report().records`` records of the input. The run remains usable, so you can save it repeatedly.

        You can call ``save`` between other calls, in the body of a loop over ``panes``, and in a generator that supplies the
        records. If you call it in ``aside``, the restored run delivers that aside again. A finished run stays finished.

        Your keys and values are pickled, but the query is not, so the query may contain lambdas. If the record or error of an
        undelivered aside cannot be pickled, its ``repr()`` is saved. ``pickle.dumps(run)`` includes the query, but its result may
        not open in a later version.

        The classes of your keys and values must keep their names, their fields and the order of those fields. The state of a
        custom fold must not depend on ``id()`` or on the ``hash()`` of a string, which differ in the next process. Each call
        saves all open windows, so many windows make it slow.

        Args:
            repeat: Whether the restored run emits the current pane again. A pane is current from the moment a loop over
                ``panes`` receives it until the loop asks for the next pane. It stays current after ``break`` or an exception. If
                you pass ``True``, make your sink idempotent. With ``None``, the run guesses, which can lose or repeat the pane.
                The guess is normally ``True`` if you call ``save`` while you handle an exception. With ``panes_async``, it is
                also ``True`` if the loop's task was cancelled or has failed, or if an unrelated task calls ``save`` during the
                loop. But once the run has guessed ``False`` for a pane, it keeps that guess. If you have left the loop, the guess
                is logged, at most once per run.

        Raises:
            TypeError: A key, a value or the state of a custom fold cannot be pickled, or a key does not compare by value.
                Or ``repeat`` is not a ``bool``.
            RuntimeError: The run is in the middle of a record, because a signal handler or a column function called ``save``.

        >>> from flocktime.stream import Stream, Tumbling, count
        >>> query = Stream(time="at", unit="s").window(Tumbling(10)).agg(n=count())
        >>> run = query.start()
        >>> run.feed([{"at": 8}])
        []
        >>> state = run.save(repeat=True)
        >>> [pane.value for pane in query.start(state=state).panes([{"at": 9}])]
        [{'n': 2}]
        """
        if repeat is None:
            repeat = self._assume_repeat()
        elif not isinstance(repeat, bool):
            raise TypeError(f"repeat must be True, False or None, got {short_repr(repeat)}")
        return save(self._engine, repeat)

    def _assume_repeat(self) -> bool:
        delivery = self._engine.delivery
        repeat = delivery.unhandled() is not None
        if delivery.was_left_at_pane() and not self._has_reported_assumption:
            self._has_reported_assumption = True
            logger("flocktime.stream").warning(
                "the loop was left at a pane, and save() assumes that you have %s. "
                "Call save(repeat=True) if that pane may be unhandled, or save(repeat=False) if you have handled it",
                "not handled it, so a restored run repeats it" if repeat else "handled it, so the state omits it",
            )
        return repeat

    def __reduce__(self) -> tuple[Any, ...]:
        start = methodcaller(
            "start", max_open=self._engine.windows.max_open, stamped=self._engine.stamped, state=self.save()
        )
        return start, (self._engine.query,)

    def __deepcopy__(self, memo: dict[int, Any]) -> Run:
        # Unlike ``__reduce__``, this also copies keys and values that cannot be pickled.
        copy = memo[id(self)] = object.__new__(type(self))
        vars(copy).update(deepcopy(vars(self), memo))
        return copy
