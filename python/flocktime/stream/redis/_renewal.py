"""``Renewal``: keeps the lease during a slow transaction, which a standby could only repeat.

The transaction must commit even if Redis hangs, or has lost the entries behind its rows. So each attempt runs in a short-lived
thread, and its outcome is ignored. A collector that is stuck starts no attempt, and still loses its lease.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import Self

from flocktime.stream.redis._lease import Lease


class Renewal:
    """A context manager around one transaction. The collector must not call Redis within the block."""

    def __init__(self, lease: Lease) -> None:
        self._lease = lease
        self._thread: threading.Thread | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._thread is not None:
            self._thread.join()

    def start(self) -> None:
        """Start an attempt to renew the lease, unless an attempt is still running. This neither waits nor raises."""
        if self._thread is not None and self._thread.is_alive():
            return
        thread = threading.Thread(target=self._attempt, name="flocktime-lease", daemon=True)
        with suppress(RuntimeError):  # The process has no thread to spare, or is exiting.
            thread.start()
            self._thread = thread

    def _attempt(self) -> None:
        with suppress(Exception):  # The collector's next call meets the same fault, and handles it.
            next(self._lease.renew_if_due(), None)  # The first step would be the pause before a retry.
