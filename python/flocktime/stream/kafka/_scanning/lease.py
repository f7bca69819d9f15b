"""``Lease``: lets one collector run a scan while the others stand by, and performs that collector's transactions.

The fencing tokens of ``Transactions`` keep the data right. The lease only keeps collectors from displacing each other.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from flocktime._process.monotonic import monotonic
from flocktime.stream._stopping import LEASE_S, Flag
from flocktime.stream._table.progress import Progress, StoredCheckpoint
from flocktime.stream._table.transactions import Outdated, Transactions
from flocktime.stream.kafka._following.same_query import SameQuery

#: How often a standby looks at the lease.
STANDBY_S: Final = 0.5


class Lease:
    """The right to run a scan. Its holder stores a new ``ProgressDetails.lease`` with each transaction."""

    progress: Progress  # ``held`` sets it.

    def __init__(self, transactions: Transactions, same_query: SameQuery) -> None:
        self._transactions = transactions
        self._same_query = same_query
        self._length_s = LEASE_S
        self._renewed_at = 0.0
        #: Whether the progress has changes that only a checkpoint may store, or a transaction has failed.
        self._is_dirty = False

    def wait(self, stop: Flag) -> bool:
        """Wait until no other collector works. Return false if this collector was stopped."""
        seen, since = None, 0.0
        while not stop.is_set():
            survey = self._transactions.survey()
            self._same_query.check(survey)
            lease = survey.details[0].lease if survey.details else ""
            if lease != seen:
                seen, since = lease, monotonic()
            if not lease or monotonic() - since > self._length_s:
                return True
            time.sleep(STANDBY_S)
        return False

    @contextmanager
    def held(self) -> Iterator[StoredCheckpoint | None]:
        """Lock out all other collectors, and yield the checkpoint. Afterwards, let a standby take over at once."""
        self.progress, checkpoint = self._transactions.claim([0])[0]
        self._same_query.note_claim(self.progress)
        self._renewed_at = monotonic()
        try:
            self.renew()
            yield checkpoint
        except Outdated:
            # The successor may have to repeat the slow work that has cost this collector its lease. The process may also only
            # have been frozen, so limit each increase.
            self._length_s = max(LEASE_S, 3 * min(monotonic() - self._renewed_at, self._length_s))
            raise
        finally:
            if not self._is_dirty:
                with suppress(Exception):  # The lease then expires by itself.
                    self._commit(None, "")

    def renew(self) -> None:
        """Raises ``Outdated``."""
        self._commit(None, os.urandom(4).hex())

    def is_due(self) -> bool:
        return monotonic() >= self.progress.heartbeat_at

    def renew_if_due(self) -> None:
        if self.is_due():
            self.renew()

    def store(self, checkpoint: StoredCheckpoint, fill: Callable[[Progress], None]) -> None:
        """Commit a checkpoint, with the changes that ``fill`` adds to the progress. Raises ``Outdated``."""
        self._is_dirty = True
        fill(self.progress)
        if self.progress.pending:
            self._same_query.note_rows(self.progress)
        self._commit(checkpoint, os.urandom(4).hex())

    def _commit(self, checkpoint: StoredCheckpoint | None, lease: str) -> None:
        self._is_dirty = True
        self.progress.details.lease = lease
        self._transactions.commit({self.progress: checkpoint})
        self._is_dirty = False
        self._renewed_at = monotonic()
