"""Keeps a scan from beginning with empty states if Redis lacks entries that those states need.

A window that lacks entries can be omitted, but a state would be wrong for ever.
"""

from __future__ import annotations

from datetime import datetime
from typing import cast

from flocktime._backend import Timestamp
from flocktime.stream._engine.engine import Engine
from flocktime.stream._open_windows.scanned import Scanned
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._checkpoints import StreamPosition
from flocktime.stream.redis._entries import Batch, RecordsDeleted, ms_of
from flocktime.stream.redis._lease import Lease
from flocktime.stream.redis._steps import Steps


def check_beginning(lease: Lease, engine: Engine, reached: StreamPosition, earlier: StreamPosition) -> Steps[None]:
    """Raise ``RecordsDeleted`` if a scan has lost its checkpoint, and cannot compute its states again.

    ``reached`` is the position of the checkpoint in Redis. ``earlier`` is how far the scan is known to have read before.
    """
    if not engine.query._scan or reached.position >= 0 or earlier.position <= 0:
        return
    cause = f"Redis has lost the checkpoint {lease.key}, with the state of every key as of {_shown(earlier.clock)}"
    has_read = earlier.cursor != StreamPosition.cursor
    if has_read and not (yield from lease.run(scripts.CONTAINS, earlier.cursor)):
        refuse_gap(engine, earlier.clock, f"{cause}, and also its entries. Restore Redis from a backup if you can")
    batch = Batch.from_reply((yield from lease.run_as_owner(scripts.READ, reached.cursor)))
    if batch.deleted:
        refuse_gap(engine, trimmed_until_ms(batch), f"{cause}, and {lease.stream!r} was trimmed")


def trimmed_until_ms(batch: Batch) -> int:
    """Return the latest arrival that a deleted entry can have had. ``batch`` is from the beginning of the stream."""
    return ms_of(batch.entries[0][0]) if batch.entries else batch.latest_ms


def refuse_gap(engine: Engine, missing_until_ms: int, cause: str) -> None:
    """Raise ``RecordsDeleted`` if the scan needs records that arrived by this time."""
    scanned = cast("Scanned", engine.windows)
    scale, stream = engine.scale, engine.query.windowed.stream
    latest = scale.read(Timestamp(1000 * missing_until_ms))
    if stream.time is not None:
        latest += scale.ticks(stream.max_lead)
    if scanned.since is not None and scanned.since > latest:
        return
    second = scale.ticks(1)
    since = scale.show((latest // second + 1) * second)
    if isinstance(since, datetime):
        since = since.isoformat()
    raise RecordsDeleted(
        f"{cause}. The scan's states would lack the missing records for ever. "
        f"To begin each key with its initial state after those records, pass since={since!r} to scan()"
    )


def _shown(ms: int) -> str:
    return str(Timestamp(1000 * ms).to_datetime())
