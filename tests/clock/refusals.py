"""The refusals of the test vectors, each with a clock that is prepared for it."""

from __future__ import annotations

from typing import Any

import pytest

from flocktime import Clock, Timestamp, TimestampRefused
from flocktime.testing import ManualSource
from tests.stamps import stamp
from tests.vectors.reading import in_seconds, policies, vectors

ROWS = vectors("merge.json")


def _prepared(row: dict[str, Any]) -> Clock:
    """A clock in the state of the row, made through the public interface."""
    epoch, node = int(row["state_epoch"]), int(row["node"])
    physical_us, logical = int(row["state_physical_us"]), int(row["state_logical"])
    source = ManualSource()
    options: dict[str, Any] = {"node": node, "source": source, **in_seconds(policies(row))}
    if row.get("gate") == "shut":  # a gate is shut by a step: one that leads exactly to the state
        clock = Clock(**options, last=stamp(0, 0, epoch=epoch - 1))
        clock.update(stamp(physical_us, logical - 1, node ^ 1, epoch), on_drift="adopt")
    elif (physical_us, logical) == (0, 0):
        clock = Clock(**options, epoch=epoch)
    else:
        clock = Clock(**options, last=stamp(physical_us, logical, node, epoch))
    source.set(int(row["reading_us"]))
    return clock


def _step(clock: Clock, row: dict[str, Any]) -> Timestamp:
    if row["rule"] == "tick":
        return clock.now()
    if row["rule"] == "reset":
        return clock.reset("a row")
    if row["rule"] == "advance_epoch":
        return clock.advance_epoch("a row", force=True)
    remote = stamp(*(int(row[f"remote_{field}"]) for field in ("physical_us", "logical", "node", "epoch")))
    return clock.update(remote, trusted=row["gate"] == "open")


def refusals() -> list[TimestampRefused]:
    """The errors of all rows that are refused."""
    errors = []
    for row in ROWS:
        if row["error"]:
            with pytest.raises(TimestampRefused) as caught:
                _step(_prepared(row), row)
            errors.append(caught.value)
    return errors
