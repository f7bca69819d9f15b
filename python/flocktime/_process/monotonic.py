"""A monotonic clock that tests cannot freeze, and a sleep during which greenlets run.

Every time limit in the package is measured with this clock. freezegun replaces ``time.monotonic`` in all modules, and some
versions of time-machine do so too. A wait that asks it never ends while a test has frozen the time.
"""

from __future__ import annotations

import time
from collections.abc import Callable

# For Windows, which has no ``clock_gettime``. freezegun does not look into tuples.
_os_monotonic_ns = (time.perf_counter_ns,)
_has_clock_gettime = hasattr(time, "clock_gettime_ns")


def monotonic_ns() -> int:
    """Nanoseconds since an arbitrary start. Compare them only with other results of this module."""
    return time.clock_gettime_ns(time.CLOCK_MONOTONIC) if _has_clock_gettime else _os_monotonic_ns[0]()


def monotonic() -> float:
    """``monotonic_ns`` in seconds."""
    return monotonic_ns() / 1e9


def greenlet_sleep() -> Callable[[float], object] | None:
    """``time.sleep`` if gevent or eventlet has replaced it, else ``None``.

    All greenlets share one thread. A wait in Rust would stop them all, so the caller must wait with this function instead.
    """
    library = getattr(time.sleep, "__module__", None) or ""
    return time.sleep if library.startswith(("gevent.", "eventlet.")) else None
