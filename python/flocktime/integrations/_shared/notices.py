"""Reports from places where a log handler must not be called, because that handler may be the caller."""

from __future__ import annotations

import logging
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar, copy_context
from typing import Final

from flocktime._process.log import logger

#: Whether ``instrument`` is handling a client's request or its response. A log handler may have made that request.
is_in_client: Final = ContextVar("flocktime.is_in_client", default=False)
_HANDLER_WAIT_S: Final = 0.5


def log(level: int, message: str, *arguments: object) -> None:
    """Log to the ``flocktime`` logger. Inside a client's request, another thread does that."""
    if not is_in_client.get():
        logger().log(level, message, *arguments, stacklevel=2)
    elif not _run_aside(lambda: logger().log(level, message, *arguments)):
        report(message % arguments)


def report_from_client(problem: str) -> None:
    """``report`` inside a client's request. Some programs, such as Celery's workers, redirect ``sys.stderr`` to a logger."""
    if not _run_aside(lambda: report(problem)):
        report(problem)


def report(problem: str) -> None:
    """Write a problem to ``sys.stderr``, as ``logging`` does with its own, unless ``logging.raiseExceptions`` is false."""
    if logging.raiseExceptions and sys.stderr is not None:
        with suppress(OSError, ValueError):  # it may be closed
            sys.stderr.write(f"flocktime: {problem}\n")


def _run_aside(write: Callable[[], None]) -> bool:
    """Write from another thread. Returns ``False`` if no thread can start, as during the interpreter's shutdown.

    The request waits briefly for that thread, so the line usually exists when the request returns. If a handler has made the
    request and holds its lock, the handler gets the record afterwards.
    """
    thread = threading.Thread(target=copy_context().run, args=[write], name="flocktime-log", daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return False
    thread.join(_HANDLER_WAIT_S)
    return True
