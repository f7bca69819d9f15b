"""The *process clock*, which event buffers, merges and ``instrument`` share by default.

It is created on first use, unless ``instrument`` has supplied it. This module never reads the environment.
"""

from __future__ import annotations

import gc
import weakref
from collections.abc import Callable
from functools import partial
from typing import Any

from flocktime._backend import Clock
from flocktime._process.fork_lock import fork_safe_lock


class _Holder:
    """An entry of ``register_holder``. A named tuple or a dataclass would import ``ast``, which is slow to load."""

    def __init__(
        self, reference: weakref.ref[Any], description: str, uses: Callable[[Any, Clock], bool], needs_only_source: bool
    ) -> None:
        self.reference = reference
        self.description = description
        self.uses = uses
        self.needs_only_source = needs_only_source


_lock = fork_safe_lock()
#: The reference is weak, so that a test that has frozen the time leaves no clock behind for later tests.
_current: weakref.ref[Clock] | None = None
#: The latest clock that flocktime has created. If the program has passed a clock, the program decides when to replace it.
_created: weakref.ref[Clock] | None = None
_holders: dict[int, _Holder] = {}


def get_process_clock() -> Clock:
    """Return the process clock, and create it if there is none."""
    with _lock:
        clock = _alive(_current)
        if clock is None:
            clock = Clock()
            replace_process_clock(clock, is_created=True)
        return clock


def replace_process_clock(clock: Clock, *, is_created: bool) -> None:
    """Make ``clock`` the process clock, unless it has a test's time source, which must not reach later tests.

    Raises:
        RuntimeError: See ``check_replaceable``.
    """
    global _current, _created
    if clock._source_kind() == "given":
        return
    with _lock:
        if clock is not _alive(_current):
            check_replaceable(by_os_clock=clock._source_kind() == "os")
        _current = weakref.ref(clock)
        if is_created:
            _created = _current


def check_replaceable(*, by_os_clock: bool) -> None:
    """Raise ``RuntimeError`` if flocktime has created the process clock, and a holder would be left behind with that clock.

    Args:
        by_os_clock: Whether the new clock reads the OS clock directly, without a host page or a flock.
    """
    clock = _alive(_current)
    if clock is None or clock is not _alive(_created):
        return
    keeps_source = by_os_clock and clock._source_kind() == "os"
    if _find_holder(clock, keeps_source) is None:
        return
    gc.collect()  # The holder may be garbage in a reference cycle.
    if holder := _find_holder(clock, keeps_source):
        raise RuntimeError(
            f"instrument() cannot replace the clock of this process, because {holder} already uses that clock, and effects "
            "would then sort before their causes. Call instrument() with its final clock first, before you import the module "
            "that creates that object. To keep the object on a separate clock, give it a Clock() of its own"
        )


def register_holder[T](
    holder: T, description: str, uses: Callable[[T, Clock], bool], *, needs_only_source: bool = False
) -> None:
    """Record an object that may depend on the process clock, without keeping the object alive.

    Args:
        description: Names the object in an error message, such as ``"an open EventBuffer"``.
        uses: Returns whether the holder still depends on a clock. This function must not keep a reference to the holder.
        needs_only_source: Whether the holder has a private clock on the time source of the process clock.
    """
    key = id(holder)
    _holders[key] = _Holder(weakref.ref(holder, partial(_holders.pop, key)), description, uses, needs_only_source)


def holders_of_type[T](kind: type[T]) -> list[T]:
    """Return the registered objects of this class."""
    holders = [each.reference() for each in _holders.copy().values()]
    return [each for each in holders if isinstance(each, kind)]


def _alive(reference: weakref.ref[Clock] | None) -> Clock | None:
    return None if reference is None else reference()


def _find_holder(clock: Clock, keeps_source: bool) -> str | None:
    for each in _holders.copy().values():
        holder = each.reference()
        if holder is None or (keeps_source and each.needs_only_source):
            continue
        if each.uses(holder, clock):
            return each.description
    return None
