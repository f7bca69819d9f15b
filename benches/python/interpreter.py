"""Limits that depend on the kind of interpreter. Its standard library is the baseline, and differs greatly in speed."""

from __future__ import annotations

import sysconfig

__all__ = ["limit_for"]


def limit_for(*, gil: float, free_threaded: float) -> float:
    """Select a limit. Both were set on an optimised CPython 3.14."""
    if sysconfig.get_config_var("Py_GIL_DISABLED"):
        return free_threaded
    return gil
