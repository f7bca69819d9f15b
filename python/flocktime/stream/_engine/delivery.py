"""Tracks whether the user's loop has handled the latest pane, so that an unhandled pane can be delivered again."""

from __future__ import annotations

import sys
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final

from flocktime.stream.outcomes import Aside, Pane

if TYPE_CHECKING:
    from asyncio import Task

#: Identifies the current iteration of a loop over ``panes_async``. If the loop's body starts a task, the task inherits this
#: variable, and so counts as part of the body.
_TURN: Final[ContextVar[object]] = ContextVar("flocktime.stream.turn")


class Delivery:
    """Tracks the pane that a loop over ``panes`` or ``panes_async`` is handling.

    If the loop was interrupted, the pane may have to be delivered again, for example after ``Run.save`` and a restart. But Python
    closes a generator in the same way after ``break`` and after an exception. So this class has to infer an interruption. It
    checks whether an exception is being handled, and it checks the state of the loop's ``asyncio`` task.

    Attributes:
        pane: the pane that the loop is handling or has stopped at, or ``None`` if there is no pane to repeat.
        earlier_error: the exception that was already being handled when the pane was yielded.
        has_ended: whether the loop was left.
    """

    def __init__(self) -> None:
        self.pane: Pane | None = None
        #: The latest pane that the program is assumed to have handled.
        self._acknowledged: Pane | None = None
        self.earlier_error: BaseException | None = None
        self._task: Task[Any] | None = None
        self._cancellations = 0
        self._turn = object()
        self.has_ended = self._was_interrupted = self._was_cancelled = False

    def __deepcopy__(self, memo: dict[int, Any]) -> Delivery:
        return Delivery()  # The loop belongs to the original run, so a copy of the run has no pane to track.

    def note_task(self) -> None:
        """Remember the task that receives the next pane."""
        self._task, self._turn = _current_task(), object()
        self._cancellations = self._task.cancelling() if self._task else 0
        _TURN.set(self._turn)

    def leave(self) -> None:
        """Record that the loop was left. Check for a cancellation now, because ``asyncio.timeout`` soon uncancels the task."""
        self._was_cancelled, self.has_ended = self.is_cancelled(), True

    def end(self) -> None:
        """Record that the generator was closed.

        Keep tracking the loop's task only if it has already failed or been cancelled. A later failure is unrelated to the pane.
        """
        self.leave()
        if not self.is_cancelled() and not self._has_task_failed():
            self._task = None

    def is_cancelled(self) -> bool:
        """Whether the loop's task was cancelled after it received the pane, and before it left the loop."""
        if self.has_ended:
            return self._was_cancelled
        return self._task is not None and self._task.cancelling() > self._cancellations

    def unhandled(self) -> Pane | None:
        """Return the pane if it seems unhandled. Otherwise mark the pane as handled, and return ``None``.

        The pane normally counts as handled if this method is called from the loop's body or after ``break``.
        """
        if self.pane is None or self.pane is self._acknowledged:
            return None
        if self._was_interrupted or self.is_cancelled() or self._has_task_failed():
            return self.pane
        error = sys.exception()
        if error is not None and error is not self.earlier_error and not isinstance(error, GeneratorExit):
            self._was_interrupted = self.has_ended
        elif not self._is_in_another_task():
            self._acknowledged = self.pane
            return None
        return self.pane

    def was_left_at_pane(self) -> bool:
        """Whether the loop stopped without asking for the next pane, for example because of ``break`` or an interruption."""
        if self.pane is None:
            return False
        return self.has_ended or (self.unhandled() is not None and not self._is_in_another_task())

    def follow_with(self, outcomes: list[Pane | Aside]) -> None:
        """Update the current pane's status before the program receives the newer ``outcomes``.

        If the loop has ended, call ``unhandled`` for its side effect: it can mark the pane as handled or interrupted.

        If an outcome replaces the pane, forget the pane, because repeating it would overwrite the newer result.
        """
        if self.has_ended:
            self.unhandled()
        pane = self.pane
        replaced = (old for each in outcomes if isinstance(each, Pane) for old in each.replaces)
        if pane is not None and any(old[:4] == pane[:4] for old in replaced):  # Compare key, start, end and epoch.
            self.pane = None

    def _has_task_failed(self) -> bool:
        # For a finished task, get_stack() returns frames only if the task has failed. Avoid exception(), which marks the error
        # as retrieved: asyncio would then not log "Task exception was never retrieved".
        task = self._task
        return task is not None and task.done() and (task.cancelled() or bool(task.get_stack(limit=1)))

    def _is_in_another_task(self) -> bool:
        if self._task is None or self._task.done() or _TURN.get(None) is self._turn:
            return False
        return _current_task() not in (None, self._task)


def _current_task() -> Task[Any] | None:
    import asyncio  # Import lazily, because asyncio is slow to import.

    try:
        return asyncio.current_task()
    except RuntimeError:  # No asyncio event loop is running in this thread.
        return None
