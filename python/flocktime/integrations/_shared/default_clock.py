"""The clock of columns and replicated models that were given none.

A row must sort after the request that writes it, so its timestamp comes from a clock that receives this process's messages.
``instrument`` and the integrations register their clocks when they are set up, and each write looks its clock up.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable
from functools import partial

from flocktime import Clock, Timestamp
from flocktime._process_clock import get_process_clock

#: The registered clocks by their ``id``. ``in`` would be slow with a ``WeakValueDictionary``.
receivers: dict[int, weakref.ref[Clock]] = {}
#: Functions that return the clock in a framework's settings, for processes that load no middleware.
configured: list[Callable[[], Clock | None]] = []
#: The clock of the latest set-up. No other test clock is preferred to a real clock, since it may belong to an earlier test.
_latest: weakref.ref[Clock] | None = None
#: Keeps the process clock alive while no clock is registered. With a new clock for each write, rows could go backwards.
_kept: Clock | None = None


def register_receiver(clock: Clock, *, is_set_up: bool = True) -> None:
    """Record that a clock receives requests, tasks or messages, without keeping the clock alive.

    Args:
        is_set_up: ``False`` for the clock of a single message, which may belong to a test's client.
    """
    global _latest, _kept
    key = id(clock)
    receivers[key] = weakref.ref(clock, partial(receivers.pop, key))
    _kept = None
    if is_set_up:
        _latest = weakref.ref(clock)


def default_clock() -> Clock:
    """Return the clock for a write that happens now."""
    global _kept
    latest = None if _latest is None else _latest()
    if latest is not None and (len(receivers) == 1 or _is_test_clock(latest)):
        return latest
    clocks = [clock for reference in receivers.copy().values() if (clock := reference()) is not None]
    if not clocks:
        clock = _configured_clock() or get_process_clock()
        _kept = clock
        return clock
    # Any of the clocks may have received the request. The clock that is furthest ahead is past it in every case.
    real_clocks = [clock for clock in clocks if not _is_test_clock(clock)]
    return max(real_clocks or clocks, key=lambda clock: clock.last or Timestamp.MIN)


def _configured_clock() -> Clock | None:
    for find in configured:
        if clock := find():
            return clock
    return None


def _is_test_clock(clock: Clock) -> bool:
    return clock._source_kind() == "given"
