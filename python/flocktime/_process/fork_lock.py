"""A lock that a forked child does not inherit in a locked state."""

from __future__ import annotations

import os
import threading
from contextlib import suppress


def fork_safe_lock() -> threading.RLock:
    """Return a reentrant lock that is held during each fork. It is never freed, so keep it in a module."""
    lock = threading.RLock()

    def release_in_child() -> None:
        with suppress(RuntimeError):  # uWSGI can run the hooks after a fork without the hooks before it
            lock.release()

    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=lock.acquire, after_in_parent=lock.release, after_in_child=release_in_child)
    return lock
