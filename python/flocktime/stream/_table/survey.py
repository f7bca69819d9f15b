"""``Survey``: what a run has stored in all partitions of its table. Reading it disturbs no collector, unlike a claim."""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from flocktime.stream._saving.damage import Damage
from flocktime.stream._table import progress_statements as bookkeeping
from flocktime.stream._table import statements as sql
from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream._table.store import Store

_SELECT: Final = """SELECT details, position IS NOT NULL FROM flocktime_progress LEFT JOIN flocktime_checkpoints
    USING (table_name, partition) WHERE table_name = :name AND run = :run ORDER BY partition"""


class Survey(NamedTuple):
    has_rows: bool
    has_checkpoint: bool
    #: The details of each partition. Damaged details are left out, because the claim of their partition reports them.
    details: list[ProgressDetails]


def take_survey(store: Store, *, has_numbers: bool) -> Survey:
    """Perform one transaction that only reads. The progress of a dropped table or of another run is ignored, as in a claim."""
    database = store.database
    has_rows = False
    queries: list[sql.Statement] = []
    columns, tables = store.read_catalog(database.begin())
    if columns:
        has_rows = store.prepare(columns, has_numbers=has_numbers)
        if tables.issuperset(bookkeeping.TABLES):
            queries.append((_SELECT, {"name": store.name, "run": store.run}))
    partitions = database.execute([*queries, sql.COMMIT])
    details = []
    for text, _ in partitions:
        with suppress(Damage):
            details.append(ProgressDetails.parse(text))
    return Survey(has_rows, any(has_checkpoint for _, has_checkpoint in partitions), details)
