"""Adapts the sender to Celery, RQ, uvicorn, uWSGI, gevent and ``multiprocessing``, which exit or fork in unusual ways."""

from __future__ import annotations

import _thread
import os
import signal
import sys
from collections.abc import Callable
from functools import cache, partial, wraps
from typing import Any, NoReturn

from flocktime._process.celery_exit import call_at_celery_exit


@cache
def call_at_worker_exit(hook: Callable[[], None], _process: int) -> None:
    """Arrange for ``hook`` to be called when a worker process exits without running ``atexit``.

    ``_process`` is the process id. It serves only as a key for ``@cache``, so that each process registers the hook once.
    """
    call_at_celery_exit(lambda **_: hook())
    # RQ ends each job's process with ``os._exit`` and offers no hook, so wrap ``os._exit``. Detect a job's process by
    # ``RQ_JOB_ID``, because ``rq.get_current_job()`` does not identify the job during its callbacks.
    if "rq" in sys.modules and "RQ_JOB_ID" in os.environ:
        os._exit = partial(_call_and_exit, hook, os._exit)
    if util := sys.modules.get("multiprocessing.util"):
        register = partial(util.Finalize, None, exitpriority=0)
        register(hook)
        # A new ``multiprocessing`` worker discards the finalizers that were registered while it imported the main module. The
        # worker then runs its after-fork callbacks, so use one to register the hook again.
        util.register_after_fork(hook, register)


def _call_and_exit(hook: Callable[[], None], exit_now: Callable[[int], NoReturn], status: int) -> NoReturn:
    try:
        hook()
    finally:
        exit_now(status)


@cache
def call_before_own_sigterm(hook: Callable[[], None]) -> None:
    """Arrange for ``hook`` to be called before the process ends itself with SIGTERM.

    uvicorn does so after its shutdown, and offers no hook to an application without a lifespan. A signal handler would not help,
    because uvicorn restores the earlier handler first.
    """
    raise_now = signal.raise_signal

    @wraps(raise_now)
    def raise_signal(number: int, /) -> None:
        try:
            if number == signal.SIGTERM and signal.getsignal(number) == signal.SIG_DFL:
                hook()
        finally:
            raise_now(number)

    signal.raise_signal = raise_signal


def call_before_pool_result(hook: Callable[[], None]) -> None:
    """In a worker of ``multiprocessing.Pool``, arrange for ``hook`` to be called before each result is sent.

    Once the pool has its results, the end of its ``with`` block terminates the workers with a signal.
    """
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing and "PoolWorker" in multiprocessing.current_process().name:
        _call_before_pickling(hook, multiprocessing.reduction.ForkingPickler)


@cache
def _call_before_pickling(hook: Callable[[], None], pickler: Any) -> None:
    # The worker's loop has already bound the ``put`` of its queue. Only the pickler is looked up for each result, and it runs
    # before the worker takes the lock that all workers share.
    dumps = pickler.dumps.__func__

    def call_and_dump(*arguments: Any, **options: Any) -> Any:
        hook()
        return dumps(*arguments, **options)

    pickler.dumps = classmethod(call_and_dump)


def forks_without_hooks() -> bool:
    """Whether this process is uWSGI's master, which forks without calling Python's fork hooks.

    If the sender's thread holds the GIL during such a fork, the new worker hangs.
    """
    uwsgi: Any = sys.modules.get("uwsgi")
    return hasattr(uwsgi, "worker_id") and not uwsgi.worker_id() and uwsgi.masterpid() in (0, os.getpid())


def allows_idle_calls() -> bool:
    """Whether an idle sender may check Redis periodically.

    The checks are disabled in two cases. Under gevent, the sender's timer would keep ``gevent.wait()`` from returning. In
    uWSGI's master, a check could coincide with a fork, which would hang the new worker.
    """
    return not _are_threads_greenlets() and not forks_without_hooks()


def start_thread(run: Callable[[], None]) -> None:
    """Call ``run`` in a new thread, which is a greenlet under gevent.

    This uses ``_thread`` instead of ``threading``. Under gevent, a ``threading.Thread`` survives a fork, and then prints a
    traceback in the child.
    """
    if (hub := _hub_of_thread_pool()) is None:
        _thread.start_new_thread(run, ())
    else:
        # A thread of gevent's pool runs no greenlets after its task has returned, so let the pool's owner start the greenlet.
        hub.loop.run_callback_threadsafe(_thread.start_new_thread, run, ())


def _hub_of_thread_pool() -> Any:
    """Return the hub that owns the thread pool of gevent in which this call runs, or ``None`` outside such a pool."""
    if not _are_threads_greenlets():
        return None
    greenlet = sys.modules["gevent"].getcurrent()
    while greenlet is not None and type(greenlet).__module__ != "gevent.threadpool":
        greenlet = greenlet.parent
    return None if greenlet is None else greenlet._hub


def _are_threads_greenlets() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("_thread"))
