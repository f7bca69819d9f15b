"""Stops a scan if Redis lacks entries that its states need.

A window that lacks entries can be omitted, but a state would be wrong for ever. Each loss is recorded in the checkpoint's
hash, because a restarted loop remembers nothing, and would otherwise continue without an error.
"""

from __future__ import annotations

import shlex

from flocktime._backend import Timestamp
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._engine.engine import Engine
from flocktime.stream._saving.damage import DamagedState
from flocktime.stream._saving.gaps import refuse_gap
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.checkpoints import LATEST_MS, StreamPosition
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.redis._entries import Batch, RecordsDeleted, ms_of


def check_losses(
    lease: Lease, engine: Engine, reached: StreamPosition, earlier: StreamPosition, offer: str = ""
) -> Steps[None]:
    """Raise ``RecordsDeleted`` if a scan cannot compute the states again that it had before.

    ``reached`` is the position of the checkpoint in Redis. ``earlier`` is how far the scan is known to have read before.
    ``offer`` is the result of ``database_offer``, if the database has newer states than Redis.
    """
    if not isinstance(engine.query, ScanDefinition):
        return
    lost_cursor = None
    is_ahead = earlier.position > reached.position and earlier.cursor != StreamPosition.cursor
    if is_ahead and not (yield from lease.run(scripts.CONTAINS, earlier.cursor)):
        lost_cursor = earlier.cursor
    if reached.position >= 0:
        yield from _check_continuation(lease, reached, lost_cursor, offer)
    else:
        yield from _check_beginning(lease, engine, earlier, offer, has_lost_entries=lost_cursor is not None)


def _check_continuation(lease: Lease, reached: StreamPosition, lost_cursor: str | None, offer: str) -> Steps[None]:
    """Refuse a checkpoint if Redis has lost later entries that the scan had read, until an operator accepts that loss."""
    fields = yield from lease.run(scripts.LOAD, "lost_cursor", "accepted_cursor")
    lost, accepted = ((field or b"").decode(errors="replace") for field in fields)
    if lost_cursor is not None and lost in ("", accepted):
        lost = lost_cursor
        yield from lease.run_as_owner(scripts.SAVE, "lost_cursor", lost)
    if lost in ("", accepted):
        return
    cause = f"Redis has lost entries of {lease.stream!r} up to {lost}, which the scan had already read"
    if offer:
        raise RecordsDeleted(f"{cause}. Restore Redis if you can. {offer}")
    command = shlex.join(["redis-cli", "HSET", lease.key, "accepted_cursor", lost])
    raise RecordsDeleted(
        f"{cause}. The state of every key is back at {shown(reached.clock)}, and would lack the lost events for ever, "
        f"unless a writer has resent them in time. Restore Redis if you can. To continue with these states, run: {command}"
    )


def _check_beginning(
    lease: Lease, engine: Engine, earlier: StreamPosition, offer: str, *, has_lost_entries: bool
) -> Steps[None]:
    """Refuse to begin with empty states if Redis has lost the checkpoint, and some of its entries too."""
    [stored] = yield from lease.run(scripts.LOAD, "lost_until")
    if stored is None and earlier.position <= 0:
        return
    if stored is not None and not (stored.isdigit() and int(stored) <= LATEST_MS):
        raise DamagedState(lease.describe_damage("the field lost_until is not a number of milliseconds"))
    batch = Batch.from_reply((yield from lease.run_as_owner(scripts.READ, StreamPosition.cursor)))
    until_ms = int(stored or 0)
    if has_lost_entries and not until_ms:
        # Redis may also have lost entries that nobody had read.
        until_ms = max(earlier.clock, ms_of(batch.entries[0][0]) if batch.entries else batch.now_ms)
        yield from lease.run_as_owner(scripts.SAVE, "lost_until", until_ms)
    if batch.deleted:
        until_ms = max(until_ms, trimmed_until_ms(batch))
    if until_ms:
        as_of = f" as of {shown(earlier.clock)}" if earlier.clock else ""
        cause = (
            f"Redis has lost the checkpoint {lease.key}, with the state of every key{as_of}, and {lease.stream!r} "
            "no longer contains all the entries for those states. Restore Redis from a backup if you can"
        )
        refuse_gap(engine, until_ms, RecordsDeleted, cause, offer)


def trimmed_until_ms(batch: Batch) -> int:
    """Return the latest arrival that a deleted entry can have had. ``batch`` is from the beginning of the stream."""
    return ms_of(batch.entries[0][0]) if batch.entries else batch.latest_ms


def shown(ms: int) -> str:
    return str(Timestamp(1000 * ms).to_datetime())
