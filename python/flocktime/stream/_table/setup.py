"""Creates the tables that ``follow`` needs, and checks in advance that the collector's role can do so."""

from __future__ import annotations

from typing import Final, NamedTuple

from flocktime._process.log import logger
from flocktime.stream._table import asides
from flocktime.stream._table import progress_statements as bookkeeping
from flocktime.stream._table.store import FIRST_WRITE, Store

_NEEDS_ASIDES: Final = (
    "follow stores rejected events in flocktime_asides, and needs SELECT, INSERT and DELETE on that table. "
    "To handle those events yourself instead, pass aside= to results"
)


class Setup(NamedTuple):
    """What ``set_up`` has found."""

    #: Whether the result table was missing.
    is_new: bool
    has_rows: bool
    #: The read-only roles that can read the data of events. It is empty unless a table with such data was created.
    readers: list[str]


def set_up(store: Store, partitions: list[int], *, has_numbers: bool, keeps_asides: bool) -> Setup:
    """Begin a transaction that locks these partitions, check the result table, and create all missing tables."""
    database = store.database
    columns = store.columns(*database.begin(FIRST_WRITE, *partitions), *database.LOCK_SHARED_TABLES)
    has_rows = bool(columns) and store.prepare(columns, has_numbers=has_numbers)
    needed = {name: bookkeeping.CREATE.format(name, own) for name, own in bookkeeping.TABLES.items()}
    if keeps_asides:
        needed[asides.TABLE] = asides.CREATE
    found = database.execute([*database.enter_schema(), (database.SELECT_TABLES, {})])
    missing = [name for name in needed if (name,) not in found]
    definitions = [needed[name].format(date=database.DATE_TYPE) for name in missing]
    if not columns:
        definitions.insert(0, store.definition(has_numbers=has_numbers))
    try:
        store.create(*definitions)
    except Exception as error:
        if asides.TABLE in missing:
            error.add_note(_NEEDS_ASIDES)
        raise
    if asides.TABLE in missing:
        database.execute(database.COPY_GRANTS)
    readers = []
    if asides.TABLE in missing or "flocktime_checkpoints" in missing:
        readers = [role for (role,) in database.execute(database.SELECT_READERS)]
    return Setup(not columns, has_rows, readers)


def warn_of_readers(readers: list[str]) -> None:
    """Only warn, because a backup role looks like a dashboard's role, and its ``pg_dump`` needs every table."""
    if readers:
        logger("flocktime.stream").warning(
            "these read-only roles can read the data of events in flocktime_checkpoints and flocktime_asides: %s. "
            "Revoke that access, except from a role that takes backups",
            ", ".join(readers),
        )


def check_role(store: Store, *, has_numbers: bool) -> None:
    """Raise if a claim, or storing an aside, would fail. The check changes nothing.

    Call this before the collector stands by or joins its group, so that the collector which it should replace keeps running.
    """
    database = store.database

    def rehearse() -> None:
        set_up(store, [], has_numbers=has_numbers, keeps_asides=True)
        try:
            database.execute([*asides.PROBES, ("ROLLBACK", {})])
        except Exception as error:
            error.add_note(_NEEDS_ASIDES)
            raise

    try:
        store.perform(rehearse)
    except Exception as error:
        if not database.is_outage(error):
            raise
        # A standby needs no database until it takes over, and the claim then waits for the end of the outage.
        logger("flocktime.stream").warning("cannot check the table %s before the start: %s", store.name, error)
