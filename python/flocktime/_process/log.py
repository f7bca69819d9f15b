"""The loggers of flocktime. ``dictConfig`` disables all loggers that exist when it runs, so flocktime never registers one."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from flocktime._process.monotonic import monotonic

if TYPE_CHECKING:
    from logging import Logger

#: For each problem, the monotonic time of its latest report.
_reported_s: dict[object, float] = {}


def is_due(problem: object, every_s: float = 3600.0) -> bool:
    """Return ``True`` for the first report of a problem, and then at most once in ``every_s`` seconds.

    It takes no lock, so it is safe in a signal handler and after a fork. Two threads may therefore report at the same moment.
    """
    now_s = monotonic()
    if problem in _reported_s and now_s - _reported_s[problem] < every_s:
        return False
    _reported_s[problem] = now_s
    return True


def logger(name: str = "flocktime") -> Logger:
    """Return the program's logger of this name, or else a temporary logger with the same parent. Call it for each message."""
    import logging  # takes longer to import than this package

    registered = logging.Logger.manager.loggerDict.get(name)
    if isinstance(registered, logging.Logger):
        return registered
    parent = name.rpartition(".")[0]
    temporary = logging.getLoggerClass()(name)
    temporary.parent = logger(parent) if parent else logging.root
    return temporary


def log_fork() -> None:
    """Called by the compiled backend when a forked child first uses the clock of a flock without a host page."""
    logger().warning(
        "process %d was forked from a flock member, so its clock has left the flock and is no longer synchronised. To share "
        "the flock's time with forked workers, use Flock(..., page=PATH). Or create a Flock with its own port after the fork",
        os.getpid(),
    )
