"""Chooses the checkpoint from which ``Table.follow`` resumes: the checkpoint in its database, or the checkpoint in Redis.

``follow`` stores each checkpoint in the database first, and then copies it to Redis with a *mark*: the field ``followed`` is
set to the checkpoint's cursor. A marked checkpoint is therefore only a copy, and the database's checkpoint takes precedence. An
unmarked checkpoint in Redis takes precedence over the database's checkpoint. Either an operator has removed the mark, or the
checkpoint was saved by a *loop*, which is a program that iterates over ``results`` without ``follow``.
``docs/development/progress-format.md`` lists the same outcomes.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto

from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream.redis._collecting.checkpoints import NOT_FOLLOWED, StreamPosition
from flocktime.stream.redis._entries import ms_of


class Choice(Enum):
    """Where the collector resumes, and why."""

    #: Redis has no checkpoint, and nothing indicates that it has lost writes. Begin at the oldest entry.
    FIRST_START = auto()
    #: The usual restart. Use the database's checkpoint.
    DATABASE = auto()
    #: The database has lost writes, or is new. Use its checkpoint, if any, to compute the missing rows again, and log a warning.
    DATABASE_BEHIND = auto()
    #: Redis's checkpoint is unmarked. Use it, and copy it to the database.
    SOURCE = auto()
    #: Like ``SOURCE``, but ``follow`` has not read all earlier entries, so rows may be missing. Log a warning.
    SOURCE_AFTER_GAP = auto()
    #: Redis has lost its checkpoint, or has lost entries that ``follow`` had already read. Resume from what remains in Redis,
    #: and log a warning. The database's checkpoint is not used, because it already includes the lost events, and would count
    #: them twice if a writer sent them again.
    SOURCE_LOST_WRITES = auto()
    #: After such a loss, an operator has let a scan continue from the database's checkpoint. See ``database_states.py``.
    DATABASE_AFTER_LOSS = auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What Redis and the database contain for one query."""

    #: How far the checkpoint in Redis has read the stream. If Redis has no checkpoint, ``in_redis.position`` is -1.
    in_redis: StreamPosition = field(default_factory=StreamPosition)
    #: The field ``followed`` of Redis's checkpoint, or ``None`` if that field is absent. The checkpoint is marked if this value
    #: equals its cursor.
    followed: str | None = None
    #: The position of the database's checkpoint, or ``None``.
    in_database: StreamPosition | None = None
    #: How far the stream had been read when rows were last stored. That can be ahead of both checkpoints, because rows are
    #: stored more often than checkpoints.
    progress: ProgressDetails = field(default_factory=ProgressDetails)
    #: Whether the stream lacks the entry ``progress.read_cursor``, because that entry was trimmed or lost.
    is_entry_missing: bool = False
    #: Whether the result table contains any row.
    has_rows: bool = True
    #: For a scan: the log clock of the database's checkpoint that an operator has accepted, or ``None``.
    accepted_clock: str | None = None

    def newer_in_database(self) -> StreamPosition | None:
        """Return the position of the database's checkpoint if Redis has an older checkpoint or none."""
        found, in_redis = self.in_database, self.in_redis
        if found is not None and (found.clock, found.position) > (in_redis.clock, in_redis.position):
            return found
        return None


def choose(facts: Facts) -> Choice:
    """Decide which checkpoint the collector resumes from. This function does no I/O."""
    if (newer := facts.newer_in_database()) and facts.accepted_clock == str(newer.clock):
        return Choice.DATABASE_AFTER_LOSS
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
    """Whether Redis has lost an entry that ``follow`` has already read.

    Trimming deletes only entries before Redis's checkpoint. So a missing entry after that checkpoint was lost, not trimmed.
    """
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
    # Positions count entries, so after Redis has lost writes, new entries get the positions of the lost entries. A database
    # backup from before that loss can therefore be behind even though its position is not lower. Detect such a backup by two
    # signs: the last entry that it has seen is missing from the stream, and its cursor differs from Redis's cursor.
    return facts.is_entry_missing and in_database.cursor != facts.in_redis.cursor


def _has_skipped_entries(facts: Facts) -> bool:
    """Whether Redis's checkpoint includes entries whose results ``follow`` has not stored."""
    progress = facts.progress
    if progress.read_position < 0:
        # ``follow`` has never stored its progress. If the table has rows anyway, the user is switching from a loop with
        # ``Table.write``. That loop has stored the earlier results, so no rows are missing.
        return not facts.has_rows and facts.in_redis.position > 0
    return progress.read_position < facts.in_redis.position or progress.clock_ms < ms_of(facts.in_redis.cursor)


def _has_loop_closed_windows(facts: Facts) -> bool:
    """Whether a loop without ``follow`` has advanced the log clock since ``follow`` last ran.

    If so, that loop may have closed windows and consumed their results, even if it has read no new entries.
    """
    is_from_loop = facts.followed == NOT_FOLLOWED
    return is_from_loop and facts.in_database is not None and facts.in_redis.clock > facts.progress.clock_ms
