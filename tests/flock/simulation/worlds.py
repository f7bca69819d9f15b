"""Shared by the tests of the simulator."""

from __future__ import annotations

from typing import Any


def small(**fields: Any) -> dict[str, Any]:
    """Eight members that synchronise soon."""
    return {"name": "small", "nodes": 8, "seconds": 40, **fields}


#: Members that average all votes: no gate, no drift limit, no rates.
AVERAGING: dict[str, Any] = {
    "max_drift_ms": 1e12,
    "tuning": {"gate_min_ns": 1e18, "gate_max_ns": 1e18, "rate_gain": 0},
}


def fault(members, kind, from_s=0, to_s=None):
    return {"members": {"list": list(members)}, "kind": kind, "from_s": from_s, "to_s": to_s}


def down(members, from_s, to_s):
    """These members do not run in this time. All members boot at first, so ``from_s=0`` needs ``boot_within_s=0.001``."""
    return fault(members, "restart", max(from_s, 0.002), to_s)


def shifted(members, offset_s, from_s=0, to_s=None):
    return fault(members, {"os_shift": {"offset_s": offset_s}}, from_s, to_s)


def offsets_s(outcome):
    return [round(member.timestamp_offset_us / 1e6, 1) for member in outcome.members]
