"""The platform-specific code of the commands, for Windows and for platforms without host pages."""

from __future__ import annotations

import argparse
import errno
import glob
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any

from flocktime import Clock, PageError


class Files(argparse.Action):
    """Stores the names of files. On Windows it expands ``*`` and ``?``, because the shells there leave that to the program."""

    def __call__(self, parser: Any, namespace: Any, values: Any, _option: str | None = None) -> None:
        files = [path for value in values for path in _matches(value) or parser.error(f"no file matches {value}")]
        setattr(namespace, self.dest, files)


def _matches(pattern: str | Path) -> Sequence[str | Path]:
    """The files that a pattern matches. An ordinary name stays, even if there is no such file."""
    if sys.platform != "win32" or not {"*", "?"} & set(str(pattern)):
        return [pattern]
    names = glob.glob(str(pattern).replace("[", "[[]"))  # noqa: PTH207  # Path.glob refuses absolute patterns
    return [type(pattern)(name) for name in sorted(names)]


def reader_has_gone(error: BaseException | None) -> bool:
    """Whether writing failed because the other end of a pipe was closed. Windows calls that an invalid argument."""
    if sys.platform == "win32" and isinstance(error, OSError) and error.errno == errno.EINVAL:
        return error.filename is None
    return isinstance(error, BrokenPipeError)


def clock_on_page(path: Path) -> Clock | None:
    """A clock on a new host page; ``None`` if this system has no host pages."""
    try:
        return Clock.open(path)
    except PageError as error:
        if error.reason != "unsupported":
            raise
        return None


def stop_signals() -> list[signal.Signals]:
    """The signals that ask a command to end: Ctrl-C, a service manager, a closed terminal, and Ctrl-Break of Windows."""
    return [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, name)]


@contextmanager
def handling(signals: Sequence[signal.Signals], handler: Callable[[int, FrameType | None], object]) -> Iterator[None]:
    """Handle these signals meanwhile."""
    before = {number: signal.signal(number, handler) for number in signals}
    try:
        yield
    finally:
        for number, former in before.items():
            signal.signal(number, former)
