"""Adds the methods that are written in Python to the compiled classes. The compiled backend calls this module on import."""

from __future__ import annotations

from typing import Any

from flocktime._common import Single
from flocktime._common.clock_methods import ClockMethods
from flocktime._common.timestamp_methods import TimestampMethods


def complete(core: Any) -> None:
    """Give the compiled classes the methods that both backends share. The pure-Python classes inherit them."""
    # CPython creates a bound method at each call of a class method, which costs more than decoding a timestamp. ``Timestamp``
    # has no subclasses, so its decoders can be bound once.
    for name in [name for name in vars(core.Timestamp) if name.startswith("from_")]:
        setattr(core.Timestamp, name, getattr(core.Timestamp, name))
    core.Clock._Timestamp, core.Timestamp._from_bytes = core.Timestamp, core.Timestamp.from_bytes
    for kind, methods in ((core.Clock, ClockMethods), (core.Timestamp, TimestampMethods)):
        for name, member in (vars(Single) | vars(methods)).items():
            is_compiled = name == "__format__"  # Every f-string calls it.
            if not is_compiled and (callable(member) or isinstance(member, classmethod | property)):
                setattr(kind, name, member)
