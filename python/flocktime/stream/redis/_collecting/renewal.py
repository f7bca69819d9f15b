"""``Renewal``: renews the collector's lease in Redis during a slow database transaction.

Without renewals, a standby would take over, only to repeat the same slow transaction.

The transaction must commit even if Redis hangs or has lost writes. So each renewal runs in a short-lived thread, and its result
is ignored. A renewal starts only between two statements of the transaction, so a collector that is stuck in one statement still
loses its lease.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import Self

from flocktime.stream.redis._collecting.lease import Lease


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
        # Starting a thread fails if the process has reached its thread limit, or is exiting.
        with suppress(RuntimeError):
            thread.start()
            self._thread = thread

    def _attempt(self) -> None:
        # Ignore any error. The collector's next call to Redis runs into the same error, and handles it.
        with suppress(Exception):
            # The generator yields only to pause before a retry, so one ``next`` makes exactly one attempt.
            next(self._lease.renew_if_due(), None)
