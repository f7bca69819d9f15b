"""The SQL for flocktime's two bookkeeping tables, which is the same for both databases.

Every later version must be able to read these tables: see ``docs/development/progress-format.md``.
"""

from __future__ import annotations

from typing import Final

#: Maps each table to its columns, apart from the primary key. Checkpoints have their own table, because they are large and
#: contain data from the user's events.
TABLES: Final = {
    "flocktime_checkpoints": "position text, state bytea",
    "flocktime_progress": "complete_until {date}, idle_until {date}, updated_at {date}, records bigint, late bigint, "
    "bad bigint, run text, details text, token text",
}
CREATE: Final = "CREATE TABLE {} (table_name text, partition integer, {}, PRIMARY KEY (table_name, partition))"
#: Deletes stale progress or checkpoints, if the result table is new or the progress belongs to another run.
FORGET: Final = """DELETE FROM {} WHERE table_name = :name
    AND (:is_new OR EXISTS (SELECT 1 FROM flocktime_progress WHERE table_name = :name AND run <> :run))"""
SELECT_OTHER_RUNS: Final = (
    "SELECT DISTINCT run FROM flocktime_progress WHERE table_name = :name AND run <> :run AND NOT :is_new"
)
CLAIM: Final = """INSERT INTO flocktime_progress (table_name, partition, updated_at, records, late, bad, run, token)
    VALUES (:name, :partition, CURRENT_TIMESTAMP, 0, 0, 0, :run, :token)
    ON CONFLICT (table_name, partition) DO UPDATE SET token = :token"""
UNDO_CLAIM: Final = """UPDATE flocktime_progress SET token = :previous
    WHERE table_name = :name AND partition = :partition AND token = :token"""
#: The partitions of a transaction. The range can also contain other partitions, whose rows the caller ignores.
_IN_RANGE: Final = "table_name = :name AND partition BETWEEN :first AND :last"
LOAD: Final = f"""SELECT partition, details, position, state FROM flocktime_progress LEFT JOIN flocktime_checkpoints
    USING (table_name, partition) WHERE {_IN_RANGE}"""
SELECT_TOKENS: Final = f"SELECT partition, token FROM flocktime_progress WHERE {_IN_RANGE}"
#: The reasons for which ``SELECT_OBJECTION`` stops a commit.
COMMITTED: Final = "committed"
OUTDATED: Final = "outdated"
REPLACED: Final = "replaced"
#: The only comparison of the fencing tokens. It returns no row if the commit may proceed. ``:expected`` lists the tokens that the
#: collector stored last, as in ``" 0=ab12 7=cd34 "``, so the statement's text is the same for any number of partitions.
#: The placeholder is for ``Database.TABLE_ID``.
SELECT_OBJECTION: Final = f"""SELECT objection FROM (SELECT CASE
        WHEN count(CASE WHEN token = :token THEN 1 END) = :count THEN '{COMMITTED}'
        WHEN count(CASE WHEN replace(:expected, ' ' || partition || '=' || token || ' ', '') <> :expected THEN 1 END) <> :count
            THEN '{OUTDATED}'
        WHEN coalesce(CAST({{}} AS bigint), -1) <> :table_id THEN '{REPLACED}'
    END AS objection FROM flocktime_progress WHERE {_IN_RANGE}) AS fence WHERE objection IS NOT NULL"""
UPDATE: Final = """UPDATE flocktime_progress SET complete_until = :complete_until, idle_until = :idle_until,
    updated_at = CURRENT_TIMESTAMP, records = :records, late = :late, bad = :bad, details = :details, token = :token
    WHERE table_name = :name AND partition = :partition"""
UPDATE_DETAILS: Final = """UPDATE flocktime_progress SET details = :details, token = :token
    WHERE table_name = :name AND partition = :partition"""
SAVE: Final = """INSERT INTO flocktime_checkpoints (table_name, partition, position, state)
    VALUES (:name, :partition, :position, :state)
    ON CONFLICT (table_name, partition) DO UPDATE SET position = excluded.position, state = excluded.state"""
