"""Which checkpoint ``Table.follow`` resumes from: the checkpoint in its database, or the checkpoint in Redis.

``follow`` stores each checkpoint in the database first, and then copies it to Redis with a *mark*. A marked checkpoint is
therefore only a copy, and the database decides. An unmarked checkpoint was saved by a loop without ``follow``, or an operator has
removed its mark, and it must be respected. ``docs/development/progress-format.md`` lists the same outcomes.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto

from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream.redis._checkpoints import NOT_FOLLOWED, StreamPosition
from flocktime.stream.redis._entries import ms_of


class Choice(Enum):
    """Where the collector resumes, and why."""

    #: Redis has no checkpoint, and has not lost one. Begin at the oldest entry.
    FIRST_START = auto()
    #: The usual restart. Use the database's checkpoint.
    DATABASE = auto()
    #: The database has lost writes, or is new. Use its checkpoint, if any, to compute the missing rows again, and log a warning.
    DATABASE_BEHIND = auto()
    #: Redis's checkpoint is unmarked. Use it, and copy it to the database.
    SOURCE = auto()
    #: Like ``SOURCE``, but ``follow`` has not read all earlier entries, so rows may be missing. Log a warning.
    SOURCE_AFTER_GAP = auto()
    #: Redis has lost its checkpoint, or entries that ``follow`` has read. Use what remains in Redis, and log a warning. The
    #: database's checkpoint includes the lost events, so it would count them twice if a writer sent them again.
    SOURCE_LOST_WRITES = auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What Redis and the database contain for one query."""

    #: The position of Redis's checkpoint. Without a checkpoint, its field ``position`` is -1.
    in_redis: StreamPosition = field(default_factory=StreamPosition)
    #: The field ``followed`` of Redis's checkpoint, or ``None`` if that field is absent. It is a mark if it equals the cursor.
    followed: str | None = None
    #: The position of the database's checkpoint, or ``None``.
    in_database: StreamPosition | None = None
    #: The progress of the table's rows. It can be ahead of both checkpoints, because rows are stored more often.
    progress: ProgressDetails = field(default_factory=ProgressDetails)
    #: Whether the stream lacks the entry ``progress.read_cursor``, because that entry was trimmed or lost.
    is_entry_missing: bool = False
    #: Whether the result table contains any row.
    has_rows: bool = True


def choose(facts: Facts) -> Choice:
    """Decide without any I/O."""
    if _has_lost_entries(facts) or _has_lost_checkpoint(facts):
        return Choice.SOURCE_LOST_WRITES
    if facts.followed == facts.in_redis.cursor:
        return Choice.DATABASE_BEHIND if _is_database_behind(facts) else Choice.DATABASE
    if facts.in_redis.position < 0:
        return Choice.FIRST_START
    if _has_skipped_entries(facts) or _has_loop_closed_windows(facts):
        return Choice.SOURCE_AFTER_GAP
    return Choice.SOURCE


def _has_lost_entries(facts: Facts) -> bool:
    """Trimming never passes Redis's checkpoint. So if an entry after that checkpoint is missing, Redis has lost the entry."""
    return (
        facts.is_entry_missing
        and facts.progress.read_position > facts.in_redis.position
        and ms_of(facts.progress.read_cursor) >= ms_of(facts.in_redis.cursor)
    )


def _has_lost_checkpoint(facts: Facts) -> bool:
    """Whether only the database has a checkpoint, although ``follow`` copies each checkpoint to Redis."""
    return facts.in_redis.position < 0 and facts.in_database is not None and facts.progress.read_position >= 0


def _is_database_behind(facts: Facts) -> bool:
    """Whether the marked checkpoint in Redis is newer than the checkpoint in the database."""
    in_database = facts.in_database or StreamPosition(position=0)
    if in_database.position < facts.in_redis.position:
        return True
    # Positions can repeat after Redis has lost writes. So a backup from before that loss can be older despite its position.
    return facts.is_entry_missing and in_database.cursor != facts.in_redis.cursor


def _has_skipped_entries(facts: Facts) -> bool:
    """Whether Redis's checkpoint includes entries whose results ``follow`` has not stored."""
    progress = facts.progress
    if progress.read_position < 0:
        # Rows without any progress are from a loop, which ``follow`` now replaces. Nothing is missing then.
        return not facts.has_rows and facts.in_redis.position > 0
    return progress.read_position < facts.in_redis.position or progress.clock_ms < ms_of(facts.in_redis.cursor)


def _has_loop_closed_windows(facts: Facts) -> bool:
    """Whether a loop has advanced the log clock since ``follow`` stopped. That can close windows even without new entries."""
    is_from_loop = facts.followed == NOT_FOLLOWED
    return is_from_loop and facts.in_database is not None and facts.in_redis.clock > facts.progress.clock_ms
