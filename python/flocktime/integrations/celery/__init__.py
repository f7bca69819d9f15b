"""Timestamps on Celery tasks and their results. Call ``connect(clock)`` to enable them."""

# mypy: disable-error-code="import-untyped"
# Celery has no type hints.

from __future__ import annotations

from importlib.util import find_spec
from typing import TYPE_CHECKING

from celery import signals
from celery.app.task import Task
from celery.backends.base import Backend
from celery.backends.rpc import RPCBackend

from flocktime.integrations._shared import celery_results, celery_tasks
from flocktime.integrations._shared.carriers import clock_and_flock
from flocktime.integrations._shared.default_clock import register_receiver

if TYPE_CHECKING:
    from flocktime import Clock, Flock

__all__ = ["connect"]


def connect(clock: Clock | Flock) -> None:
    """Send and merge timestamps with the tasks and results of all Celery applications in this process.

    Call it once, in the module that defines the application, so that it runs both in the workers and in the processes that send
    tasks. A task's timestamps are then greater than all timestamps that the sender issued before sending the task. Each retry and
    each step of a chain is sent with a new timestamp. Calling it again replaces the clock.

    Results also carry a timestamp, so a caller that fetches a result, or the callback of a chord, is ordered after the tasks that
    it waited for. ``docs/reference/integrations.md`` lists the result backends that store the timestamp.

    If the clock cannot issue a timestamp, Celery logs the error, and still sends or runs the task.

    Args:
        clock: the clock of this process, or its flock. The processes of a prefork pool inherit it.

    >>> from flocktime import Clock
    >>> connect(Clock(name="orders"))
    """
    own_clock, _ = clock_and_flock(clock)  # raises TypeError here, because Celery only logs the exceptions of signals
    register_receiver(own_clock)
    celery_tasks.explicit = clock
    celery_tasks.connect_signals(signals)
    celery_tasks.wrap_task(Task)
    celery_results.wrap_backend(Backend)
    celery_results.wrap_rpc_backend(RPCBackend)
    if find_spec("redis") is not None:
        from celery.backends.redis import RedisBackend

        celery_results.wrap_redis_backend(RedisBackend)
