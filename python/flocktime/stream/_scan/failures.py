"""What follows from exceptions in ``step``: whether a checkpoint is safe, and how much memory an exception may keep."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from traceback import clear_frames
from types import FrameType
from typing import Any, Final

from flocktime._process.monotonic import monotonic

#: Failures of restored states or of timers withhold checkpoints for at most this long, because the code may be right,
#: and the records malformed.
_WITHHOLD_S: Final = 3600


class Failures:
    """Notices that the ``step`` or ``on_timer`` of a new deployment is probably wrong.

    A collector then stores no checkpoint, so that the corrected deployment reads the rejected records again.

    Attributes:
        is_watching: Whether ``note_success`` can still change anything.
        has_fired: Whether ``on_timer`` has returned a valid result.
    """

    def __init__(self, restored: Iterable[Any] = ()) -> None:
        self.is_watching = True
        self._has_failed = self._has_succeeded = False
        #: The keys with a restored state, and those for which ``step`` has failed. Accepting one such state empties both.
        self._restored = set(restored)
        self._refused: set[Any] = set()
        self._withhold_until_s = 0.0
        self.has_fired = False
        self._timers_withhold_until_s = 0.0

    def note_success(self, key: Any, *, had_state: bool) -> None:
        """Record that ``step`` has accepted a record. ``had_state`` is false if the key has begun again with ``initial``."""
        self._has_succeeded = True
        if had_state and key in self._restored:
            self._restored.clear()
            self._refused.clear()
        self._restored.discard(key)
        self.is_watching = bool(self._restored)

    def note_failure(self, key: Any, *, had_state: bool) -> None:
        self._has_failed = True
        if had_state and key in self._restored:
            self._refused.add(key)
            if len(self._refused) > 1 and not self._withhold_until_s:
                self._withhold_until_s = monotonic() + _WITHHOLD_S

    def note_failed_timer(self) -> None:
        if not self._timers_withhold_until_s:
            self._timers_withhold_until_s = monotonic() + _WITHHOLD_S

    def objection(self) -> str | None:
        """Return the reason why no checkpoint should be stored now, if there is one."""
        if self._has_failed and not self._has_succeeded:
            return "all entries have been bad"
        remaining_s = self._withhold_until_s - monotonic()
        if self._refused and remaining_s > 0:
            return (
                f"step has failed for the saved states of {len(self._refused):,} keys, and has accepted no saved state. "
                f"For another {remaining_s / 60:.0f} minutes, a corrected step can receive those records again"
            )
        remaining_s = self._timers_withhold_until_s - monotonic()
        if self._timers_withhold_until_s and not self.has_fired and remaining_s > 0:
            return (
                "on_timer has failed for every timer. "
                f"For another {remaining_s / 60:.0f} minutes, a corrected on_timer can receive those timers again"
            )
        return None


def release_frames(error: BaseException, handled: BaseException | None) -> None:
    """Clear the variables of the finished calls that an exception refers to, because they contain copies of the state.

    The traceback keeps its files and line numbers. ``handled`` is an exception that the caller of the scan was already
    handling, and stays as it is.
    """
    unvisited: list[BaseException | None] = [error]
    visited = set()
    while unvisited:
        each = unvisited.pop()
        if each is None or each is handled or id(each) in visited:
            continue
        visited.add(id(each))
        unvisited += each.__cause__, each.__context__
        if isinstance(each, BaseExceptionGroup):
            unvisited += each.exceptions
        if isinstance(each, AttributeError):
            each.obj = None
        clear_frames(each.__traceback__)
    # Each frame also keeps its callers alive. The first caller that is still running ends the loop.
    caller: FrameType | None = error.__traceback__.tb_frame if error.__traceback__ else None
    with suppress(RuntimeError):
        while caller is not None:
            caller.clear()
            caller = caller.f_back
