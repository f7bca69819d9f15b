"""Chooses the offset at which ``Table.follow`` resumes a partition: the offset in its database, or the group's offset.

``follow`` stores each offset in the database first, and then commits it to the group with a *mark*: the flag ``followed`` in
the offset's metadata. A marked offset is therefore only a copy, and the database's offset takes precedence. An unmarked offset
was set by an operator, or by a *loop*, which is a program that iterates over ``results`` without ``follow``. An unmarked offset
takes precedence over the database's offset. If an operator has moved the offset, ``Resumer`` logs a warning later.
``docs/development/progress-format.md`` lists the same outcomes.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto


class Choice(Enum):
    """Where the partition resumes, and why."""

    #: Neither the database nor the consumer group has an offset. Begin at the oldest message.
    FIRST_START = auto()
    #: The group began in an empty partition and has read nothing, and the database has no offset. Use the group's offset.
    EMPTY_PARTITION = auto()
    #: The usual restart. Use the database's offset.
    DATABASE = auto()
    #: The database has lost writes, or is new. Log a warning, and compute the missing rows again from the database's offset, or
    #: from offset 0 if the database has no offset.
    DATABASE_BEHIND = auto()
    #: The group's offset is unmarked. Use it, and copy it to the database.
    SOURCE = auto()
    #: The group's offset is unmarked, and is ahead of what ``follow`` has read. Use it as for ``SOURCE``, but log a warning
    #: that rows may be missing.
    SOURCE_AFTER_GAP = auto()
    #: The table's rows are from another topic that had the same name. Row revisions are derived from offsets, so the old rows
    #: could have greater revisions than the new results, and hide them. Raise ``RecordsDeleted``.
    OTHER_TOPIC = auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What the consumer group and the database contain for one partition."""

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
    #: Whether an open row may need messages of both topics, and would hide the new results. See ``other_topic.py``.
    splits_an_open_row: bool = True


def choose(facts: Facts) -> Choice:
    """Decide which offset the partition resumes from. This function does no I/O."""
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
    """Decide where to resume if the group's offset is unmarked, which means that an operator or a loop has set it."""
    in_database = facts.in_database or 0
    if facts.is_other_topic and in_group < in_database and facts.has_rows and facts.splits_an_open_row:
        return Choice.OTHER_TOPIC
    # If the table has rows but the database has no offset, the user is switching from a loop with ``Table.write`` to
    # ``follow``. That loop has stored the earlier results, so no rows are missing.
    is_from_loop = facts.in_database is None and facts.has_rows
    if in_database < in_group and not is_from_loop:
        return Choice.SOURCE_AFTER_GAP
    return Choice.SOURCE
