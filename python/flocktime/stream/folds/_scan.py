"""``Scan``: the settings of ``Stream.scan``. ``_scan/scanned.py`` runs it."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from dataclasses import dataclass
from inspect import iscoroutinefunction
from typing import Any

from flocktime._common.errors import error_line, short_repr
from flocktime._process.interrupts import raise_interrupt
from flocktime.stream.folds._base import ColumnFold


@dataclass(frozen=True, repr=False, kw_only=True)
class Scan(ColumnFold):
    """The only aggregate of a scan. ``Stream.scan`` documents the fields. ``function`` is its ``step``."""

    column: None = None
    function: Callable[[Any, Any], tuple[Any, Any]]
    #: The pickle of the first state.
    initial: bytes
    expire: float | None
    since: Any

    def __post_init__(self) -> None:
        if not callable(self.function) or iscoroutinefunction(self.function):
            raise TypeError(
                f"step must be an ordinary function of a state and a record, not {short_repr(self.function)}"
            )

    def __repr__(self) -> str:
        since = "" if self.since is None else f", since={self.since!r}"
        return f"scan({self.function!r}, expire={self.expire!r}, initial={pickle.loads(self.initial)!r}{since})"

    @property
    def kind(self) -> str:
        return "scan"


def pickled_initial(initial: Any) -> bytes:
    """Validate the argument ``initial``, and return its pickle."""
    if callable(initial):
        raise TypeError(
            f"initial must be a state, such as {{}}, not the callable {short_repr(initial)}. Each key gets its own copy"
        )
    if type(initial) is object:
        raise TypeError(
            "initial cannot be a sentinel from object(), because each key gets a copy, which is another object. "
            "Use None, or a member of an Enum"
        )
    try:
        return pickle.dumps(initial)
    except Exception as error:
        raise_interrupt(error)
        raise TypeError(
            f"initial cannot be pickled ({error_line(repr(error))}): "
            "use standard values, or classes and functions from the top level of a module"
        ) from error
