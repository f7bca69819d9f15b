"""Timestamps that are issued when a logger is called. Users import these functions from ``flocktime.integrations.logging``."""

from __future__ import annotations

import logging
import sys
from contextlib import suppress
from functools import cache, wraps
from typing import TYPE_CHECKING, Any

from flocktime import ClockError, Timestamp
from flocktime._common.errors import clean
from flocktime.integrations._carriers import clock_and_flock
from flocktime.integrations._records import FIELD, keep_timestamp, stamp
from flocktime.integrations.refusals import is_new

if TYPE_CHECKING:
    from collections.abc import Callable, MutableMapping

    from flocktime import Clock, Flock

    Event = MutableMapping[str, Any]

#: The clock of the latest call of ``stamp_logs``.
_clock: Clock | None = None
_has_prefix = False


def stamp_logs(clock: Clock | Flock | None, *, prefix: bool = False) -> None:
    """Give every log record of this process a timestamp, at the moment when its logger is called.

    It works with any configuration of ``logging``, whether that exists already or comes later, and adds no handler. Show the
    timestamp with ``%(flocktime)s`` in your format, or with ``prefix=True``. python-json-logger and OpenTelemetry export the
    field ``flocktime`` by themselves. A record keeps a timestamp that you pass as ``extra={"flocktime": timestamp}``.

    If the clock raises a ``ClockError``, the record has ``None``, and one line on ``sys.stderr`` reports the error.

    Args:
        clock: the clock of this process, or its flock. A later call replaces it, and ``None`` ends the stamping.
        prefix: put the timestamp before each line that a stream or file handler writes, so that no format has to change.
            Lines that show the timestamp already, and lines of JSON, stay as they are.

    Raises:
        TypeError: ``clock`` is neither a clock nor a flock.

    >>> from flocktime import Clock
    >>> stamp_logs(Clock(name="orders"), prefix=True)
    >>> stamp_logs(None)
    """
    global _clock, _has_prefix
    _clock = None if clock is None else clock_and_flock(clock)[0]
    _has_prefix = prefix and clock is not None
    _wrap_handle()
    if _has_prefix:
        _wrap_format()


@cache
def _wrap_handle() -> None:
    """Stamp records in ``Logger.handle``, which each logger calls before its filters and handlers.

    A record factory would not do. A later ``setLogRecordFactory`` removes it, and its attribute makes a call with
    ``extra={"flocktime": ...}`` raise ``KeyError``.
    """
    handle = logging.Logger.handle

    @wraps(handle)
    def stamp_and_handle(self: logging.Logger, record: logging.LogRecord) -> None:
        clock = _clock
        if clock is not None and not keep_timestamp(record):
            stamp(record, _now(clock))
        handle(self, record)

    logging.Logger.handle = stamp_and_handle  # type: ignore[method-assign]


@cache
def _wrap_format() -> None:
    """Add the prefix in the handlers that write text. A formatter would also add it to the messages of queues and exporters."""

    def format_with_prefix(self: logging.StreamHandler[Any], record: logging.LogRecord) -> Any:
        line = super(logging.StreamHandler, self).format(record)
        text = vars(record).get(FIELD)
        if _has_prefix and isinstance(line, str) and isinstance(text, str) and text not in line and not _is_json(line):
            return f"{text} {line}"
        return line

    logging.StreamHandler.format = format_with_prefix  # type: ignore[method-assign, assignment]


def _is_json(line: str) -> bool:
    return line.startswith(('{"', '{ "', "{\n"))


def structlog_processor(clock: Clock | Flock) -> Callable[[Any, str, Event], Event]:
    """Return a processor for structlog that adds the field ``flocktime`` to each event that does not have it.

    If the clock raises a ``ClockError``, the field has the text of ``Timestamp.MIN``, and the error is reported once.

    >>> import structlog
    >>> from flocktime import Clock
    >>> logger = structlog.wrap_logger(None, [structlog_processor(Clock()), structlog.processors.JSONRenderer()])
    """
    clock, _ = clock_and_flock(clock)

    def add_timestamp(_logger: Any, _method: str, event: Event) -> Event:
        if FIELD not in event:
            # With ``foreign_pre_chain``, the event stands for a record that ``stamp_logs`` has stamped earlier.
            record = event.get("_record")
            timestamp = getattr(record, FIELD) if keep_timestamp(record) else _now(clock)
            event[FIELD] = str(timestamp or Timestamp.MIN)
        return event

    return add_timestamp


def loguru_patcher(clock: Clock | Flock) -> Callable[[Any], None]:
    """Return a patcher for loguru that gives each record ``{extra[flocktime]}``, unless you have bound that name.

    If the clock raises a ``ClockError``, the field has the text of ``Timestamp.MIN``, and the error is reported once.

    >>> from loguru import logger
    >>> from flocktime import Clock
    >>> stamped = logger.patch(loguru_patcher(Clock()))
    """
    clock, _ = clock_and_flock(clock)

    def add_timestamp(record: Any) -> None:
        if FIELD not in record["extra"]:
            record["extra"][FIELD] = str(_now(clock) or Timestamp.MIN)

    return add_timestamp


def _now(clock: Clock) -> Timestamp | None:
    """A timestamp for a log line. A failing clock must not stop the program that logs."""
    try:
        return clock._now_on_the_side()
    except ClockError as error:
        report_clock_error(error)
        return None


def report_clock_error(error: ClockError) -> None:
    """Report an error of the clock once, and not for each record."""
    if is_new(error, "logging"):
        report(f"log lines have no timestamp for now: {type(error).__name__}: {clean(str(error))}")


def report(problem: str) -> None:
    """Write a problem of logging itself to ``sys.stderr``, as ``logging`` does, unless ``logging.raiseExceptions`` is false."""
    if logging.raiseExceptions and sys.stderr is not None:
        with suppress(OSError, ValueError):  # it may be closed
            sys.stderr.write(f"flocktime: {problem}\n")
