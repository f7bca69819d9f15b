"""Copies and compares states. This is the only part of the explorer that looks inside the buffer."""

import io
import pickle
import threading
import weakref
from collections import deque

#: States that differ only in these attributes count as one state. They contain statistics, constants and copies.
IRRELEVANT = {"_counts", "_poll", "_after", "_snapshot", "warnings", "message", "history", "condition"}
_SCALARS = {int, str, float, bool, type(None)}
_REDUCERS = {
    type(threading.RLock()): lambda _: (threading.RLock, ()),
    # A copied result of ``applied`` shares nothing with the buffer, so the buffer's reference to it becomes ``None``.
    weakref.ref: lambda _: (getattr, (None, "absent", None)),
}


def snapshot(value):
    """Pickle a value. Each copy gets new locks."""
    file = io.BytesIO()
    pickler = pickle.Pickler(file)
    pickler.dispatch_table = _REDUCERS
    pickler.dump(value)
    return file.getvalue()


def fingerprint(value):
    """Describe all data that can be reached from ``value``, ignoring the order of sets and dictionaries."""
    return repr(_describe(value, {}))


def _describe(value, seen):
    kind = type(value)
    if kind in _SCALARS:
        return value
    if kind in (list, tuple, deque):
        return [_describe(each, seen) for each in value]
    if kind is set:
        return sorted(value)
    if id(value) in seen:
        return seen[id(value)]
    seen[id(value)] = f"object {len(seen)}"
    if isinstance(value, dict):
        keys = sorted(value, key=lambda key: getattr(key, "name", key))
        return [(_describe(key, seen), _describe(value[key], seen)) for key in keys]
    names = getattr(value, "__dict__", None) or getattr(kind, "__slots__", ())
    return [_describe(getattr(value, name, None), seen) for name in names if name not in IRRELEVANT]
