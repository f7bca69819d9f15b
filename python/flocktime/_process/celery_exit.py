"""Runs code when a process of Celery's pool exits, because such a process does not run ``atexit``."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable
from typing import Any


def call_at_celery_exit(receiver: Callable[..., None]) -> None:
    """Connect ``receiver`` to Celery's shutdown signal, if the program has imported Celery's signals.

    The receiver must accept any keyword arguments. Celery ignores a receiver that is already connected.
    """
    if signal := _shutdown_signal():
        signal.connect(receiver, weak=False)


def _shutdown_signal() -> Any:
    return getattr(sys.modules.get("celery.signals"), "worker_process_shutdown", None)


def _entered_child() -> None:
    """Replace the signal's lock, which stays locked in the child if another thread was connecting a receiver.

    Making the fork wait for that thread could deadlock: ``dictConfig`` starts handlers under a lock that a fork needs too.
    """
    if signal := _shutdown_signal():
        signal.lock = threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_entered_child)
