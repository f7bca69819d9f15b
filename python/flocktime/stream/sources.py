"""How records reach a run: from iterables and event buffers, in threads and in ``asyncio``."""

from __future__ import annotations

import sys
from collections import Counter, deque
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from inspect import isawaitable, iscoroutinefunction
from itertools import chain, islice
from typing import TYPE_CHECKING, Any, Final

from flocktime._backend import Timestamp
from flocktime._common.buffer_errors import BufferClosed
from flocktime._common.errors import error_line, short_repr
from flocktime._common.log import logger
from flocktime.events import EventBuffer
from flocktime.events.waiting import Deadline, wait, wait_async
from flocktime.stream._delivery import Delivery
from flocktime.stream.outcomes import Aside, Pane

if TYPE_CHECKING:
    from flocktime.stream.run import Run

__all__ = ["described_aside", "is_buffer", "log_some", "panes", "panes_async", "remedy_for"]

#: After so many seconds of silence, an event buffer's watermark moves the log clock.
TICK_S: Final = 0.1
#: How many records of an event buffer are read before other tasks have their turn.
TURN: Final = 1024


def is_buffer(records: object) -> bool:
    """Whether the records come from an event buffer.

    Raises:
        ValueError: it is one whose events have given timestamps.
    """
    if not isinstance(records, EventBuffer):
        return False
    watermark = records.watermark
    # If the buffer issues the timestamps, its watermark has the node of its clock, until it is closed and empty.
    if watermark is None or (watermark != Timestamp.MAX and watermark.node != records.clock.node):
        raise ValueError(
            "a buffer with given timestamps is not supported: store them in a column, and let the buffer issue its own"
        )
    return True


def panes(
    run: Run, records: Iterable[Any], aside: Callable[[Aside], object] | None, finish: bool = True
) -> Iterator[Pane]:
    """Yield the panes of all records, and call ``aside`` with each record that is missing in a window."""
    if iscoroutinefunction(aside):
        raise TypeError("aside is a coroutine function: use run_async")
    steps = _of_buffer(run, records) if isinstance(records, EventBuffer) else run._steps(iter(records))
    return _split(run, chain((None,), steps, _at_the_end(run) if finish else ()), aside or log_some())


def _split(run: Run, steps: Iterator[None], aside: Callable[[Aside], object]) -> Iterator[Pane]:
    """Yield panes and call ``aside`` after each step. What the caller does not get stays in the run."""
    waiting, delivery = run._windows.outcomes, _begin_loop(run)
    for _ in steps:
        while waiting:
            outcome = waiting[0]
            if isinstance(outcome, Pane):
                delivery.earlier_error = sys.exception()
                run._delivery, delivery.pane = delivery, outcome
                del waiting[0]  # not by a call, after which a signal handler could raise an exception
                try:
                    yield outcome
                except GeneratorExit:
                    delivery.has_ended = True
                    raise
                delivery.pane = None
            else:
                aside(outcome)
                _remove(waiting, outcome)


def _begin_loop(run: Run) -> Delivery:
    """Take over from the previous loop. Only a cancelled task's pane is repeated, because a failing pane could fail forever."""
    previous = run._delivery
    pane = previous.pane if previous.is_cancelled() else None
    previous.pane = None
    if pane is not None:
        run._windows.outcomes.appendleft(pane)
    return Delivery()


def _remove(waiting: deque[Pane | Aside], outcome: Aside) -> None:
    """Remove an aside after its delivery, if the program has not called ``feed`` or ``tick`` meanwhile."""
    if waiting and waiting[0] is outcome:
        del waiting[0]


def _at_the_end(run: Run) -> Iterator[None]:
    """Close all windows. If no record could be used, the definition is probably wrong."""
    yield from run._finish()
    report = run.report()
    if report.bad == report.records > 0:
        record, error = run._first_bad
        raise ValueError(
            f"no record could be used, the first one because of {error_line(repr(error))}: {remedy_for(record, error)}"
        ) from error


def remedy_for(record: Any, error: Exception | None) -> str:
    """What to do about a record that could not be used."""
    if not isinstance(error, LookupError | TypeError):
        return "aside=print shows each record with its error"
    if not hasattr(record, "keys"):
        return (
            f"records must be dicts, not {type(record).__name__}, or each column a function, such as lambda record: record.at. "
            "For a table, use csv.DictReader, to_dict('records') of pandas, to_dicts() of Polars or to_pylist() of Arrow"
        )
    return (
        f"check the field names in the query. That record has {', '.join(map(short_repr, islice(record.keys(), 20)))}"
    )


def _of_buffer(run: Run, buffer: EventBuffer) -> Iterator[None]:
    """Read events one by one, so that the others stay in the buffer. In silence, the watermark closes windows.

    A wait takes no event, because an exception of a signal handler could lose it.
    """
    has_event = partial(buffer._has, 1, buffer._generation())
    with suppress(BufferClosed):
        while True:
            yield from run._steps(iter(buffer._try_pop, None))
            run._notice_standstill()
            if wait(buffer, "items", has_event, Deadline(TICK_S)) is None:
                _tick(run, buffer)
                yield


def _tick(run: Run, buffer: EventBuffer) -> None:
    now = buffer.watermark
    if now is not None and now != Timestamp.MAX:  # the next read notices the end
        run._tick(now)


async def panes_async(
    run: Run, records: AsyncIterable[Any] | EventBuffer, aside: Callable[[Aside], object] | None, finish: bool = True
) -> AsyncIterator[Pane]:
    """``panes`` for ``asyncio``. ``aside`` may be a coroutine function."""
    aside = aside or log_some()
    waiting, delivery = run._windows.outcomes, _begin_loop(run)
    async for _ in _steps_async(run, records, finish):
        while waiting:
            outcome = waiting[0]
            if isinstance(outcome, Pane):
                delivery.note_task()
                delivery.earlier_error = sys.exception()
                run._delivery, delivery.pane = delivery, outcome
                del waiting[0]
                try:
                    yield outcome
                except GeneratorExit:
                    delivery.end()
                    raise
                delivery.pane = None
            else:
                if isawaitable(done := aside(outcome)):
                    await done
                _remove(waiting, outcome)


async def _steps_async(run: Run, records: AsyncIterable[Any] | EventBuffer, finish: bool) -> AsyncIterator[None]:
    """Read all records and, with ``finish``, close all windows, but pause whenever there may be outcomes."""
    from asyncio import sleep  # takes longer to import than this package

    run._add_pending()
    yield
    if not isinstance(records, EventBuffer):
        async for record in records:
            run._pending += (record,)  # before any call, at which a signal handler could raise an exception
            for _ in run._steps(()):
                yield
    else:
        has_event = partial(records._has, 1, records._generation())
        with suppress(BufferClosed):
            while True:
                for _ in run._steps(islice(iter(records._try_pop, None), TURN)):
                    yield
                run._notice_standstill()
                await sleep(0)
                if await wait_async(records, "items", 1, has_event, Deadline(TICK_S)) is None:
                    _tick(run, records)
                    yield
    if finish:
        for _ in _at_the_end(run):
            yield


def log_some() -> Callable[[Aside], None]:
    """Log the 1st, 10th, 100th … aside of each reason."""
    counts: Counter[str] = Counter()

    def log(aside: Aside) -> None:
        counts[aside.reason] += 1
        if str(counts[aside.reason]).rstrip("0") == "1":
            logger("flocktime.stream").warning(
                "%s record (%d so far): %s",
                aside.reason,
                counts[aside.reason],
                f"{described_aside(aside)}. Pass aside= to receive such records",
            )

    return log


def described_aside(aside: Aside) -> str:
    """What is known about an aside, without its record: that may be long or secret."""
    found = [] if aside.position is None else [f"position {aside.position}"]
    if (partition := getattr(aside, "partition", None)) is not None:  # from Kafka
        found.insert(0, f"partition {partition}")
    if aside.lead is not None:
        found.append(f"time {abs(aside.lead):.6g} s {'after' if aside.lead > 0 else 'before'} its arrival")
    if aside.windows:
        (start, end), *others = aside.windows
        found.append(f"missing in the window from {start} to {end}" + f" and {len(others)} more" * bool(others))
    if aside.error is not None:
        found.append(f"{type(aside.error).__name__}: {error_line(aside.error)}")
    return ", ".join(found)
