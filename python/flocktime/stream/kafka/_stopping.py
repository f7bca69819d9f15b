"""How the loop over the results is stopped."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Protocol

#: SIGTERM ends the process after this time, even if the body of the loop has not returned.
GRACE_S: Final = 2.0


class Flag(Protocol):
    """An event of ``threading``, ``asyncio`` or ``multiprocessing``."""

    def is_set(self) -> bool: ...


class Stopped(Exception):
    """The flag was set during a wait."""


@contextmanager
def stopped_by_sigterm() -> Iterator[Flag]:
    """A flag that SIGTERM sets, if that signal would otherwise end the process at once. It does so when the context ends.

    A process that ends without leaving its group blocks its partitions for ``session.timeout.ms``, 45 s by default.
    """
    flag, process = threading.Event(), os.getpid()
    if not _is_main_thread() or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield flag
        return

    def on_signal(number: int, _frame: object) -> None:
        signal.signal(number, signal.SIG_DFL)
        if os.getpid() != process:  # a forked child, which has no loop
            signal.raise_signal(number)
        flag.set()
        deadline = threading.Timer(GRACE_S, os.kill, (process, number))
        deadline.daemon = True
        deadline.start()

    signal.signal(signal.SIGTERM, on_signal)
    try:
        yield flag
    finally:
        if _is_main_thread() and signal.getsignal(signal.SIGTERM) is on_signal:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
    if flag.is_set():
        signal.raise_signal(signal.SIGTERM)


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()
