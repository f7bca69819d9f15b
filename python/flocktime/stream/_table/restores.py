"""Detects a result table that was restored from a backup without its progress and its checkpoints.

Such a table lacks the rows from the backup up to the checkpoint, and nothing would compute them again. So each checkpoint lists
the *latest rows*: one row of each of the last two transactions that stored rows. Two are needed because a restore can finish
while a transaction waits for it. That transaction then stores its rows in the restored table.

Users also delete rows on purpose, so those rows are looked up only if the table was replaced.
"""

from __future__ import annotations

from typing import Final

from flocktime.stream._saving.damage import DamagedState
from flocktime.stream._table import progress_statements as bookkeeping
from flocktime.stream._table.database import Database, Origin
from flocktime.stream._table.progress import LATEST_ROWS, Progress

#: A later pane can give the row a greater revision, a later end, or a negative revision (see ``DEMOTED``).
_HAS_ROW: Final = """EXISTS (SELECT 1 FROM {table} WHERE key_id = :key_id AND partition = :partition AND epoch = :epoch
    AND window_end >= {end}
    AND CASE WHEN window_end > {end} THEN window_start < :end ELSE revision >= :revision OR revision < 0 END)"""
#: A job that deletes old rows leaves no earlier window behind, but a backup does. Only this condition can scan the table.
_HAS_ONLY_LATER_ROWS: Final = """EXISTS (SELECT 1 FROM {table})
    AND NOT EXISTS (SELECT 1 FROM {table} WHERE window_start <= :start AND window_end <= :end)"""
_SELECT_IS_COMPLETE: Final = f"SELECT CASE WHEN {_HAS_ROW} THEN TRUE ELSE {_HAS_ONLY_LATER_ROWS} END"


def is_incomplete(database: Database, origin: Origin, progress: Progress) -> bool:
    """Whether the result table was replaced on its own since the partition's latest commit, and lacks one of its latest rows."""
    details = progress.details
    is_replaced = origin.may_be_restored and origin.table_id != details.table_oid
    if not is_replaced or origin.progress_id != details.progress_oid:
        return False
    select = _SELECT_IS_COMPLETE.replace("{end}", database.ROUNDED_END)
    for row in progress.stored_rows:
        values = {"partition": progress.partition, **row._asdict()}
        [(is_complete,)] = database.execute([(select, values)])
        if not is_complete:
            return True
    return False


def refusal(name: str, origin: Origin, progress: Progress) -> DamagedState:
    """Return the error for an incomplete table."""
    rows = f"table_name = '{name}'"
    discard = "; ".join(f"DELETE FROM {origin.schema}.{each} WHERE {rows}" for each in bookkeeping.TABLES)
    renamed = f"""replace(position, '"{LATEST_ROWS}"', '"deleted_rows"')"""
    return DamagedState(
        f"the table {name} was replaced without its checkpoint, and lacks the latest rows of partition {progress.partition}, "
        f"up to the window that ends at {progress.stored_rows[-1].end}. Stop its collectors. If the table is from a backup, "
        "restore its rows in flocktime_progress and flocktime_checkpoints from the same backup.\n"
        "Otherwise, you can discard both. The query then computes the rows again from the first event. If that event was "
        "deleted, RecordsDeleted says how to start at the oldest retained event, which omits all windows that began earlier, "
        f"even open windows. To discard both, run: {discard}\n"
        "If you have deleted the rows on purpose, continue without them: "
        f"UPDATE {origin.schema}.flocktime_checkpoints SET position = {renamed} WHERE {rows}"
    )
