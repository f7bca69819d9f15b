"""Lets a scan continue from the checkpoint in its table's database, after Redis has lost its own copy.

The states then lack the lost events after that checkpoint, so an operator must accept them first. The acceptance contains the
checkpoint's log clock, so that it does not cover a later loss.
"""

from __future__ import annotations

import shlex
from dataclasses import replace
from typing import Final

from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.checkpoints import StreamPosition
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.scan_gaps import shown
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.redis._entries import Batch, ms_of

#: The field of Redis's checkpoint that the operator sets.
ACCEPTED: Final = "accepted_clock"


def database_offer(lease: Lease, in_database: StreamPosition, read_position: int) -> str:
    """Return the part of an error message that says what the database's states may lack, and how to accept them."""
    command = shlex.join(["redis-cli", "HSET", lease.key, ACCEPTED, str(in_database.clock)])
    read = max(read_position - in_database.position, 0)
    return (
        f"The table's database has the states as of {shown(in_database.clock)}. They would lack each later event that Redis "
        "has lost, for ever, unless a writer has resent it in time. "
        f"The table's rows include up to {read:,} later entries, and Redis may also have lost entries that nobody had read. "
        f"To continue with these states, run: {command}"
    )


def forget_loss(lease: Lease) -> Steps[None]:
    """Clear the record of the loss and its acceptance, once Redis has a copy of the database's checkpoint."""
    yield from lease.run_as_owner(scripts.SAVE, ACCEPTED, "", "lost_cursor", "")


def position_in_stream(
    lease: Lease, saved: StreamPosition, in_redis: StreamPosition, records: int
) -> Steps[StreamPosition]:
    """Translate the position of the database's checkpoint to the stream that Redis has now.

    That stream can be new or can come from a backup, so count its entries up to the saved cursor again.
    ``records`` is the number of records that the saved scan has received.
    """
    yield from lease.run_as_owner(scripts.ADVANCE_IDS, saved.cursor)
    cursor, position = in_redis.cursor, in_redis.position
    last_included = _parts(saved.cursor)
    while True:
        batch = Batch.from_reply((yield from lease.run_as_owner(scripts.READ, cursor)))
        included = [entry_id for entry_id, _ in batch.entries if _parts(entry_id) <= last_included]
        position = max(position, batch.deleted) + len(included)
        if included:
            cursor = included[-1]
        if batch.is_last or len(included) < len(batch.entries):
            break
    if cursor == saved.cursor:
        return replace(saved, position=position)
    return replace(saved, position=position, includes_lost_until=ms_of(saved.cursor), includes_lost_records=records)


def _parts(entry_id: str) -> list[int]:
    return [int(part) for part in entry_id.split("-")]
