"""Celery: ``connect(clock)`` adds a timestamp to each task that is sent, and to each result, and merges them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from celery.signals import before_task_publish, task_prerun  # type: ignore[import-untyped]

from flocktime.integrations import _celery_results
from flocktime.integrations._carriers import clock_and_flock
from flocktime.integrations.headers import extract, inject

if TYPE_CHECKING:
    from flocktime import Clock, Flock

__all__ = ["connect"]


def connect(clock: Clock | Flock) -> None:
    """Send timestamps with the tasks of all Celery applications of this process.

    Call it once where the application is defined, so that workers and processes that send tasks both do. Timestamps that
    a task issues are then greater than those that were issued before it was sent. Retries and chains are sent anew.

    Results carry a timestamp too. So a caller that fetches a result, and the callback of a chord, come after the tasks
    that they have waited for. ``docs/deployment.md`` says which result backends store the timestamp.

    If the clock cannot issue a timestamp, Celery logs the error, and the task is sent or runs nevertheless.

    Args:
        clock: the clock of this process, or its flock. The processes of the prefork pool inherit it.

    >>> from flocktime import Clock
    >>> connect(Clock(name="orders"))
    """
    clock_and_flock(clock)  # raises TypeError here, because Celery only logs exceptions of the functions below

    def on_publish(headers: dict[str, Any], **_: Any) -> None:
        inject(clock, headers)

    def on_start(task: Any, **_: Any) -> None:
        extract(clock, task.request.headers, sender=task.request.origin)

    before_task_publish.connect(on_publish, weak=False)
    task_prerun.connect(on_start, weak=False)
    _celery_results.connect(clock)
