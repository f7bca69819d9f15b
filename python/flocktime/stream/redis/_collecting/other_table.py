"""Refuses a standby whose table differs from the table of the collector that holds the lease.

Such a standby would leave its own table empty, and after a takeover, the first table would get no more rows.

Names and addresses cannot identify a table, because they change, and have many spellings. So ``follow`` stores random text in the
table's progress, and reports that *identity* to Redis after each commit. Even an idle collector commits every few seconds.

A standby judges only by a commit that was reported while it watched. An older report proves nothing: its collector may have been
killed, the database may have been restored since, or the lease may now belong to a loop or to an earlier release.
"""

from __future__ import annotations

import os
from functools import partial
from typing import NamedTuple

from flocktime.stream._table.progress import Progress
from flocktime.stream._table.store import Store
from flocktime.stream._table.survey import take_survey
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.steps import Steps


def identify(progress: Progress) -> None:
    """Give the table an identity, unless it has a valid one. The next commit stores it."""
    stored: object = progress.details.identity
    if not (isinstance(stored, str) and stored.isascii() and stored.isalnum()):
        progress.details.identity = os.urandom(16).hex()


def table_field(progress: Progress) -> str:
    """Return the report of a finished commit. The fencing token makes each report differ from the previous report."""
    return f"{progress.details.identity} {progress.token}"


class _Holder(NamedTuple):
    """The fields of these names in Redis."""

    owner: bytes | None = None
    table: bytes | None = None


class OtherTableCheck:
    """What one standby knows about the table of the lease's holder."""

    def __init__(self, lease: Lease, store: Store) -> None:
        self._lease = lease
        self._store = store
        self._holder = _Holder()
        #: The identities that the latest survey has found in the standby's own table.
        self._own: list[str] = []
        #: Whether the previous look has found another table. Only a second look refuses, because a collector that stops
        #: commits just before it releases the lease.
        self._has_differed = False

    def look(self, *, has_numbers: bool) -> Steps[None]:
        """Raise ``ValueError`` if the holder follows another table. Call this after each failed attempt to take the lease."""
        previous = self._holder
        holder = _Holder(*(yield from self._lease.run(scripts.LOAD, *_Holder._fields)))
        self._holder = holder
        had_differed = self._has_differed
        self._has_differed = False
        if holder.owner is None or holder.owner != previous.owner or holder.table is None:
            return
        if had_differed or holder.table != previous.table:
            identity = holder.table.decode(errors="replace").partition(" ")[0]
            self._has_differed = self._differs(identity, has_numbers=has_numbers)
        if had_differed and self._has_differed:
            raise ValueError(
                f"{self._lease.key}: a running collector stores this name's results in another table or database, so the "
                f"table {self._store.name} would get no rows. To fill both tables, pass another name to results. "
                "For a standby, pass the same database and table as the running collector. "
                "To switch to this table, stop the other table's collectors first"
            )

    def _differs(self, identity: str, *, has_numbers: bool) -> bool:
        """Whether the standby's table is known to lack this identity. After a match, the database is not asked again."""
        if identity in self._own:
            return False
        store = self._store
        try:
            survey = store.perform(partial(take_survey, store, has_numbers=has_numbers))
        except Exception as error:
            if not store.database.is_outage(error):
                raise
            # A standby needs no database until it takes over.
            self._lease.warn("cannot check the table %s while standing by: %s", store.name, error)
            return False
        self._own = [details.identity for details in survey.details]
        return identity not in self._own
