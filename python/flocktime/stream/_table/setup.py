"""Creates the tables that ``follow`` needs, and checks in advance that the collector's role can do so."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from flocktime._process.log import logger
from flocktime.stream._table import asides, states
from flocktime.stream._table import progress_statements as bookkeeping
from flocktime.stream._table.statements import Statement
from flocktime.stream._table.store import FIRST_WRITE, Store


class _Optional(NamedTuple):
    """A table that only some collectors need."""

    create: str
    probes: Sequence[Statement]
    #: The note for an error of those statements.
    advice: str


_OPTIONAL: Final = {
    asides.TABLE: _Optional(
        asides.CREATE,
        asides.PROBES,
        "follow stores rejected events in flocktime_asides, and needs SELECT, INSERT and DELETE on that table. "
        "To handle those events yourself instead, pass aside= to results",
    ),
    states.TABLE: _Optional(
        states.CREATE,
        states.PROBES,
        "a scan on Kafka stores its states in flocktime_states, and needs SELECT, INSERT, UPDATE and DELETE on that table",
    ),
}


class Setup(NamedTuple):
    """What ``set_up`` has found."""

    #: Whether the result table was missing.
    is_new: bool
    has_rows: bool
    #: The read-only roles that can read the data of events. It is empty unless a table with such data was created.
    readers: list[str]
    #: The tables with such data.
    private_tables: list[str]


def set_up(store: Store, partitions: list[int], *, has_numbers: bool, keeps_asides: bool, keeps_states: bool) -> Setup:
    """Begin a transaction that locks these partitions, check the result table, and create all missing tables."""
    database = store.database
    columns, found = store.read_catalog([*database.begin(FIRST_WRITE, *partitions), *database.LOCK_SHARED_TABLES])
    has_rows = bool(columns) and store.prepare(columns, has_numbers=has_numbers)
    needed = {name: bookkeeping.CREATE.format(name, own) for name, own in bookkeeping.TABLES.items()}
    optional = _optional(keeps_asides, keeps_states)
    needed |= {name: table.create for name, table in optional.items()}
    missing = [name for name in needed if name not in found]
    definitions = [needed[name].format(date=database.DATE_TYPE) for name in missing]
    if not columns:
        definitions.insert(0, store.definition(has_numbers=has_numbers))
    new = [name for name in optional if name in missing]
    try:
        store.create(*definitions)
    except Exception as error:
        for name in new:
            error.add_note(optional[name].advice)
        raise
    readers = []
    if new or "flocktime_checkpoints" in missing:
        grants = [statement for name in new for statement in database.copy_grants(name)]
        readers = [role for (role,) in database.execute([*grants, *database.SELECT_READERS])]
    private = ["flocktime_checkpoints", asides.TABLE]
    if keeps_states or states.TABLE in found:
        private.insert(1, states.TABLE)
    return Setup(not columns, has_rows, readers, private)


def _optional(keeps_asides: bool, keeps_states: bool) -> dict[str, _Optional]:
    is_needed = {asides.TABLE: keeps_asides, states.TABLE: keeps_states}
    return {name: table for name, table in _OPTIONAL.items() if is_needed[name]}


def warn_of_readers(setup: Setup) -> None:
    """Only warn, because a backup role looks like a dashboard's role, and its ``pg_dump`` needs every table."""
    if setup.readers:
        logger("flocktime.stream").warning(
            "these read-only roles can read the data of events in %s and %s: %s. "
            "Revoke that access, except from a role that takes backups",
            ", ".join(setup.private_tables[:-1]),
            setup.private_tables[-1],
            ", ".join(setup.readers),
        )


def check_role(store: Store, *, has_numbers: bool, keeps_asides: bool = True, keeps_states: bool = False) -> None:
    """Raise if a claim, or storing an aside or a state, would fail. The check changes nothing.

    Call this before the collector stands by or joins its group, so that the collector which it should replace keeps running.
    """
    database = store.database

    def rehearse() -> None:
        set_up(store, [], has_numbers=has_numbers, keeps_asides=keeps_asides, keeps_states=keeps_states)
        for table in _optional(keeps_asides, keeps_states).values():
            try:
                database.execute(table.probes)
            except Exception as error:
                error.add_note(table.advice)
                raise
        database.execute([("ROLLBACK", {})])

    try:
        store.perform(rehearse)
    except Exception as error:
        if not database.is_outage(error):
            raise
        # A standby needs no database until it takes over, and the claim then waits for the end of the outage.
        logger("flocktime.stream").warning("cannot check the table %s before the start: %s", store.name, error)
