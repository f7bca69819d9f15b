"""The contestants and worlds of the comparison, as scenarios for the simulator."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

NODES, SECONDS, WRONG_FROM_S = 64, 600.0, 200.0

#: A drift limit that never applies.
_UNLIMITED_MS: Final = 1e12


@dataclass(frozen=True, slots=True)
class Contestant:
    """A way to keep time, as settings of the members."""

    name: str
    gossip: dict[str, Any]
    colour: str


@dataclass(frozen=True, slots=True)
class World:
    """Faults that begin after ``WRONG_FROM_S``."""

    name: str
    faults: tuple[dict[str, Any], ...]


CONTESTANTS: Final = (
    Contestant("system clocks as they are", {"steer": False}, "#8a8a8a"),
    Contestant("HLC without a drift limit", {"steer": False, "max_drift_ms": _UNLIMITED_MS}, "#e0a030"),
    Contestant(
        "plain averaging of all neighbours",
        # Accepts all samples and does not correct rates.
        {"max_drift_ms": _UNLIMITED_MS, "tuning": {"gate_min_ns": 1e18, "gate_max_ns": 1e18, "rate_gain": 0}},
        "#b0552b",
    ),
    Contestant("the flock", {}, "#1f6f8b"),
)

QUIET: Final = World("no faults", ())


def _world(name: str, members: int, kind: dict[str, Any]) -> World:
    return World(name, ({"members": {"last": members}, "from_s": WRONG_FROM_S, "kind": kind},))


WORLDS: Final = (
    QUIET,
    _world("one of 64 in 2051", 1, {"runaway": {}}),
    _world("12 of 64 claim to be an hour ahead", 12, {"runaway": {"offset_s": 3600}}),
    _world("12 of 64 run away at 50 ppm", 12, {"ramp": {"ppm": 50}}),
)


def scenario(contestant: Contestant, world: World) -> dict[str, Any]:
    """Return the scenario of a contestant in a world."""
    return {
        "name": f"{contestant.name}: {world.name}",
        "nodes": NODES,
        "seconds": SECONDS,
        "gossip": contestant.gossip,
        "faults": list(world.faults),
    }
