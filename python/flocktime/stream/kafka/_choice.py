"""Which offset ``Table.follow`` resumes a partition from: the offset in its database, or the offset of the consumer group.

``follow`` stores each offset in the database first, and then commits it to the group with a *mark*. A marked offset is
therefore only a copy, and the database decides. An unmarked offset was set by an operator, or by a loop without ``follow``, and
must be respected. ``Resumer`` later logs its own warning if an operator has moved the offset.
``docs/development/progress-format.md`` lists the same outcomes.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto


class Choice(Enum):
    """Where the partition resumes, and why."""

    #: Neither store has an offset. Begin at the oldest message.
    FIRST_START = auto()
    #: The group began in an empty partition and has read nothing, and the database has no offset. Use the group's offset.
    EMPTY_PARTITION = auto()
    #: The usual restart. Use the database's offset.
    DATABASE = auto()
    #: The database has lost writes, or is new. Use its offset, or 0, to compute the missing rows again, and log a warning.
    DATABASE_BEHIND = auto()
    #: The group's offset is unmarked. Use it, and copy it to the database.
    SOURCE = auto()
    #: The same, but ``follow`` has not read all earlier messages, so rows may be missing. Log a warning.
    SOURCE_AFTER_GAP = auto()
    #: The rows are from another topic of this name, and would hide new results. Raise ``RecordsDeleted``.
    OTHER_TOPIC = auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What the two stores contain for one partition."""

    #: The consumer group's offset, or ``None``.
    in_group: int | None = None
    #: Whether that offset has the mark of ``follow``.
    is_marked: bool = False
    #: Whether the group began in an empty partition, and has read nothing.
    is_blank: bool = False
    #: The offset in the database, or ``None``.
    in_database: int | None = None
    #: Whether the database's offset belongs to a topic with another id.
    is_other_topic: bool = False
    #: Whether the result table contains any row.
    has_rows: bool = True


def choose(facts: Facts) -> Choice:
    """Decide without any I/O."""
    if facts.in_database is None and facts.in_group is None:
        return Choice.FIRST_START
    if facts.in_database is None and facts.is_blank:
        return Choice.EMPTY_PARTITION
    if facts.in_group is not None and not facts.is_marked:
        return _after_a_move(facts, facts.in_group)
    if facts.is_other_topic:
        return Choice.OTHER_TOPIC
    if facts.in_group is not None and (facts.in_database or 0) < facts.in_group:
        return Choice.DATABASE_BEHIND
    return Choice.DATABASE


def _after_a_move(facts: Facts, in_group: int) -> Choice:
    """An operator or a loop has set the group's offset."""
    in_database = facts.in_database or 0
    # A row's revision is derived from an offset. So another topic can continue the rows only from an offset that is not lower.
    if facts.is_other_topic and in_group < in_database and facts.has_rows:
        return Choice.OTHER_TOPIC
    # Rows without an offset in the database are from a loop, which ``follow`` now replaces. Nothing is missing then.
    is_from_loop = facts.in_database is None and facts.has_rows
    if in_database < in_group and not is_from_loop:
        return Choice.SOURCE_AFTER_GAP
    return Choice.SOURCE
