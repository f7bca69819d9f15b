"""``Renewal``: renews the lease during a slow transaction. A standby that took over would only repeat the same slow work.

The transaction must commit even if Redis hangs or has lost writes. So each renewal runs in a short-lived thread, and its
result is ignored. Only a transaction that makes progress starts a renewal, so a collector that is stuck still loses its
lease.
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
        # Starting a thread fails if the process has reached its thread limit, or is exiting.
        with suppress(RuntimeError):
            thread.start()
            self._thread = thread

    def _attempt(self) -> None:
        with suppress(Exception):  # The collector's next call meets the same fault, and handles it.
            # The generator yields only to pause before a retry, so one ``next`` makes exactly one attempt.
            next(self._lease.renew_if_due(), None)
