"""Refuses to begin a scan whose source has deleted records, because its states would be wrong for ever."""

from __future__ import annotations

from datetime import datetime
from typing import cast

from flocktime.stream._engine.engine import Engine
from flocktime.stream._scan.scanned import Scanned


def refuse_gap(engine: Engine, missing_until_ms: int, error: type[Exception], cause: str, offer: str = "") -> None:
    """Raise the source's ``error`` if the scan needs records that arrived by this time. ``offer`` is a better remedy."""
    scanned = cast("Scanned", engine.windows)
    scale, stream = engine.scale, engine.query.windowed.stream
    second = scale.ticks(1)
    latest = missing_until_ms * second // 1000
    if stream.time is not None:
        latest += scale.ticks(stream.max_lead)
    if scanned.since is not None and scanned.since > latest:
        return
    since = scale.show((latest // second + 1) * second)
    if isinstance(since, datetime):
        since = since.isoformat()
    if offer:
        raise error(f"{cause}. {offer}\nTo discard every state instead, pass since={since!r} to scan()")
    raise error(
        f"{cause}. The scan's states would lack the missing records for ever. "
        f"To begin each key with its initial state after those records, pass since={since!r} to scan()"
    )
